import type { Command } from 'commander'
import { findDeadLetters } from '../../app/find-dead-letters.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { listDeadLetters } from './list-dead-letters.ts'

export function addDeadLetterCommands(program: Command, context: CommandContext): void {
  const deadLetter = withExamples(program.command('dead-letter'), [
    ['dure dead-letter list mails', 'the jobs that have failed for good, and why'],
    ['dure dead-letter replay payment o-17', 'gives the events with that key to the group once more'],
    ['dure dead-letter replay mails welcome-alice', 'tries one again; without an id all of them'],
  ]).description('jobs and events that have failed for good: list, replay, discard')
  deadLetter
    .command('list <name>')
    .option('--stack', 'print the stack and the causes of each error')
    .description(
      'of a queue or of a group of readers: what has failed for good, how often it was tried, and its last error',
    )
    .action((name, _own, command) => listDeadLetters(context, name, command.optsWithGlobals()))
  deadLetter
    .command('replay <name> [id]')
    .description('enqueue it again, by its id or the key of an event; without one, all of them')
    .action((name, id, _own, command) => resolve(context, 'replay', name, id, command.optsWithGlobals()))
  deadLetter
    .command('discard <name> <id>')
    .description('remove it permanently')
    .action((name, id, _own, command) => resolve(context, 'discard', name, id, command.optsWithGlobals()))
}

async function resolve(
  context: CommandContext,
  what: 'replay' | 'discard',
  name: string,
  id: string | undefined,
  options: GlobalOptions,
): Promise<void> {
  const { timeoutMs } = options
  let count = 0
  await withStore(context, options, 'dead-letter', async (store) => {
    for await (const letter of findDeadLetters(store, name, { timeoutMs })) {
      if (id !== undefined && letter.id !== id && letter.key !== id) continue
      if (await letter[what]({ timeoutMs })) count++
    }
  })
  if (id !== undefined && count === 0) {
    say(context, `${name} has no dead letter ${id}: dure dead-letter list ${name} shows those there are`)
    context.exitCode = exitCodes.no
    return
  }
  say(context, `${count} ${what === 'replay' ? 'replayed' : 'removed'}`)
}
