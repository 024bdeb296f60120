import type { Command } from 'commander'
import { outboxPauseKey, restoredKey } from '../../ports/key-value/restore-markers.ts'
import { type CommandContext, say, withStore, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'

export function addOutboxCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('outbox'), [
    ['dure outbox resume --directory ./new', 'when the restored cluster replaces the original'],
  ])
    .description('resume the outbox relay to Kafka after a restore')
    .command('resume')
    .description('let the relay of a restored cluster publish again')
    .action((_own, command) => resume(context, command.optsWithGlobals()))
}

async function resume(context: CommandContext, options: GlobalOptions): Promise<void> {
  const { timeoutMs } = options
  const [wasPaused, wasRestored] = await withStore(context, options, 'outbox resume', async (store) => [
    (await store.delete(outboxPauseKey, { timeoutMs })).existed,
    (await store.delete(restoredKey, { timeoutMs })).existed,
  ])
  if (options.json) return writeJson(context, { resumed: wasPaused || wasRestored })
  if (!wasPaused && !wasRestored) return say(context, 'the outbox is not paused')
  if (!wasPaused)
    return say(context, `${context.styles.stderr('good', 'resumed')}  the store, which has no outbox`)
  const note = 'events that the original relayed after the backup are published again, with the same ids'
  say(context, `${context.styles.stderr('good', 'resumed')}  the outbox relay; ${note}`)
}
