import type { Command } from 'commander'
import { Dure } from '../../app/dure.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import type { Cell } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { labelCell, NAME_CHARACTERS_MAX, renderUsedColumns } from '../queue/format-job.ts'
import { formatTime } from './list-schedules.ts'

type Schedules = ReturnType<Dure['queue']>['schedules']
type StoredSchedule = NonNullable<Awaited<ReturnType<Schedules['get']>>>

/** The options of a command that addresses the stored schedules of a queue. */
export interface QueueFlag extends GlobalOptions {
  readonly queue: string
}

export const QUEUE_FLAG = '--queue <queue>'

/** Adds the commands that exist only for stored schedules. */
export function addStoredScheduleCommands(schedule: Command, context: CommandContext): void {
  const add = (usage: string, description: string): Command =>
    schedule
      .command(usage)
      .description(description)
      .requiredOption(QUEUE_FLAG, 'the queue of the stored schedule')
  for (const [verb, description] of [
    ['pause', 'stop a stored schedule from adding jobs'],
    ['resume', 'continue a stored schedule with its next occurrence'],
  ] as const) {
    add(`${verb} <schedule>`, description).action(async (id: string, _own, command) => {
      const options: QueueFlag = command.optsWithGlobals()
      await withSchedules(context, options, verb, (schedules) =>
        schedules[verb](id, { timeoutMs: options.timeoutMs }),
      )
      say(context, `${verb}d ${subjectOf(id, options)}`)
    })
  }
  add('run-now <schedule>', 'add the job of a stored schedule now, and print its id').action(
    async (id: string, _own, command) => {
      const options: QueueFlag = command.optsWithGlobals()
      const { timeoutMs } = options
      const job = await withSchedules(context, options, 'run-now', (schedules) =>
        schedules.runNow(id, { timeoutMs }),
      )
      await (options.json ? writeJson(context, job) : writeData(context, `${job.id}\n`))
    },
  )
}

/** `dure schedule list --queue`: all stored schedules of the queue, or one. */
export async function listStoredSchedules(
  context: CommandContext,
  only: string | undefined,
  options: QueueFlag,
): Promise<void> {
  const { timeoutMs } = options
  const rows: Cell[][] = []
  await withSchedules(context, options, 'list', async (schedules) => {
    const found =
      only === undefined ? schedules.list({ timeoutMs }) : [await schedules.get(only, { timeoutMs })]
    for await (const schedule of found) {
      if (schedule === undefined) return reportMissing(context, only!, options)
      if (options.json)
        await writeJson(context, { ...schedule, nextAt: schedule.nextAt?.toISOString() ?? null })
      else rows.push(rowOf(schedule))
    }
  })
  if (options.json || (only !== undefined && rows.length === 0)) return
  if (rows.length === 0) return say(context, `the queue ${options.queue} has no stored schedules`)
  const titles = ['SCHEDULE', 'JOB NAME', 'WHEN', 'NEXT', 'FIRED', 'SKIPPED', 'LAST JOB']
  const columns = titles.map((title) => ({ title, align: 'left' as const }))
  await writeData(context, renderUsedColumns(columns, rows, context.styles.stdout))
}

/** Implements `dure schedule remove --queue`. */
export async function removeStoredSchedule(
  context: CommandContext,
  id: string,
  options: QueueFlag,
): Promise<void> {
  const { timeoutMs } = options
  const existed = await withSchedules(context, options, 'remove', (schedules) =>
    schedules.delete(id, { timeoutMs }),
  )
  if (existed) say(context, `removed ${subjectOf(id, options)}`)
  else reportMissing(context, id, options)
}

const rowOf = ({
  id,
  name,
  when,
  isPaused,
  nextAt,
  fired,
  skipped,
  lastJobId = '',
}: StoredSchedule): Cell[] => [
  { text: printable(id) },
  labelCell(name, NAME_CHARACTERS_MAX),
  {
    text:
      'cron' in when ? printable(`${when.cron} ${when.timeZone}`) : `every ${formatDuration(when.everyMs)}`,
  },
  isPaused ? { text: 'paused', tone: 'warn' } : { text: nextAt ? formatTime(nextAt.getTime()) : 'never' },
  { text: formatCount(fired) },
  { text: formatCount(skipped) },
  { text: printable(lastJobId) },
]

const subjectOf = (id: string, { queue }: QueueFlag): string =>
  `the schedule ${printable(id)} of the queue ${queue}`

function reportMissing(context: CommandContext, id: string, { queue }: QueueFlag): void {
  say(context, `the queue ${queue} has no schedule ${printable(id)}: see dure schedule list --queue ${queue}`)
  context.exitCode = exitCodes.no
}

const withSchedules = <Result>(
  context: CommandContext,
  options: QueueFlag,
  verb: string,
  use: (schedules: Schedules) => Promise<Result>,
): Promise<Result> =>
  withStore(context, options, `schedule ${verb}`, (store) =>
    use(new Dure(store).queue(options.queue).schedules),
  )
