import { type ActivitySummary, type Latency, readActivity } from '../../blocks/queue/inspect.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { formatDuration } from '../../terminal/format.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { labelCell } from './format-job.ts'

const KEY_CHARACTERS_MAX = 64

/** Implements `dure queue activity`. */
export async function showActivity(
  context: CommandContext,
  name: string,
  options: GlobalOptions,
): Promise<void> {
  const activity = await withStore(context, options, 'queue activity', (store) =>
    readActivity({ store, runtime: nodeTime }, name, { timeoutMs: options.timeoutMs }),
  )
  if (options.json) return writeJson(context, activity)
  const { minutes, total, busiestKeys, backlogs } = activity
  const table = (titles: readonly string[], rows: readonly Cell[][]): string[] => {
    const columns = titles.map((title, at) => ({ title, align: at === 0 ? 'left' : 'right' }) as const)
    return rows.length === 0 ? [] : [renderTable(columns, rows, context.styles.stdout)]
  }
  const active = minutes
    .filter(({ done, failed }) => done + failed > 0)
    .map((minute) => summaryRow(new Date(minute.startAtMs).toISOString().slice(11, 16), minute))
  const tables = [
    ...table(
      ['MINUTE (UTC)', 'DONE', 'FAILED', 'WAIT MEDIAN', 'WAIT P95', 'RUN MEDIAN', 'RUN P95'],
      active.length === 0 ? [] : [...active, summaryRow('last hour', total)],
    ),
    ...table(
      ['BUSIEST KEY', 'DONE', 'FAILED'],
      busiestKeys.map((each) => [labelCell(each.key, KEY_CHARACTERS_MAX), ...countCells(each)]),
    ),
    ...table(
      ['KEY', 'BACKLOG', ''],
      backlogs.keys.map(({ key, jobs, isPartial, isPaused }) => [
        labelCell(key, KEY_CHARACTERS_MAX),
        { text: `${formatCount(jobs)}${isPartial ? '+' : ''}` },
        { text: isPaused ? 'paused' : '', tone: 'warn' },
      ]),
    ),
  ]
  if (active.length === 0) say(context, `no attempt of a job of ${name} has ended in the last hour`)
  if (tables.length > 0) await writeData(context, tables.join('\n'))
  if (backlogs.isPartial) say(context, 'not all keys were scanned, so another may have a larger backlog')
}

const countCells = ({ done, failed }: Pick<ActivitySummary, 'done' | 'failed'>): Cell[] => [
  { text: formatCount(done) },
  { text: formatCount(failed), tone: failed > 0 ? 'bad' : 'plain' },
]

const latencyCells = (latency: Latency | undefined): Cell[] =>
  [latency?.medianMs, latency?.p95Ms].map((ms) => ({ text: ms === undefined ? '' : formatDuration(ms) }))

const summaryRow = (label: string, summary: ActivitySummary): Cell[] => [
  { text: label },
  ...countCells(summary),
  ...latencyCells(summary.wait),
  ...latencyCells(summary.run),
]
