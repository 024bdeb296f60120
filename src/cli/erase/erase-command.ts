import type { Command } from 'commander'
import { Dure } from '../../app/dure.ts'
import { counted } from '../../foundation/text/counted.ts'
import { printable } from '../../terminal/style.ts'
import { type CommandContext, say, withStore, writeJson } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { duration } from '../parse/time-to-live.ts'

type Options = GlobalOptions & { readonly key: string; readonly wait?: number; readonly yes?: boolean }

export function addEraseCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('erase'), [
    ['dure erase --key acme', 'asks for confirmation'],
    ['dure erase --key acme --yes --wait 5m', 'in a script, with slow handlers'],
  ])
    .summary("stop and delete one key's runs, jobs and schedules")
    .description(
      'stop and permanently delete the saga runs, jobs, dead letters and stored schedules of one key, in all sagas and queues. Nothing is compensated.',
    )
    .requiredOption('--key <key>', 'the key, such as a customer')
    .option('--wait <duration>', 'how long to wait for running handlers to return (default: 90s)', duration)
    .option('--yes', 'do not ask for confirmation')
    .action((_own, command) => erase(context, command.optsWithGlobals()))
}

async function erase(context: CommandContext, options: Options): Promise<void> {
  const { key, wait: waitMs, yes, timeoutMs } = options
  const effect = `stops and permanently deletes all runs, jobs and stored schedules with the key ${printable(key)}`
  await confirmRemoval(context, { name: key, effect, yes })
  const erased = await withStore(context, options, 'erase', (store) =>
    new Dure(store).erase({ key, waitMs, timeoutMs, signal: context.shell.interrupted }),
  )
  if (options.json) return writeJson(context, erased)
  const { runs, jobs, schedules } = erased
  say(
    context,
    `deleted ${counted(runs, 'run')}, ${counted(jobs, 'job')} and ${counted(schedules, 'schedule')}`,
  )
}
