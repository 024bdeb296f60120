import type { Command } from 'commander'
import { checkScheduleName, removeSchedule } from '../../blocks/schedule/admin.ts'
import { type CommandContext, say, withStore } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { listSchedules } from './list-schedules.ts'
import {
  addStoredScheduleCommands,
  listStoredSchedules,
  QUEUE_FLAG,
  removeStoredSchedule,
} from './stored-schedule-commands.ts'

export function addScheduleCommands(program: Command, context: CommandContext): void {
  const schedule = withExamples(program.command('schedule'), [
    ['dure schedule list', 'the next run and last result of each'],
    ['dure schedule list report', 'the recent runs of one schedule'],
    ['dure schedule remove report', 'delete it, and stop it in every process'],
    ['dure schedule list --queue digests', 'the stored schedules of a queue'],
    ['dure schedule pause alice --queue digests', 'it adds no jobs until dure schedule resume'],
  ]).description('cron and interval schedules: list, remove, pause, resume, run-now')
  schedule
    .command('list [schedule]')
    .description('list schedules with their next run and last result, or the recent runs of one')
    .option(QUEUE_FLAG, 'list the stored schedules of this queue instead')
    .action((name, { queue }, command) =>
      (queue === undefined ? listSchedules : listStoredSchedules)(context, name, command.optsWithGlobals()),
    )
  schedule
    .command('remove <schedule>')
    .description('delete a schedule with its history, and stop it in every process that runs it')
    .option(QUEUE_FLAG, 'delete a stored schedule of this queue instead')
    .option('--yes', 'do not ask for confirmation')
    .action(async (name, { queue, yes }, command) => {
      await confirmRemoval(context, { name, effect: `permanently deletes the schedule ${name}`, yes })
      await (queue === undefined ? remove : removeStoredSchedule)(context, name, command.optsWithGlobals())
    })
  addStoredScheduleCommands(schedule, context)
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
