import { readSessions } from '../../history/format/read-sessions.ts'
import { decodeChunks, type HistoryChunks } from '../../history/text/decode-chunks.ts'
import type { IsolationHistory } from './isolation-history.ts'
import { IsolationHistoryBuilder } from './isolation-history-builder.ts'

/**
 * Reads AWDIT or Plume text directly into an `IsolationHistory`, without creating events (see
 * `readSessions`).
 *
 * ```ts
 * const history = readIsolationHistory([readFileSync('history.txt')])
 * checkIsolation(history, { consistency: 'causal' })
 * ```
 *
 * Chunks may be split anywhere. A read of 0 that no transaction wrote is a read of the initial state, as in
 * the formats that AWDIT's histories come from.
 */
export function readIsolationHistory(chunks: HistoryChunks): IsolationHistory {
  const builder = new IsolationHistoryBuilder({ initialValue: 0 })
  readSessions(decodeChunks(chunks), builder)
  return builder.build()
}
