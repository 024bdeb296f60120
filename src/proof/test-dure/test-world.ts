import { clearInterval, setImmediate, setInterval, setTimeout } from 'node:timers'
import { type Around, checkAround } from '../../blocks/core/around.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import type { Timer } from '../../runtime/runtime.ts'
import { SeededRandom } from '../../runtime/seeded-random.ts'
import { RunningCode } from './running-code.ts'
import { SqlSession } from './sql/sql-session.ts'
import type { OpenPGlite } from './sql/sql-types.ts'
import type { TestDatabase } from './sql/test-database.ts'
import { StallWatch } from './stall-watch.ts'
import { VirtualClock } from './virtual-clock.ts'
import { installDate } from './virtual-date.ts'

const DEFAULT_START = Date.UTC(2030, 0, 1)
const DEFAULT_REAL_WAIT_MS = 1_000
const TICK_MS = 100

/** The options that `testDure` and `crashTest` share. */
export interface VirtualTimeOptions {
  /** The time at which the virtual clock starts: a `Date`, or milliseconds since 1970 (default 2030-01-01T00:00:00Z). */
  readonly now?: Date | number | undefined
  /** Determines generated ids and jitter (default 1). */
  readonly seed?: number | undefined
  /**
   * How long, in real time, the clock waits for a handler that is awaiting something other than Dure, such as real I/O
   * (default 1,000). After that the clock moves on, and the handler may time out.
   */
  readonly realWaitMs?: number | undefined
  /** Wraps every handler, like the option of `open`. */
  readonly around?: Around | undefined
  /**
   * Creates the database behind `dure.sql`, whose transactions `{ tx }` accepts: `() => new PGlite()`. Dure closes it.
   * It needs the package `pg`.
   */
  readonly sql?: OpenPGlite | undefined
}

// The next two helpers use timers imported from Node, not the global ones, so that a test framework's fake timers
// cannot stall them.
const nextIteration = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve))
const realMillisecond = (): Promise<void> => new Promise((resolve) => void setTimeout(resolve, 1))

/** The state shared by the processes of one test: an in-memory store and a virtual clock. */
export class TestWorld {
  readonly startMs: number
  readonly clock: VirtualClock
  readonly model: ReferenceModel
  readonly random: SeededRandom
  readonly running: RunningCode
  readonly stalls: StallWatch
  readonly around: Around | undefined
  readonly sql: SqlSession | undefined
  readonly #realWaitMs: number
  #steps = 0
  readonly #restoreDate: () => void
  readonly #idleWaiters: (() => void)[] = []

  constructor(
    { now = DEFAULT_START, seed = 1, realWaitMs = DEFAULT_REAL_WAIT_MS, around }: VirtualTimeOptions,
    database?: TestDatabase,
  ) {
    this.startMs = Math.floor(now?.valueOf())
    if (typeof now === 'string' || !(this.startMs >= 0 && Number.isFinite(this.startMs)))
      refuseArgument(`now is ${described(now)}`, 'pass a valid Date, or milliseconds since 1970')
    if (!Number.isSafeInteger(seed) || seed < 0)
      refuseArgument(`seed is ${described(seed)}`, 'use an integer from 0')
    checkDuration('realWaitMs', realWaitMs)
    checkAround(around)
    this.around = around
    const clock = new VirtualClock(this.startMs)
    this.clock = clock
    this.model = new ReferenceModel({
      nowMs: () => clock.nowMs,
      timer: (delayMs, fire) => clock.timer(delayMs, fire),
    })
    this.model.listen(() => {
      clock.storeChanged()
      this.stalls.active()
    })
    this.random = new SeededRandom(seed)
    this.running = new RunningCode(realWaitMs)
    const stallMs = Math.max(realWaitMs, DEFAULT_REAL_WAIT_MS) / 2
    this.stalls = new StallWatch(stallMs, () => clock.isBusy || this.running.mayAwaitRealIo)
    this.#realWaitMs = realWaitMs
    this.sql =
      database && new SqlSession(database, this.model, (delayMs, fire) => this.#deadline(delayMs, fire))
    database?.run(`select setseed(1.0 / ${seed + 1})`)
    this.#restoreDate = installDate(clock)
  }

  /**
   * Runs everything that falls due up to `untilMs`, in order, and then sets the clock to that time. Stops early, and
   * returns true, as soon as `isDone` holds.
   */
  async runUntil(untilMs: number, isDone: () => boolean = () => false): Promise<boolean> {
    const { clock } = this
    for (;;) {
      await nextIteration()
      this.#steps++
      this.stalls.active()
      if (isDone()) return true
      if (clock.isBusy) continue
      if (this.running.mayAwaitRealIo) await realMillisecond()
      else if (this.#idleWaiters.length > 0) this.#idleWaiters.shift()!()
      else if (clock.nowMs >= untilMs) return false
      else clock.moveTo(Math.min(clock.nextAtMs, untilMs))
    }
  }

  /** Resolves when `runUntil` has nothing left to run at the current time. */
  whenIdle(): Promise<void> {
    return new Promise((resolve) => this.#idleWaiters.push(resolve))
  }

  close(): void {
    this.clock.clear()
    this.stalls.stop()
    this.#restoreDate()
    this.sql?.close()
  }

  /** A virtual timer that also fires if nothing drives the clock for `realWaitMs`, because the test itself may be waiting. */
  #deadline(delayMs: number, fire: () => void): Timer {
    const virtual = this.clock.timer(delayMs, fire)
    let [steps, idleMs] = [this.#steps, 0]
    // Counting ticks instead of elapsed time tolerates a blocked event loop.
    const real = setInterval(() => {
      idleMs = steps === this.#steps ? idleMs + TICK_MS : 0
      steps = this.#steps
      if (idleMs > Math.max(this.#realWaitMs, DEFAULT_REAL_WAIT_MS)) fire()
    }, TICK_MS)
    return {
      cancel: () => {
        virtual.cancel()
        clearInterval(real)
      },
    }
  }
}

export function checkDuration(name: string, value: unknown): void {
  if (typeof value === 'number' && Number.isFinite(value) && value >= 0) return
  refuseArgument(`${name} is ${described(value)}`, 'use a number of milliseconds from 0')
}
