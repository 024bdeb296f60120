import { listProjections } from '../../blocks/projection/inspect.ts'
import { formatErrorDetails } from '../../foundation/error-details.ts'
import { formatCount } from '../../foundation/text/counted.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { sayOmitted } from '../topic/say-omitted.ts'
import { withTopics } from '../with-topics.ts'

const NUMBERS = ['VERSION', 'EVENTS BEHIND', 'PROCESSES']
const TONES = { live: 'good', building: 'quiet', replaced: 'quiet', stuck: 'bad' } as const

/** Implements `dure projection list`. */
export async function showProjections(context: CommandContext, options: GlobalOptions): Promise<void> {
  const { timeoutMs } = options
  const found = await withTopics(context, options, 'projection list', async ({ store, log }) => {
    return Array.fromAsync(listProjections(store, log, { timeoutMs }))
  })
  for (const [topic, partitions] of new Map(found.map((each) => [each.topic, each.unavailablePartitions])))
    sayOmitted(context, topic, partitions)
  if (found.some(({ isExternal }) => isExternal))
    say(context, 'the lag of a projection from Kafka is unknown: pass --kafka')
  if (options.json) {
    for (const each of found) await writeJson(context, each)
    return
  }
  if (found.length === 0) return say(context, 'there are no projections')
  const columns = ['PROJECTION', 'VERSION', '', 'FROM', 'EVENTS BEHIND', 'PROCESSES', 'INTO'].map(
    (title) => ({
      title,
      align: NUMBERS.includes(title) ? ('right' as const) : ('left' as const),
    }),
  )
  const rows = found.map(({ name, version, state, topic, behind, isExternal, processes, isSql }): Cell[] => [
    { text: name },
    { text: String(version) },
    { text: state, tone: TONES[state] },
    { text: topic },
    { text: isExternal ? 'unknown' : formatCount(behind) },
    { text: formatCount(processes), ...(processes === 0 && state !== 'replaced' && { tone: 'bad' }) },
    { text: isSql ? 'SQL' : 'store' },
  ])
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
  for (const { name, error, errorDetails } of found) {
    if (error === undefined) continue
    const lines = [`${name}: ${error}`, ...(errorDetails ? formatErrorDetails(errorDetails).split('\n') : [])]
    await writeData(context, `\n${lines.map((line) => printable(line)).join('\n')}\n`)
  }
}
