import type { BlockContext } from './block-context.ts'
import type { EntryFields } from './log.ts'
import { logOf, reportTrouble, type TroubleReport } from './monitor.ts'
import type { OnTrouble } from './trouble.ts'

const WINDOW_MS = 60_000
const ENTRIES_PER_WINDOW = 20

/** Logs the failures of a worker's handlers, so that neither a long outage nor a wide one floods the log. */
export class FailureLog {
  readonly #context: BlockContext
  #window = { startMs: Number.NEGATIVE_INFINITY, entries: 0 }
  #unlogged = 0

  constructor(context: BlockContext) {
    this.#context = context
  }

  /** Like `log`, for attempts 1, 2, 4, 8 and so on. */
  logRetry(fields: EntryFields & { readonly attempt: number }, message: string): void {
    if (Number.isInteger(Math.log2(fields.attempt))) this.log(fields, message)
  }

  /** Logs a failure, unless the worker has logged too many this minute. The next entry counts those. */
  log(fields: EntryFields, message: string): void {
    const unlogged = this.#admit()
    if (unlogged === undefined) return
    const log = logOf(this.#context)
    if (unlogged === 0) log.warn(fields, message)
    else log.warn({ ...fields, unlogged }, `${message} (${unlogged} earlier failures were not logged)`)
  }

  /** Like `reportTrouble`, but the log entry is subject to the same limit. `onTrouble` is always called. */
  reportTrouble(onTrouble: OnTrouble | undefined, report: TroubleReport): void {
    const unlogged = this.#admit()
    const fields = { ...report.fields, ...(unlogged && { unlogged }) }
    reportTrouble(this.#context, onTrouble, { ...report, fields, isUnlogged: unlogged === undefined })
  }

  /** Returns undefined if an entry must be left out, and otherwise how many were left out since the last one. */
  #admit(): number | undefined {
    const nowMs = this.#context.runtime.clock.monotonicMs()
    if (nowMs - this.#window.startMs >= WINDOW_MS) this.#window = { startMs: nowMs, entries: 0 }
    if (++this.#window.entries > ENTRIES_PER_WINDOW) return void this.#unlogged++
    const unlogged = this.#unlogged
    this.#unlogged = 0
    return unlogged
  }
}
