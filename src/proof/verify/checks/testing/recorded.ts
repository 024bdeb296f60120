import type { EventType, HistoryEvent, HistoryValue } from '../../history/event.ts'
import type { RecordedHistory } from '../../history/recorded-history.ts'

/** One event of a test history, as `[process, type, f, value]`. Events are one millisecond apart. */
export type Line = readonly [process: number | string, type: EventType, f: string, value?: HistoryValue]

export function recorded(lines: readonly Line[]): RecordedHistory {
  return { origin: 'jepsen', events: lines.map(eventOf) }
}

/** Sequential acknowledged operations, as `[process, f, value, answer]`. The answer defaults to the value. */
export function inTurn(
  operations: readonly (readonly [process: number, f: string, value: HistoryValue, answer?: HistoryValue])[],
): RecordedHistory {
  const lines = operations.flatMap(([process, f, value, answer]): Line[] => [
    [process, 'invoke', f, value],
    [process, 'ok', f, answer === undefined ? value : answer],
  ])
  return recorded(lines)
}

function eventOf([process, type, f, value]: Line, index: number): HistoryEvent {
  return { index, process, type, f, value: value ?? null, timeNs: index * 1_000_000 }
}

/** Truncates the history at an event index. */
export function cutOff(history: RecordedHistory, place: number): RecordedHistory {
  return { ...history, events: history.events.slice(0, place) }
}

/**
 * Returns an equivalent history with different process ids, event indexes and times, but the same event order. A check
 * must reach the same verdict on it.
 */
export function disguised(history: RecordedHistory): RecordedHistory {
  const events = history.events.map((event) => ({
    ...event,
    index: event.index * 3 + 5,
    process: typeof event.process === 'number' ? 1000 - event.process : event.process,
    timeNs: (event.timeNs ?? 0) * 2 + 77,
  }))
  return { ...history, events }
}
