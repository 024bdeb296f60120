import { STEPS_PER_REPLICA } from '../../protocols/placement/place-slots.ts'
import { Placement } from '../../protocols/placement/placement.ts'
import { placedNodes } from '../../protocols/placement/ring-name.ts'
import type { Runtime } from '../../runtime/runtime.ts'

/**
 * Computes consistent hashing rings in small steps, one per event-loop iteration. Computing a whole ring at once would
 * delay the heartbeats and requests of all other keyspaces. A ring is identified by its `ringName`.
 */
export class Rings {
  readonly #runtime: Pick<Runtime, 'soon'>
  /** For each hash ring, the replication factor up to which it has been computed. */
  readonly #computed = new Map<string, number>()
  readonly #waiting = new Map<string, (() => void)[]>()
  #isClosed = false

  constructor(runtime: Pick<Runtime, 'soon'>) {
    this.#runtime = runtime
  }

  has(names: string, copies: number): boolean {
    return (this.#computed.get(names) ?? 0) >= copies
  }

  compute(names: string, copies: number, done: () => void): void {
    if (this.has(names, copies)) return done()
    const again = (): void => this.compute(names, copies, done)
    const waiting = this.#waiting.getOrInsert(names, [])
    if (waiting.push(again) > 1) return
    const placement = placementOf(names)
    const kept = Math.min(copies, placement.nodes.length)
    // Always run the full number of steps, even if the ring is already cached. Simulated nodes share the cache, and a
    // simulation's timing must depend only on its seed.
    let stepsLeft = kept * STEPS_PER_REPLICA
    const step = (): void => {
      if (this.#isClosed) return
      placement.advance(kept)
      if (--stepsLeft > 0) return this.#runtime.soon(step)
      this.#computed.set(names, copies)
      this.#waiting.delete(names)
      for (const go of waiting) go()
    }
    this.#runtime.soon(step)
  }

  close(): void {
    this.#isClosed = true
  }
}

/**
 * The maximum number of hash rings in the process-wide cache. The cache helps when a membership recurs, and when
 * simulated nodes share a process.
 */
const RINGS_MAX = 32
const rings = new Map<string, Placement>()

export function placementOf(names: string): Placement {
  const placement = rings.get(names) ?? new Placement(placedNodes(names))
  rings.delete(names)
  rings.set(names, placement)
  if (rings.size > RINGS_MAX) rings.delete(rings.keys().next().value!)
  return placement
}
