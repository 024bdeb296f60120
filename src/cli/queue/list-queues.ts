import { countQueues, type PerKey, type QueueSummary, readPerKey } from '../../blocks/queue/inspect.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { formatDuration } from '../../terminal/format.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { formatPerKey } from './format-job.ts'

/** Implements `dure queue list`. */
export async function listQueues(context: CommandContext, options: GlobalOptions): Promise<void> {
  const { timeoutMs } = options
  const queues = await withStore(context, options, 'queue list', async (store) => {
    const found: (QueueSummary & { readonly perKey?: PerKey })[] = []
    for await (const queue of countQueues({ store, runtime: nodeTime }, { timeoutMs })) {
      const perKey = await readPerKey(store, queue.name, { timeoutMs })
      found.push({ ...queue, ...(perKey && { perKey }) })
    }
    return found
  })
  if (options.json) {
    for (const queue of queues) await writeJson(context, queue)
    return
  }
  if (queues.length === 0) return say(context, 'no queue has jobs or a worker')
  const hasLimits = queues.some(({ perKey }) => perKey !== undefined)
  const counted = ['WAITING', 'DELAYED', 'RUNNING', 'DEAD LETTERS', 'LONGEST WAIT']
  const titles = ['QUEUE', ...counted, ...(hasLimits ? ['PER KEY'] : []), '']
  const columns = titles.map((title) => ({
    title,
    align: counted.includes(title) ? ('right' as const) : ('left' as const),
  }))
  const rows = queues.map(({ name, perKey, ...counts }): Cell[] => [
    { text: name },
    ...[counts.waiting, counts.delayed, counts.running].map((count) => ({ text: formatCount(count) })),
    { text: formatCount(counts.failed), tone: counts.failed > 0 ? 'bad' : 'plain' },
    { text: counts.oldestWaitMs > 0 ? formatDuration(counts.oldestWaitMs) : '' },
    ...(hasLimits ? [{ text: formatPerKey(perKey) }] : []),
    { text: notesOf(counts), tone: 'warn' },
  ])
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
}

const notesOf = ({ isPaused, retrying }: Omit<QueueSummary, 'name'>): string =>
  [isPaused && 'paused', retrying > 0 && `${formatCount(retrying)} retrying`].filter(Boolean).join(', ')
