export interface PlannedMove {
  readonly store: number
  readonly from: string
  readonly to: string
}

/**
 * Returns the fewest moves after which only `servers` have stores, and none has two more than another. `homes` has the
 * server of each store. Consistent hashing would need no such list, but spreads a few stores unevenly.
 */
export function movesToBalance(homes: readonly string[], servers: readonly string[]): PlannedMove[] {
  const storesOn = (server: string): number[] =>
    homes.flatMap((home, store) => (home === server ? [store] : []))
  const fullestFirst = servers.toSorted((a, b) => storesOn(b).length - storesOn(a).length)
  const kept = new Set<number>()
  const vacancies: string[] = []
  for (const [rank, server] of fullestFirst.entries()) {
    const share = Math.floor(homes.length / servers.length) + (rank < homes.length % servers.length ? 1 : 0)
    const staying = storesOn(server).slice(0, share)
    for (const store of staying) kept.add(store)
    vacancies.push(...Array.from({ length: share - staying.length }, () => server))
  }
  return [...homes.keys()]
    .filter((store) => !kept.has(store))
    .map((store, i) => ({ store, from: homes[store]!, to: vacancies[i]! }))
}
