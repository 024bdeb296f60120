import { DureError } from '../../foundation/errors.ts'
import { spanLabel } from '../../server/traces/span-label.ts'
import { orderSpans } from '../../server/traces/span-order.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { queryNodes } from './query-nodes.ts'

/** Implements `dure trace show`: prints the finding of the trace, then its tree of spans. */
export async function showTrace(context: CommandContext, id: string, options: GlobalOptions): Promise<void> {
  if (!/^[\da-f]{1,32}$/i.test(id)) {
    throw new DureError('invalid', `${JSON.stringify(id)} is not a trace id: use one from dure trace list`)
  }
  const responses = await queryNodes(context, options, 'trace show', (node) => node.trace(id))
  // If services send their spans to different nodes, each node has only part of the trace. Show the largest part.
  const [trace] = responses
    .flatMap((response) => response ?? [])
    .sort((left, right) => right.spans - left.spans)
  if (trace === undefined) {
    throw new DureError(
      'invalid',
      `no node has the trace ${id}, which may have been evicted: see dure trace list`,
    )
  }
  if (options.json) return writeJson(context, trace)
  const columns = ['SERVICE', 'SPAN', 'AFTER', 'TOOK', ''].map((title) => ({
    title,
    align: title === 'AFTER' || title === 'TOOK' ? ('right' as const) : ('left' as const),
  }))
  const rows = orderSpans(trace.parts).map(({ part, depth }): Cell[] => [
    { text: printable(part.service) },
    { text: '  '.repeat(depth) + printable(spanLabel(part).title) },
    { text: moment(part.started_ms - trace.started_ms), tone: 'quiet' },
    { text: formatDuration(part.took_ms) },
    part.error === null
      ? { text: printable(spanLabel(part).details), tone: 'quiet' }
      : { text: printable(part.error), tone: 'bad' },
  ])
  const finding = context.styles.stdout('strong', printable(trace.finding))
  await writeData(context, `${finding}\n\n${renderTable(columns, rows, context.styles.stdout)}`)
}

/** Formats a span's offset from the start of the request. Clock skew can make the offset negative. */
const moment = (afterMs: number): string => `${afterMs < 0 ? '-' : ''}${formatDuration(Math.abs(afterMs))}`
