/**
 * `dure/clocks`: logical clocks, which order events across machines even if their wall clocks disagree.
 *
 * ```ts
 * import { HybridClock, LamportClock, VectorClock } from 'dure/clocks'
 * ```
 */
export { HybridClock, type HybridClockOptions } from '../protocols/clocks/hybrid-clock.ts'
export { LamportClock } from '../protocols/clocks/lamport-clock.ts'
export { type EventOrder, VectorClock, type VectorTime } from '../protocols/clocks/vector-clock.ts'
