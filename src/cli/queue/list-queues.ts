import { Dure } from '../../app/dure.ts'
import { type QueueSummary, queueNames } from '../../blocks/queue/inspect.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { formatCount, formatDuration } from '../output/format.ts'
import { type Cell, renderTable } from '../output/table.ts'

/** `dure queue list`. */
export async function listQueues(context: CommandContext, options: GlobalOptions): Promise<void> {
  const { timeoutMs } = options
  const queues = await withStore(context, options, 'queue list', async (store) => {
    const dure = new Dure(store)
    const found: QueueSummary[] = []
    for await (const name of queueNames(store, { timeoutMs })) {
      found.push({ name, ...(await dure.queue(name).count({ timeoutMs })) })
    }
    return found
  })
  if (options.json) {
    for (const queue of queues) await writeJson(context, queue)
    return
  }
  if (queues.length === 0) return say(context, 'no queue has jobs')
  const titles = ['QUEUE', 'WAITING', 'DELAYED', 'RUNNING', 'FAILED', 'OLDEST WAITS', '']
  const columns = titles.map((title, at) => ({
    title,
    align: at === 0 || title === '' ? ('left' as const) : ('right' as const),
  }))
  const rows = queues.map(({ name, ...counts }): Cell[] => [
    { text: name },
    ...[counts.waiting, counts.delayed, counts.running].map((count) => ({ text: formatCount(count) })),
    { text: formatCount(counts.failed), tone: counts.failed > 0 ? 'bad' : 'plain' },
    { text: counts.waiting > 0 ? formatDuration(counts.oldestWaitMs) : '' },
    { text: counts.isPaused ? 'paused' : '', tone: 'warn' },
  ])
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
}
