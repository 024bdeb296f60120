import type { RecordedHistory } from './recorded-history.ts'

/**
 * `timesDisagree` returns true if more than this fraction of calls have timestamps that contradict the event order. A
 * few such calls are normal, because the times that clients record differ by microseconds.
 */
const DISAGREEING_SHARE = 0.1

/**
 * Whether the order of the events often contradicts their timestamps, as in a file that is grouped by client. This
 * matters because checkers use the event order and ignore timestamps.
 */
export function timesDisagree({ events }: RecordedHistory): boolean {
  let latestAnswerNs = Number.NEGATIVE_INFINITY
  let [calls, disagreeing] = [0, 0]
  for (const { type, timeNs } of events) {
    if (timeNs === undefined) continue
    if (type === 'ok') latestAnswerNs = Math.max(latestAnswerNs, timeNs)
    if (type !== 'invoke') continue
    calls++
    if (timeNs < latestAnswerNs) disagreeing++
  }
  return disagreeing > calls * DISAGREEING_SHARE
}
