import { type Command, Option } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { retrySaga, skipStep, undoSaga } from './change-saga.ts'
import { parseTopicNames, showChoreographies } from './choreographies.ts'
import { listSagas } from './list-sagas.ts'
import { sagaName } from './saga-name.ts'
import { showSaga } from './show-saga.ts'

const states = ['running', 'waiting', 'undoing', 'done', 'undone', 'stuck']

export function addSagaCommands(program: Command, context: CommandContext): void {
  const saga = withExamples(program.command('saga'), [
    ['dure saga list --state stuck', 'those that need a person'],
    ['dure saga show trip/o-17', 'step by step: what is done, what it waits for, when it is tried again'],
    ['dure saga retry trip/o-17', 'lets one go on that is stuck'],
    ['dure saga skip trip/o-17 pay --result 7', 'takes a step as done that fails again and again'],
    ['dure saga undo trip/o-17', 'ends it and undoes what it did, also when it is done'],
    [
      'dure saga events orders,rooms,payments',
      'sagas that nobody leads: what happened in these topics, by key',
    ],
    ['dure saga events orders,rooms,payments o-17', 'one of them, event by event, and who has handled each'],
  ]).description('sagas: list, show, retry, skip, undo, events')
  saga
    .command('list [saga]')
    .description('how they are doing; with a name those of one kind')
    .addOption(new Option('--state <state>', 'only those').choices(states))
    .option('--limit <sagas>', 'show so many', wholeNumber(1, 1_000_000_000), 100)
    .action((name, _own, command) => listSagas(context, name, command.optsWithGlobals()))
  saga
    .command('show')
    .argument('<saga/id>', '', sagaName)
    .description('a saga step by step')
    .action((name, _own, command) => showSaga(context, name, command.optsWithGlobals()))
  saga
    .command('retry')
    .argument('<saga/id>', '', sagaName)
    .description('let one go on that is stuck, after what was in its way is mended')
    .action((name, _own, command) => retrySaga(context, name, command.optsWithGlobals()))
  saga
    .command('skip')
    .argument('<saga/id>', '', sagaName)
    .argument('<step>')
    .description('take a step as done; or as undone, when the saga is being undone')
    .option('--result <json>', 'what the function of the saga is given as its result')
    .action((name, step, _own, command) => skipStep(context, name, step, command.optsWithGlobals()))
  saga
    .command('undo')
    .argument('<saga/id>', '', sagaName)
    .description('end it and undo what it did, the last step first; also when it is done')
    .option('--reason <text>', 'what its result says', 'it was cancelled by an administrator')
    .action((name, _own, command) => undoSaga(context, name, command.optsWithGlobals()))
  saga
    .command('events')
    .argument('<topics>', 'between commas', parseTopicNames)
    .argument('[key]', 'that the events of one saga share')
    .description('sagas that services make up by telling each other what happened')
    .option('--limit <sagas>', 'show so many', wholeNumber(1, 1_000_000_000), 100)
    .action((topics, key, _own, command) =>
      showChoreographies(context, topics, key, command.optsWithGlobals()),
    )
}
