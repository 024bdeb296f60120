import type { Runtime } from '../../../runtime/runtime.ts'
import type { Simulation } from '../../../runtime/simulated/simulation.ts'

/**
 * The inactivity limit: virtual time stops if no call into the simulation has started or ended for this long. Without
 * the limit, a call that never ends, such as a watch of idle keys, would keep the simulation running forever.
 */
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
  /**
   * The virtual time at which the last pending `sleep` ends. The inactivity limit (`QUIET_MS_MAX`) starts counting only
   * after this time.
   */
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

  /** Advances virtual time until the promise `call` resolves or rejects, and returns its outcome. */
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

  /** Resolves after `delayMs` of virtual time. A sleep is exempt from the inactivity limit `QUIET_MS_MAX`. */
  sleep(delayMs: number): Promise<void> {
    const slept = new Promise<void>((resolve) => void this.#world.after(delayMs, resolve))
    this.#sleepsUntilMs = Math.max(this.#sleepsUntilMs, this.#world.nowMs + delayMs)
    return this.during(slept)
  }

  /**
   * Wraps a simulated runtime's `timer`, so that virtual time advances while a timer is pending. Dure's building blocks
   * use these timers for their own waits.
   */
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
    // Start advancing time again if a new call began while the loop was finishing.
    if (!isOver()) void this.#run()
  }
}
