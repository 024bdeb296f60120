import type { Runtime } from '../../../runtime/runtime.ts'
import type { Simulation } from '../../../runtime/simulated/simulation.ts'

/** How far time goes on for calls of which nothing comes, such as a watch of keys that do not change. */
const QUIET_MS_MAX = 10 * 60_000
const SLICE_MS = 1_000

/**
 * Lets virtual time go on while somebody waits for something of the simulated world, and no longer: between two awaits of a
 * test it stands still, so that a test that awaits nothing but Dure is the same at each run of its seed.
 */
export class VirtualTimeDriver {
  readonly #world: Simulation
  /** How each call that is waited for is told that the world ended. */
  readonly #waiting = new Set<(reason: unknown) => void>()
  #isRunning = false
  /** The end of the longest sleep. Time does not count as quiet before it. */
  #sleepsUntilMs = 0
  /** When a call last began or ended. */
  #stirredMs = 0
  #ended: { readonly reason: unknown } | undefined

  constructor(world: Simulation) {
    this.#world = world
  }

  /** As the call, while time goes on until it settles. */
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

  /** Timers of the simulated world that let its time go on until they fire: what blocks wait by. */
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

  /** Time stands still for good; whoever waits is told. */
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
    // Something may have been asked for between the last event and here.
    if (!isOver()) void this.#run()
  }
}
