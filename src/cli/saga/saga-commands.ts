import { type Command, Option } from 'commander'
import { SAGA_STATES } from '../../blocks/saga/inspect.ts'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { duration } from '../parse/time-to-live.ts'
import { purge } from '../purge.ts'
import { addControlCommands } from '../queue/control-commands.ts'
import { restartSaga, retryAll, retrySaga, skipStep, stopSaga, undoSaga } from './change-saga.ts'
import { withRepeatFlags, withRestartFlags } from './choose-repeat.ts'
import { parseTopicNames, showChoreographies } from './choreographies.ts'
import { listSagas } from './list-sagas.ts'
import { sagaName } from './saga-name.ts'
import { askSaga, sendMessage } from './send-message.ts'
import { showSaga } from './show-saga.ts'

const withMessage = (command: Command): Command =>
  command
    .argument('<saga/id>', '', sagaName)
    .argument('<name>', 'the name that steps.receive or steps.messages waits for')
    .option('--data <json>', 'the value of the message')
    .option('--idempotency-key <key>', 'a repeated command with this key sends nothing')

export function addSagaCommands(program: Command, context: CommandContext): void {
  const saga = withExamples(program.command('saga'), [
    ['dure saga list --state stuck', 'list the sagas that cannot continue, and why'],
    ['dure saga show trip/o-17', 'show its steps, progress, waits and retries'],
    ['dure saga send trip/o-17 payment --data 180', 'send it a message'],
    ['dure saga ask cart/alice add --data 7', 'send a message, and print the reply'],
    ['dure saga retry trip/o-17', 'resume a stuck saga'],
    ['dure saga retry-all trip --key acme', 'resume all stuck sagas of one key'],
    ['dure saga restart trip/o-17 --repeat credit', 'start a compensated saga again, and credit again'],
    ['dure saga skip trip/o-17 pay --result 7', 'complete a step that keeps failing'],
    ['dure saga undo trip/o-17', 'cancel it and compensate its steps'],
    ['dure saga stop trip/o-17', 'end it, and compensate nothing'],
    ['dure saga pause trip --key acme', 'pause one key, or without --key all runs'],
    ['dure saga events orders,rooms,payments', 'list choreographies by event key'],
    ['dure saga events orders,rooms,payments o-17', 'show one, event by event'],
  ]).description(
    'sagas: list, show, send, ask, retry, restart, skip, undo, stop, pause, resume, limit, keys, purge, events',
  )
  saga
    .command('list [saga]')
    .description('list sagas and their states, for one name or for all')
    .addOption(new Option('--state <state>', 'only sagas in this state').choices(SAGA_STATES))
    .option('--key <key>', 'only sagas with this key')
    .option('--newest-first', 'sort the sagas of each name by start time, not by id')
    .option('--after <id>', 'start after this id, or this cursor with --newest-first')
    .option('--limit <sagas>', 'maximum number of sagas', wholeNumber(1, 1_000_000_000), 100)
    .action((name, _own, command) => listSagas(context, name, command.optsWithGlobals()))
  saga
    .command('show')
    .argument('<saga/id>', '', sagaName)
    .description('show a saga and its steps')
    .option('--results', 'include the input and the results; --json does not shorten them')
    .action((name, _own, command) => showSaga(context, name, command.optsWithGlobals()))
  withMessage(saga.command('send'))
    .description('send a message to a saga')
    .action((name, message, _own, command) => sendMessage(context, name, message, command.optsWithGlobals()))
  withMessage(saga.command('ask'))
    .description('send a message to a saga, and print its reply as JSON')
    .addOption(
      new Option('--wait <duration>', 'how long to wait for the reply')
        .argParser(duration)
        .default(30_000, '30s'),
    )
    .action((name, message, _own, command) => askSaga(context, name, message, command.optsWithGlobals()))
  const retryCommand = saga
    .command('retry')
    .argument('<saga/id>', '', sagaName)
    .description('resume a stuck saga, or retry its failing step now')
    .option('--from <step>', 'also compensate and repeat this step and the later ones')
    .option('--keep-messages', 'with --from, deliver the messages of those steps again')
    .addOption(dropMessagesOption())
    .option('--accept-changes', 'let changed code rewrite what a run has already passed')
    .action((name, _own, command) => retrySaga(context, name, command.optsWithGlobals()))
  withRepeatFlags(retryCommand)
  const retryAllCommand = saga
    .command('retry-all <saga>')
    .description('resume all stuck sagas of one name, or restart its failed ones')
    .addOption(
      new Option('--state <state>', 'undone restarts those that were not cancelled')
        .choices(['stuck', 'undone'])
        .default('stuck'),
    )
    .option('--key <key>', 'only sagas with this key')
    .option('--from <step>', 'also compensate and repeat this step and the later ones')
    .option('--keep-messages', 'with --from, deliver the messages of those steps again')
    .addOption(dropMessagesOption())
    .option('--accept-changes', 'let changed code rewrite what a run has already passed')
    .option('--limit <sagas>', 'maximum number of sagas', wholeNumber(1, 1_000_000_000))
    .action((name, _own, command) => retryAll(context, name, command.optsWithGlobals()))
  withRestartFlags(retryAllCommand)
  withRestartFlags(saga.command('restart'))
    .argument('<saga/id>', '', sagaName)
    .description('start a compensated saga again, with the same input')
    .action((name, _own, command) => restartSaga(context, name, command.optsWithGlobals()))
  saga
    .command('skip')
    .argument('<saga/id>', '', sagaName)
    .argument('<step>')
    .description('skip a waiting step, or its compensation')
    .option('--result <json>', 'the result that the step returns')
    .action((name, step, _own, command) => skipStep(context, name, step, command.optsWithGlobals()))
  saga
    .command('undo')
    .argument('<saga/id>', '', sagaName)
    .description('cancel a saga, even a completed one, and compensate its steps')
    .option(
      '--reason <text>',
      'the reason stored with the cancellation',
      'it was cancelled by an administrator',
    )
    .action((name, _own, command) => undoSaga(context, name, command.optsWithGlobals()))
  saga
    .command('stop')
    .argument('<saga/id>', '', sagaName)
    .description('permanently end a saga, its children and its jobs, and compensate nothing')
    .option('--reason <text>', 'the reason stored with the saga', 'an administrator stopped it')
    .action((name, _own, command) => stopSaga(context, name, command.optsWithGlobals()))
  addControlCommands(saga, context, 'saga')
  saga
    .command('purge <saga>')
    .description('permanently delete the ended sagas of one key, with their children and jobs')
    .requiredOption('--key <key>', 'the key, such as a customer')
    .option('--yes', 'do not ask for confirmation')
    .action((name, _own, command) => purge(context, 'saga', name, command.optsWithGlobals()))
  saga
    .command('events')
    .argument('<topics>', 'comma-separated topic names', parseTopicNames)
    .argument('[key]', 'the key that the events of one saga share')
    .description('show choreographed sagas: the events of topics, by key')
    .option('--limit <sagas>', 'maximum number of sagas', wholeNumber(1, 1_000_000_000), 100)
    .action((topics, key, _own, command) =>
      showChoreographies(context, topics, key, command.optsWithGlobals()),
    )
}

const dropMessagesOption = (): Option =>
  new Option('--drop-messages', 'with --from, drop the messages of those steps').conflicts('keepMessages')
