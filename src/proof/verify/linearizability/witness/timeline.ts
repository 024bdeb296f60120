import type { Timeline, TimelineBar, WitnessOperation } from './witness.ts'

/** Lays out operations as a timeline with one row per process, in the order in which the processes first appear. */
export function timelineOf(operations: readonly WitnessOperation[], blockedCall: number): Timeline {
  const events = operations.flatMap(({ call, return: returned }) => [call, returned!]).sort((a, b) => a - b)
  const placeOf = new Map(events.map((event, place) => [event, place]))
  const rows = new Map<number | string, TimelineBar[]>()
  for (const { call, return: returned, process, text } of operations) {
    const bar = {
      call,
      from: placeOf.get(call)!,
      to: placeOf.get(returned!)!,
      text,
      isBlocked: call === blockedCall,
    }
    rows.getOrInsert(process, []).push(bar)
  }
  return { events, rows: [...rows].map(([process, bars]) => ({ process, bars })) }
}
