/** A value that only one operation writes to a key, with the operations that observed it. */
export interface ValueSpan {
  /** The interval from the write's call to its return. `returned` is infinite if the write's outcome is unknown. */
  readonly write: Span
  readonly reads: readonly Span[]
}

/** The interval from an operation's call to its return. */
export interface Span {
  readonly call: number
  readonly returned: number
}

interface Zone {
  readonly from: number
  readonly to: number
}

/**
 * Detects some linearizability violations on one key without a search (Gibbons and Korach 1997). A result of false is
 * inconclusive.
 *
 * Consider a value's write and all its reads. If one of them returned before another was called, the key held that
 * value from the first return to the last call. That interval is a "forward zone". It is a violation if a forward zone:
 *
 * - overlaps another forward zone;
 * - contains the interval during which all operations on another value were in flight;
 * - contains a write of any other value.
 */
export function zonesContradict(values: readonly ValueSpan[], writes: readonly Span[]): boolean {
  const forward: Zone[] = []
  const within: Zone[] = writes.map(({ call, returned }) => ({ from: call, to: returned }))
  for (const { write, reads } of values) {
    let firstReturn = write.returned
    let lastCall = write.call
    for (const read of reads) {
      if (read.returned < write.call) return true
      firstReturn = Math.min(firstReturn, read.returned)
      lastCall = Math.max(lastCall, read.call)
    }
    if (firstReturn < lastCall) forward.push({ from: firstReturn, to: lastCall })
    else within.push({ from: lastCall, to: firstReturn })
  }
  forward.sort((left, right) => left.from - right.from)
  for (let i = 1; i < forward.length; i++) if (forward[i]!.from < forward[i - 1]!.to) return true
  return within.some(({ from, to }) => {
    const zone = lastBefore(forward, from)
    return zone !== undefined && to < zone.to
  })
}

/**
 * Returns the last zone (an interval in which one value must have existed) that begins before event position `place`.
 */
function lastBefore(zones: readonly Zone[], place: number): Zone | undefined {
  let low = 0
  let high = zones.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (zones[middle]!.from < place) low = middle + 1
    else high = middle
  }
  return zones[low - 1]
}
