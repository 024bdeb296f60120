import type { RecordedHistory } from './recorded-history.ts'

/**
 * The fraction of calls whose timestamps may contradict the event order before that is reported. A few are normal,
 * because the times that clients record differ by microseconds.
 */
const DISAGREEING_SHARE = 0.1

/**
 * Whether many calls follow a response in event order but precede it by timestamp, as when events are grouped
 * by client. Checkers use the event order.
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
