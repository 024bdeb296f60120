import type { Command } from 'commander'
import { Dure } from '../../app/dure.ts'
import { findDeadEvents, findDeadLetters, OUTBOX } from '../../app/find-dead-letters.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { listDeadLetters, TABLE_ROWS } from './list-dead-letters.ts'

export function addDeadLetterCommands(program: Command, context: CommandContext): void {
  const deadLetter = withExamples(program.command('dead-letter'), [
    ['dure dead-letter list mails', 'lists the jobs that have failed permanently, with their errors'],
    ['dure dead-letter replay mails welcome-alice', 'enqueues one job again'],
    ['dure dead-letter replay mails', 'enqueues all of them again'],
    ['dure dead-letter replay payment o-17', 'redelivers the events with this key to the consumer group'],
    ['dure dead-letter list +outbox', 'lists the events of transactions that Kafka has refused'],
  ]).description('jobs and events that have failed permanently: list, replay, discard')
  deadLetter
    .command('list <name>')
    .description('list the dead letters of a queue or a consumer group, with their attempts and last error')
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
    .action((name, id, _own, command) => resolve(context, 'replay', name, id, command.optsWithGlobals()))
  deadLetter
    .command('discard <name> <id>')
    .description('permanently delete the dead letters with this id or key')
    .action((name, id, _own, command) => resolve(context, 'discard', name, id, command.optsWithGlobals()))
  deadLetter
    .command('discard-all <name>')
    .description('permanently delete all dead letters of a queue or a consumer group')
    .action((name, _own, command) => resolve(context, 'discard', name, undefined, command.optsWithGlobals()))
}

/** Replays or discards the dead letters with this id or key, or all of them if `id` is undefined. */
async function resolve(
  context: CommandContext,
  action: 'replay' | 'discard',
  name: string,
  id: string | undefined,
  options: GlobalOptions,
): Promise<void> {
  const call = { timeoutMs: options.timeoutMs }
  let count = 0
  await withStore(context, options, 'dead-letter', async (store) => {
    if (id === undefined && name !== OUTBOX)
      count += await new Dure(store).queue(name)[`${action}DeadLetters`](call)
    for await (const letter of (id === undefined ? findDeadEvents : findDeadLetters)(store, name, call)) {
      if (id !== undefined && letter.id !== id && letter.key !== id) continue
      if (await letter[action](call)) count++
    }
  })
  if (id !== undefined && count === 0) {
    say(context, `${name} has no dead letter with the id or key ${id}: see \`dure dead-letter list ${name}\``)
    context.exitCode = exitCodes.no
    return
  }
  say(context, `${count} ${action === 'replay' ? 'replayed' : 'removed'}`)
}
