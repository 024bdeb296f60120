import { Dure } from '../../app/dure.ts'
import type { JobPhase, JobState } from '../../blocks/queue/handle/job-state.ts'
import { withoutUndefined } from '../../foundation/without-undefined.ts'
import { printable } from '../../terminal/style.ts'
import type { Cell, Column } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import {
  formatRelative,
  formatValue,
  jobToJson,
  labelCell,
  NAME_CHARACTERS_MAX,
  oneLine,
  renderUsedColumns,
  tones,
} from './format-job.ts'

/**
 * The default number of jobs that `dure job list` shows in its table. JSON output is streamed, and has no default
 * limit.
 */
export const TABLE_ROWS = 50
const KEY_CHARACTERS_MAX = 24
const DETAIL_CHARACTERS_MAX = 48

const COLUMNS: readonly Column[] = ['ID', 'NAME', 'KEY', 'STATE', 'ATTEMPTS', 'TIME', 'DETAIL'].map(
  (title) => ({
    title,
    align: title === 'ATTEMPTS' ? 'right' : 'left',
  }),
)

interface ListOptions extends GlobalOptions {
  readonly state?: JobPhase
  readonly name?: string
  readonly key?: string
  readonly newestFirst?: boolean
  readonly limit?: number
  readonly after?: string
}

/** Implements `dure job list`. */
export async function listJobs(context: CommandContext, queue: string, options: ListOptions): Promise<void> {
  const { timeoutMs, state, name, key, newestFirst, after, json } = options
  const { limit = json ? Number.POSITIVE_INFINITY : TABLE_ROWS } = options
  const rows: Cell[][] = []
  let count = 0
  let cursor = ''
  const hasMore = await withStore(context, options, 'job list', async (store) => {
    for await (const job of new Dure(store)
      .queue(queue)
      .list(withoutUndefined({ state, name, key, newestFirst, after, timeoutMs }))) {
      if (count++ === limit) return true
      if (json) await writeJson(context, jobToJson(job))
      else rows.push(rowOf(job))
      cursor = job.cursor
    }
    return false
  })
  if (rows.length > 0) await writeData(context, renderUsedColumns(COLUMNS, rows, context.styles.stdout))
  if (hasMore)
    say(
      context,
      `there are more jobs: continue with ${newestFirst ? '--newest-first ' : ''}--after ${cursor}`,
    )
  if (count > 0 || json) return
  const which = [
    after !== undefined && 'more',
    state,
    'jobs',
    name !== undefined && `named ${printable(name)}`,
    key !== undefined && `with the key ${printable(key)}`,
  ]
  say(context, `${queue} has no ${which.filter(Boolean).join(' ')}`)
}

const rowOf = (job: JobState): Cell[] => [
  { text: printable(job.id) },
  labelCell(job.name, NAME_CHARACTERS_MAX),
  labelCell(job.key, KEY_CHARACTERS_MAX),
  { text: job.state, tone: tones[job.state] },
  { text: job.runs === job.attempts ? String(job.attempts) : `${job.attempts} (${job.runs} runs)` },
  { text: timeOf(job) },
  detailOf(job),
]

function timeOf({ state, addedAtMs, dueAtMs, endedAtMs }: JobState): string {
  if (endedAtMs !== undefined) return `ended ${formatRelative(Math.min(endedAtMs, Date.now()))}`
  if (state === 'delayed') return `due ${formatRelative(dueAtMs!)}`
  return addedAtMs === undefined ? '' : `added ${formatRelative(Math.min(addedAtMs, Date.now()))}`
}

/** Returns the table cell with the job's most informative field (data, progress, result or error), given its state. */
function detailOf({ state, data, progress, result, error }: JobState): Cell {
  const labelled = (label: string, value: unknown): Cell => ({
    text:
      value === undefined ? '' : `${label} ${formatValue(value, DETAIL_CHARACTERS_MAX - label.length - 1)}`,
  })
  if (state === 'running' && progress !== undefined) return labelled('progress', progress)
  if (error !== undefined && state !== 'running' && state !== 'expired')
    return { text: oneLine(error, DETAIL_CHARACTERS_MAX), tone: state === 'cancelled' ? 'plain' : 'bad' }
  return state === 'done' ? labelled('result', result) : labelled('data', data)
}
