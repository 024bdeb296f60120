import type { SeededRandom } from '../seeded-random.ts'
import type { Scheduler } from './scheduler.ts'

/** The initial wall time of every simulation: 2024-01-01T00:00:00Z. */
const WALL_START_MS = 1_704_067_200_000

/** The clocks of one process. */
export class ProcessClock {
  readonly #world: Scheduler
  readonly #random: SeededRandom
  /**
   * The initial value of the monotonic clock. It differs for each process, so that code cannot rely on comparing the
   * monotonic clocks of two processes.
   */
  readonly #monotonicStartMs: number
  readonly #rate: number
  #wallOffsetMs: number

  constructor(world: Scheduler, random: SeededRandom) {
    const { driftPpmMax, offsetMsMax } = world.faults.clock
    this.#world = world
    this.#random = random
    this.#monotonicStartMs = random.integer(1_000, 100_000_000)
    this.#rate = 1 + random.between(-driftPpmMax, driftPpmMax) / 1e6
    this.#wallOffsetMs = random.between(-offsetMsMax, offsetMsMax)
  }

  monotonicMs(): number {
    return this.#monotonicStartMs + (this.#world.nowUs / 1_000) * this.#rate
  }

  wallMs(): number {
    return WALL_START_MS + Math.floor((this.#world.nowUs / 1_000) * this.#rate + this.#wallOffsetMs)
  }

  /** Moves the wall clock without affecting the monotonic one. */
  jump(byMs: number): void {
    this.#wallOffsetMs += byMs
  }

  /** @internal */
  jumpRandomly(mostMs: number): void {
    this.jump(this.#random.between(-mostMs, mostMs))
  }

  /** @internal Converts a duration on this process's drifting clock to microseconds of simulation time, rounding up. */
  worldUs(localMs: number): number {
    return Math.max(0, Math.ceil((localMs * 1_000) / this.#rate + 0.001))
  }
}
