import type { Runtime } from '../../../runtime/runtime.ts'
import type { Simulation } from '../../../runtime/simulated/simulation.ts'

/** How far virtual time may advance while no call starts or ends, as during a watch of keys that never change. */
const QUIET_MS_MAX = 10 * 60_000
const SLICE_MS = 1_000

/**
 * Advances virtual time only while a call into the simulation is pending. Between two awaits of a test, time is frozen.
 * So a test that awaits only Dure is deterministic for its seed.
 */
export class VirtualTimeDriver {
  readonly #world: Simulation
  /** The `reject` function of each pending call, for when the simulation ends. */
  readonly #waiting = new Set<(reason: unknown) => void>()
  #isRunning = false
  /** When the longest pending sleep ends. Time before that does not count towards `QUIET_MS_MAX`. */
  #sleepsUntilMs = 0
  /** When a call last started or ended. */
  #stirredMs = 0
  #ended: { readonly reason: unknown } | undefined

  constructor(world: Simulation) {
    this.#world = world
  }

  get hasEnded(): boolean {
    return this.#ended !== undefined
  }

  /** Settles like `call`, and advances time until then. */
  during<Value>(call: Promise<Value>): Promise<Value> {
    return new Promise((resolve, reject) => {
      if (this.#ended !== undefined) return reject(this.#ended.reason)
      this.#waiting.add(reject)
      const settled = (): void => {
        this.#waiting.delete(reject)
        this.#stirredMs = this.#world.nowMs
      }
      call.then(
        (value) => {
          settled()
          resolve(value)
        },
        (error) => {
          settled()
          reject(error)
        },
      )
      this.#stirredMs = this.#world.nowMs
      if (!this.#isRunning) void this.#run()
    })
  }

  /** Resolves after `delayMs` of virtual time, however long that is. */
  sleep(delayMs: number): Promise<void> {
    const slept = new Promise<void>((resolve) => void this.#world.after(delayMs, resolve))
    this.#sleepsUntilMs = Math.max(this.#sleepsUntilMs, this.#world.nowMs + delayMs)
    return this.during(slept)
  }

  /** Wraps simulated timers so that time advances until they fire. Blocks wait with these timers. */
  timerOf(runtime: Pick<Runtime, 'timer'>): Runtime['timer'] {
    return (delayMs, fire) => {
      let over: () => void = () => {}
      this.during(new Promise<void>((resolve) => (over = resolve))).catch(() => undefined)
      const timer = runtime.timer(delayMs, () => {
        over()
        fire()
      })
      return {
        cancel() {
          timer.cancel()
          over()
        },
      }
    }
  }

  /** Stops time permanently, and rejects all pending calls. */
  end(reason: unknown): void {
    this.#ended ??= { reason }
    for (const reject of this.#waiting) reject(this.#ended.reason)
    this.#waiting.clear()
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    const isOver = (): boolean =>
      this.#waiting.size === 0 ||
      this.#world.nowMs - Math.max(this.#stirredMs, this.#sleepsUntilMs) > QUIET_MS_MAX
    try {
      while (!isOver()) await this.#world.runAwaiting(isOver, { withinMs: SLICE_MS })
    } catch (error) {
      this.end(error)
    } finally {
      this.#isRunning = false
    }
    // A new call may have started since the last event.
    if (!isOver()) void this.#run()
  }
}
