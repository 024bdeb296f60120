import { text, utf8 } from '../../foundation/bytes.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import type { Version } from '../../ports/key-value/version.ts'
import { type BlockContext, type BlockRuntime, pause } from '../core/block-context.ts'
import { elapsedMsSince, type Stamp, stampOf } from '../core/elapsed-time.ts'
import { decide, type Limit, type Usage } from '../limiter/sliding-window.ts'
import { rowKey } from './job-rows.ts'

/** How often to check whether the store has expired a gate that the wall clock shows as open. */
const RECHECK_MS = 1_000
/** A shorter wait is a rounding error, and may be too small to advance a virtual clock. */
const ROUNDING_MS = 0.01

/** The stored usage of a rate limit: no job may start for `closedMs` after the stamp. It is stored as JSON. */
export interface Gate extends Stamp {
  readonly closedMs: number
}

/**
 * Takes as many of the `wanted` job starts as the limit allows, from a gate that opens in `waitMs`. Returns their number,
 * and how long the gate is closed afterwards. A gate stores the one entry of a paced limit, as the time when it expires.
 */
export function takeStarts(
  limit: Limit,
  waitMs: number,
  wanted: number,
): { readonly count: number; readonly closedMs: number } {
  const before: Usage = [[waitMs - limit.perMs, limit.count]]
  const count = Math.min(wanted, decide(before, limit, 0, 0).allowance.remaining)
  const [atMs] = decide(before, limit, count, 0).usage[0]!
  return { count, closedMs: atMs + limit.perMs }
}

/** The row expires once the gate is open, which tells a process that does not know the writer's clock. */
export const putGate = (key: Uint8Array, gate: Gate): Operation & { readonly kind: 'put' } => ({
  kind: 'put',
  key,
  value: utf8(JSON.stringify(gate)),
  ttlMs: Math.min(Math.ceil(gate.closedMs) + limits.ttlMsMin, limits.ttlMsMax),
})

/** The time after which a gate is certainly open, whatever the wall clocks show. */
export const closedMsMax = (runtime: BlockRuntime, value: Uint8Array): number =>
  certainMsOf(runtime, decodeGate(value))

const decodeGate = (value: Uint8Array): Gate => JSON.parse(text(value)) as Gate
const certainMsOf = (runtime: BlockRuntime, gate: Gate): number =>
  gate.closedMs - elapsedMsSince(runtime, gate)

/** Returns when to look at a gate again, or 0 if it is open. Wall clocks only choose that time, and never open it. */
export function gateWaitMs(runtime: BlockRuntime, value: Uint8Array): number {
  const gate = decodeGate(value)
  const expectedMs = gate.wallMs + gate.closedMs - runtime.clock.wallMs()
  const certainMs = certainMsOf(runtime, gate)
  return certainMs < ROUNDING_MS ? 0 : Math.min(certainMs, Math.max(expectedMs, RECHECK_MS))
}

/** Permission to start `count` jobs now. */
export interface Reservation {
  readonly count: number
  /**
   * Gives the unused part of the reservation back to the rate limit. `used` is the number of jobs that were started.
   */
  settle(used: number): Promise<void>
}

/**
 * Reserves up to `wanted` job starts from the queue's rate limit, which all workers share. If the limit is exhausted,
 * it waits until it allows more, and returns undefined.
 */
export async function reserveStarts(
  { store, runtime }: BlockContext,
  { queue, limit }: { readonly queue: string; readonly limit: Limit },
  wanted: number,
  signal: AbortSignal,
): Promise<Reservation | undefined> {
  const key = rowKey(queue, 'gate', 'all')
  const { value, version } = await store.get(key)
  const waitMs = value === undefined ? 0 : gateWaitMs(runtime, value)
  const { count } = takeStarts(limit, waitMs, wanted)
  if (count === 0) return void (await pause(runtime, waitMs, signal))
  const stamp = stampOf(runtime)
  const advance = (from: Version, used: number) => {
    const { closedMs } = takeStarts(limit, 0, used)
    return store.commit({
      comparisons: [{ key, version: from }],
      operations: [putGate(key, { ...stamp, closedMs })],
    })
  }
  const reserved = await advance(version, count)
  if (!reserved.committed) return undefined
  return {
    count,
    settle: async (used) => void (used < count && (await advance(reserved.version, used))),
  }
}
