import { text, utf8 } from '../../foundation/bytes.ts'
import { checkTopicName } from '../../ports/event-log/limits.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'
import { trimTopic } from './trim.ts'

// A publisher may exit before its events expire, and a topic that belongs to one run or request is never opened again.
// So publishers store their `keepMs`, and other processes finish the work.

const SPACE = '+keep\0'
/** How far the clocks of a topic's publishers may differ. */
const SKEW_MS = 60_000

/** States that the events published up to the time `untilMs` are kept for `keepMs`. */
interface KeepRow {
  readonly keepMs: number
  readonly untilMs: number
}

export const keepKey = (topic: string): Uint8Array => utf8(`${SPACE}${topic}`)

export async function storeKeepRow(store: KeyValueStore, topic: string, row: KeepRow): Promise<void> {
  await store.put(keepKey(topic), utf8(JSON.stringify(row)))
}

/**
 * Trims the topics whose last event has expired, and returns the time at which the next one does. An error of one topic
 * is thrown after the others were trimmed.
 */
export async function sweepTopics(context: BlockContext): Promise<number> {
  const { store, runtime } = context
  const rows = await Array.fromAsync(store.range(prefixRange(utf8(SPACE))))
  const errors: unknown[] = []
  let nextMs = Number.POSITIVE_INFINITY
  for (const { key, value, version } of rows) {
    try {
      const topic = text(key).slice(SPACE.length)
      // Validating the name also prevents a row from trimming the outbox, whose logs are named `+<topic>`.
      checkTopicName(topic)
      const keep = parseRow<KeepRow>(key, value, ({ keepMs, untilMs }) => keepMs > 0 && untilMs >= 0)
      const dueMs = keep.untilMs + keep.keepMs
      if (dueMs > runtime.clock.wallMs()) nextMs = Math.min(nextMs, dueMs)
      else if (await sweepTopic(context, topic, keep))
        // The comparison fails if a publisher has renewed the row, which then stays.
        await store.commit({ comparisons: [{ key, version }], operations: [{ kind: 'delete', key }] })
    } catch (error) {
      errors.push(error)
    }
  }
  if (errors.length > 0) throw errors[0]
  return nextMs
}

/** Returns whether the topic's row is no longer needed. It is needed while a consumer group holds events back. */
async function sweepTopic({ store, runtime }: BlockContext, topic: string, keep: KeepRow): Promise<boolean> {
  const log = new StoredEventLog(store)
  const { start, end } = await log.extent(topic)
  const count = end[0]! - start[0]!
  if (count === 0) return true
  // A later event comes from a program that no longer sets `keepMs`, and wants to keep the events.
  for await (const [last] of log.read(topic, { from: [end[0]! - 1], to: end }))
    if (last!.timeMs > keep.untilMs + SKEW_MS) return true
  return (await trimTopic({ store, log, runtime }, topic, { olderThanMs: keep.keepMs })) >= count
}
