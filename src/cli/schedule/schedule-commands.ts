import type { Command } from 'commander'
import { checkScheduleName, removeSchedule } from '../../blocks/schedule/admin.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { listSchedules } from './list-schedules.ts'

export function addScheduleCommands(program: Command, context: CommandContext): void {
  const schedule = withExamples(program.command('schedule'), [
    ['dure schedule list', 'what runs next, and how the last run ended'],
    ['dure schedule list report', 'the last runs of one'],
    ['dure schedule remove report', 'delete it, and stop it in every process'],
  ]).description('recurring runs: list, remove')
  schedule
    .command('list [schedule]')
    .description('what runs next and how the last run ended; with a name its last runs')
    .action((name, _own, command) => listSchedules(context, name, command.optsWithGlobals()))
  schedule
    .command('remove <schedule>')
    .description('delete a schedule with its history, and stop it in every process that runs it')
    .action((name, _own, command) => remove(context, name, command.optsWithGlobals()))
}

async function remove(context: CommandContext, name: string, options: GlobalOptions): Promise<void> {
  const { timeoutMs } = options
  checkScheduleName(name)
  const existed = await withStore(context, options, 'schedule remove', (store) =>
    removeSchedule(store, name, { timeoutMs }),
  )
  if (existed)
    return say(context, `removed the schedule ${name}; a process that declares it again creates a new one`)
  say(context, `there is no schedule ${name}: see dure schedule list`)
  context.exitCode = exitCodes.no
}
