import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { duration } from '../parse/time-to-live.ts'
import { listDeadLetters, TABLE_ROWS } from './list-dead-letters.ts'
import { resolveDeadLetters } from './resolve-dead-letters.ts'

const KEEP_KEYS = 'leave the idempotency keys of jobs taken, so that they are not added again'

export function addDeadLetterCommands(program: Command, context: CommandContext): void {
  const deadLetter = withExamples(program.command('dead-letter'), [
    ['dure dead-letter list mails', 'lists the jobs that have failed permanently, with their errors'],
    ['dure dead-letter replay mails welcome-alice', 'enqueues one job again'],
    ['dure dead-letter replay mails', 'enqueues all of them again'],
    ['dure dead-letter replay media --name resize', 'enqueues those with one name again'],
    ['dure dead-letter replay payment o-17', 'redelivers the events with this key to the consumer group'],
    ['dure dead-letter discard-all mails --older-than 30d', 'deletes the old ones'],
    ['dure dead-letter list +outbox', 'lists the events of transactions that Kafka has refused'],
  ]).description('jobs and events that have failed permanently: list, replay, discard')
  deadLetter
    .command('list <name>')
    .description('list the dead letters of a queue or a consumer group, with their attempts and last error')
    .option('--name <job-name>', 'only jobs with this name')
    .option('--stack', 'print the stack and the causes of each error')
    .option(
      '--limit <count>',
      `maximum number of dead letters (default: ${TABLE_ROWS}, or all with --json)`,
      wholeNumber(1, 1_000_000_000),
    )
    .option('--after <id>', 'continue after the dead letter with this id')
    .action((name, _own, command) => listDeadLetters(context, name, command.optsWithGlobals()))
  deadLetter
    .command('replay <name> [id]')
    .description('enqueue the dead letters with this id or key again; without an id, all of them')
    .option('--name <job-name>', 'only jobs with this name')
    .action((name, id, _own, command) =>
      resolveDeadLetters(context, 'replay', name, id, command.optsWithGlobals()),
    )
  deadLetter
    .command('discard <name> <id>')
    .description('permanently delete the dead letters with this id or key')
    .option('--keep-keys', KEEP_KEYS)
    .action((name, id, _own, command) =>
      resolveDeadLetters(context, 'discard', name, id, command.optsWithGlobals()),
    )
  deadLetter
    .command('discard-all <name>')
    .description('permanently delete all dead letters of a queue or a consumer group')
    .option(
      '--older-than <duration>',
      'only those that failed at least this long ago, such as 12h or 30d',
      duration,
    )
    .option('--keep-keys', KEEP_KEYS)
    .option('--yes', 'do not ask for confirmation')
    .action((name, _own, command) =>
      resolveDeadLetters(context, 'discard', name, undefined, command.optsWithGlobals()),
    )
}
