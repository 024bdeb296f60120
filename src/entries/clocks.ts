/**
 * `dure/clocks`: clocks that order events on several machines, whatever the clocks on their walls say.
 *
 * ```ts
 * import { HybridClock, LamportClock, VectorClock } from 'dure/clocks'
 * ```
 */
export { HybridClock, type HybridClockOptions } from '../protocols/clocks/hybrid-clock.ts'
export { LamportClock } from '../protocols/clocks/lamport-clock.ts'
export { type EventOrder, VectorClock, type VectorTime } from '../protocols/clocks/vector-clock.ts'
