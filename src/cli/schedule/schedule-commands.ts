import type { Command } from 'commander'
import { checkScheduleName, removeSchedule } from '../../blocks/schedule/admin.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { listSchedules } from './list-schedules.ts'

export function addScheduleCommands(program: Command, context: CommandContext): void {
  const schedule = withExamples(program.command('schedule'), [
    ['dure schedule list', 'the next run and last result of each'],
    ['dure schedule list report', 'the recent runs of one schedule'],
    ['dure schedule remove report', 'delete it, and stop it in every process'],
  ]).description('list and remove cron and interval schedules')
  schedule
    .command('list [schedule]')
    .description('list schedules with their next run and last result, or the recent runs of one')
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
