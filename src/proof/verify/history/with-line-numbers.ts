import { HistoryError } from './history-error.ts'
import { lineOfEvent, type RecordedHistory } from './recorded-history.ts'

/** Runs `check`, and adds the event's line number, if known, to a `HistoryError` that it throws. */
export function withLineNumbers<T>(history: RecordedHistory, check: () => T): T {
  try {
    return check()
  } catch (error) {
    if (!(error instanceof HistoryError) || error.index === undefined || error.line !== undefined) throw error
    const line = lineOfEvent(
      history,
      history.events.findIndex(({ index }) => index === error.index),
    )
    throw line === undefined ? error : error.onLine(line)
  }
}
