import type { KeyOrder, ListObservations } from './observe-lists.ts'

/** Whether the append belongs to a transaction that committed, or may have committed. */
export function isLive({ transactions, appends }: ListObservations, append: number): boolean {
  return append >= 0 && transactions[appends.transaction[append]!]!.outcome !== 'failed'
}

/** Returns the last append in the key's order whose transaction committed or may have; -1 if there is none. */
export function lastLive(observed: ListObservations, order: KeyOrder): number {
  for (let place = order.appends.length - 1; place >= 0; place--) {
    if (isLive(observed, order.appends[place]!)) return order.appends[place]!
  }
  return -1
}

/**
 * Whether an append must come after a read because the read did not see it. `version` is the length of the list that
 * was read. `place` is the append's position in the list, or -1 if no read saw it.
 */
export function isMissed(place: number, version: number, { isWhole }: KeyOrder): boolean {
  return version >= 0 && (place < 0 ? isWhole : place >= version)
}
