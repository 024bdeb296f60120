/** The questions that the steps of one saga have asked the runs of another. */
interface Edge {
  readonly to: string
  readonly waits: Set<Wait>
  /** The waits that have yet to offer their slots. */
  readonly keeping: Set<Wait>
  /** The waits for a run that is stalled in another process. */
  readonly stalled: Set<Wait>
}

/** A step of the saga `from` that waits for a run of the saga `to`. */
export interface Wait {
  readonly from: string
  readonly to: string
  /** Called at most once, when the wait is part of a cycle. */
  readonly lend: () => void
}

/**
 * The wait-for graph of one process. Its nodes are sagas, because their runs compete for slots, so the cost of a search does not
 * depend on the number of waits. An edge outlives its waits: it tells what a run in another process may be waiting for.
 */
export class WaitGraph {
  readonly #edges = new Map<string, Map<string, Edge>>()

  /** Records that the sagas have this edge, however briefly the step waits. */
  remember(wait: Wait): void {
    this.#edgeOf(wait)
  }

  add(wait: Wait): void {
    const edge = this.#edgeOf(wait)
    edge.waits.add(wait)
    edge.keeping.add(wait)
    this.#lendInCycles()
  }

  delete(wait: Wait): void {
    const { waits, keeping, stalled } = this.#edgeOf(wait)
    for (const each of [waits, keeping, stalled]) each.delete(wait)
  }

  setStalled(wait: Wait, isStalled: boolean): void {
    const { waits, stalled } = this.#edgeOf(wait)
    if (!isStalled || !waits.has(wait)) return void stalled.delete(wait)
    stalled.add(wait)
    this.#lendInCycles()
  }

  /** Whether waits in other processes could close a cycle through this one that those of this process do not show. */
  mayHideCycle({ from, to }: Wait): boolean {
    const edges = [...this.#edgesAfter(to, true)]
    return edges.some((edge) => edge.to === from) && edges.some(({ waits }) => waits.size === 0)
  }

  /** Checks every edge, because a new wait may close a cycle for those that began earlier. */
  #lendInCycles(): void {
    for (const [from, edges] of this.#edges)
      for (const { to, keeping, stalled } of edges.values()) {
        if (keeping.size === 0) continue
        if (![...this.#edgesAfter(to, stalled.size > 0)].some((edge) => edge.to === from)) continue
        for (const wait of keeping) wait.lend()
        keeping.clear()
      }
  }

  /** The edges that `saga` waits through: those with waits, and behind a run that is stalled elsewhere, all of them. */
  #edgesAfter(saga: string, isElsewhere: boolean): Set<Edge> {
    const found = new Set<Edge>()
    const here = new Set(isElsewhere ? [] : [saga])
    const elsewhere = new Set(isElsewhere ? [saga] : [])
    for (const sagas of [here, elsewhere])
      for (const each of sagas)
        for (const edge of this.#edges.get(each)?.values() ?? []) {
          if (sagas === here && edge.waits.size === 0) continue
          found.add(edge)
          const next = edge.stalled.size > 0 ? elsewhere : sagas
          next.add(edge.to)
        }
    return found
  }

  #edgeOf({ from, to }: Wait): Edge {
    const edges = this.#edges.get(from) ?? new Map<string, Edge>()
    const edge = edges.get(to) ?? { to, waits: new Set(), keeping: new Set(), stalled: new Set() }
    this.#edges.set(from, edges.set(to, edge))
    return edge
  }
}
