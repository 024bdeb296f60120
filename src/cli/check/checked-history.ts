import type { HistoryFormat } from '../../proof/verify/history/format/history-format.ts'
import type { HistoryOrigin } from '../../proof/verify/history/recorded-history.ts'
import type { CheckResult } from '../../proof/verify/verdict/verdict.ts'

export interface HistoryRead {
  readonly format: HistoryFormat
  readonly origin: HistoryOrigin
  readonly events: number
  /** Whether the values were interpreted as key-value pairs. */
  readonly keyed: boolean
  /** Whether the events' timestamps contradict their order in the file. */
  readonly timesDisagree?: boolean
}

/** The checker's result, with a description of what was checked. */
export interface CheckedHistory {
  /** The file name as the user gave it. */
  readonly source: string
  /** Undefined if memory ran out before the history was read. */
  readonly history: HistoryRead | undefined
  readonly model: string | undefined
  /** Undefined for checks without levels. */
  readonly consistency: string | undefined
  readonly result: CheckResult
  /** Includes the time to read the history. */
  readonly tookMs: number
}
