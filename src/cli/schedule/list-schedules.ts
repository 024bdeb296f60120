import { hasCode } from '../../blocks/core/classify-error.ts'
import { countStoredSchedules } from '../../blocks/queue/inspect.ts'
import { inspectSchedule, type ScheduleSummary, scheduleNames } from '../../blocks/schedule/inspect.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'

const RESULT_CHARACTERS_MAX = 50

type Run = ScheduleSummary['runs'][number]

/** `dure schedule list`: every schedule with its last run, or the recent runs of one schedule. */
export async function listSchedules(
  context: CommandContext,
  only: string | undefined,
  options: GlobalOptions,
): Promise<void> {
  const { timeoutMs } = options
  const [all, queues] = await withStore(context, options, 'schedule list', async (store) => {
    const found: ScheduleSummary[] = []
    for await (const name of scheduleNames(store, { timeoutMs })) {
      if (only !== undefined && only !== name) continue
      const schedule = await inspectSchedule(store, name, { timeoutMs })
      if (schedule !== undefined) found.push(schedule)
    }
    return [found, only === undefined ? await queuesWithSchedules(store, timeoutMs) : []] as const
  })
  for (const queue of queues)
    say(
      context,
      `the queue ${queue} has stored schedules: list them with dure schedule list --queue ${queue}`,
    )
  if (options.json) {
    for (const shown of all) await writeJson(context, toJson(shown))
    return
  }
  for (const { name, dueAt, attempts } of all)
    if (attempts?.error !== undefined)
      say(
        context,
        `the run of ${printable(name)} for ${formatTime(dueAt)} has failed, and is being retried: ${printable(attempts.error)}`,
      )
  if (all.length === 0 && queues.length > 0) return
  if (all.length === 0)
    return say(context, only === undefined ? 'nothing is scheduled' : `there is no schedule ${only}`)
  const [titles, rows] = only === undefined ? [ALL, all.map(scheduleRow)] : [ONE, all[0]!.runs.map(runRow)]
  const columns = titles.map((title) => ({ title, align: 'left' as const }))
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
}

async function queuesWithSchedules(store: KeyValueStore, timeoutMs: number | undefined): Promise<string[]> {
  const queues: string[] = []
  try {
    for await (const { name, count } of countStoredSchedules(store, { timeoutMs }))
      if (count > 0) queues.push(name)
  } catch (error) {
    // A user may read the schedules without being allowed to read all queues.
    if (!hasCode(error, 'forbidden')) throw error
  }
  return queues
}

const ALL = ['SCHEDULE', 'WHEN', 'NEXT', 'LAST', 'TOOK', '']
const ONE = ['DUE', 'STARTED', 'TOOK', 'BY', '']

function nextCell({ dueAt, begunAt, by, retryAt }: ScheduleSummary): Cell {
  if (begunAt !== undefined) return { text: `runs on ${printable(by ?? '')}`, tone: 'good' }
  return retryAt === undefined
    ? { text: formatTime(dueAt) }
    : { text: `retry at ${formatTime(retryAt)}`, tone: 'warn' }
}

function scheduleRow(schedule: ScheduleSummary): Cell[] {
  const { name, when } = schedule
  const [last] = schedule.runs
  const ended =
    last === undefined
      ? []
      : [{ text: formatTime(last.begunAt) }, { text: formatRunDuration(last) }, resultCell(last)]
  return [{ text: printable(name) }, { text: printable(when) }, nextCell(schedule), ...ended]
}

const runRow = (run: Run): Cell[] => [
  { text: formatTime(run.dueAt) },
  { text: formatTime(run.begunAt) },
  { text: formatRunDuration(run) },
  { text: printable(run.by) },
  resultCell(run),
]

const formatRunDuration = ({ durationMs }: Run): string => formatDuration(durationMs)

function resultCell({ error, result = '' }: Run): Cell {
  const text = printable(error ?? result)
  const shown = text.length > RESULT_CHARACTERS_MAX ? `${text.slice(0, RESULT_CHARACTERS_MAX - 1)}…` : text
  return error === undefined ? { text: shown } : { text: shown === '' ? 'failed' : shown, tone: 'bad' }
}

const toJson = ({ name, when, dueAt, by, attempts, retryAt, runs }: ScheduleSummary) => ({
  name,
  when,
  nextAt: toIso(dueAt),
  runsOn: by ?? null,
  attempts: attempts?.counted,
  error: attempts?.error,
  retryAt: retryAt === undefined ? undefined : toIso(retryAt),
  runs: runs.map(({ dueAt, begunAt, ...run }) => ({ dueAt: toIso(dueAt), begunAt: toIso(begunAt), ...run })),
})

/** Formats to the second in UTC, because the machines of a cluster may be in different time zones. */
export const formatTime = (ms: number): string =>
  toIso(ms)
    ?.replace('T', ' ')
    .replace(/\.\d+Z$/, 'Z') ?? 'never'

/**
 * Formats a time in ISO 8601. Returns null for a time beyond the range of `Date`, which schedules use to mean "never".
 */
const toIso = (ms: number): string | null => (ms > 8.64e15 ? null : new Date(ms).toISOString())
