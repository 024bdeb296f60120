import type { BlockRuntime } from './block-context.ts'

/** The rates of two monotonic clocks are assumed to differ by at most this fraction. */
const DRIFT_MAX = 1e-4
const PEERS_MAX = 1_000

/** A moment on the clocks of one process. It is stored as JSON, so the field names are fixed. */
export interface Stamp {
  readonly process: number
  readonly monotonicMs: number
  readonly wallMs: number
}

interface Clocks {
  readonly process: number
  /** For other processes: what their monotonic clock showed at least, when ours showed `ownMs`. */
  readonly peers: Map<number, { readonly peerMs: number; readonly ownMs: number }>
}

const clocksByRuntime = new WeakMap<BlockRuntime, Clocks>()

function clocksOf(runtime: BlockRuntime): Clocks {
  const clocks = clocksByRuntime.get(runtime) ?? { process: runtime.random.id(), peers: new Map() }
  clocksByRuntime.set(runtime, clocks)
  return clocks
}

export const stampOf = (runtime: BlockRuntime): Stamp => ({
  process: clocksOf(runtime).process,
  monotonicMs: runtime.clock.monotonicMs(),
  wallMs: runtime.clock.wallMs(),
})

/**
 * Returns a lower bound on the time since another process, or this one, took a stamp. It does not depend on wall clocks:
 * each stamp that is read proves that its writer's clock has passed it. The bound is 0 for the first stamp of a process,
 * and close once one of its stamps was read promptly.
 */
export function elapsedMsSince(runtime: BlockRuntime, stamp: Stamp): number {
  const { process, peers } = clocksOf(runtime)
  const ownMs = runtime.clock.monotonicMs()
  if (stamp.process === process) return ownMs - stamp.monotonicMs
  const known = peers.get(stamp.process)
  const projectedMs = known && known.peerMs + (ownMs - known.ownMs) * (1 - DRIFT_MAX)
  const peerMs = Math.max(stamp.monotonicMs, projectedMs ?? stamp.monotonicMs)
  if (known === undefined && peers.size === PEERS_MAX) peers.delete(peers.keys().next().value!)
  peers.set(stamp.process, { peerMs, ownMs })
  return peerMs - stamp.monotonicMs
}
