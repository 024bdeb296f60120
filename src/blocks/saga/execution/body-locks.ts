import { withResolvers } from '../../../foundation/with-resolvers.ts'
import type { BlockRuntime } from '../../core/block-context.ts'
import type { LockInterceptor } from '../../lock/lock.ts'
import { type BodyLock, frames, hasLost, type PendingCall, withOuter } from './call-frame.ts'
import { never } from './in-flight.ts'

export interface LockEvents {
  readonly onReleased: () => void
  /** A lock could not be acquired. Returns true if that ends the run, so that the function must not see the error. */
  readonly onFailed: (error: unknown, lock: string) => boolean
}

const abandoned = Symbol('abandoned')

/**
 * The locks that one run of a saga function takes around its steps. A step never returns once the run has ended or its
 * branch has lost a race. The function then cannot release its lock, so this class does.
 */
export class BodyLocks {
  readonly #runtime: BlockRuntime
  readonly #calls: ReadonlySet<PendingCall>
  readonly #events: LockEvents
  /** The locks that have been requested and not yet released. */
  readonly #locks = new Set<BodyLock>()
  #hasRunEnded = false

  constructor(runtime: BlockRuntime, calls: ReadonlySet<PendingCall>, events: LockEvents) {
    this.#runtime = runtime
    this.#calls = calls
    this.#events = events
  }

  readonly intercept: LockInterceptor = async (withLock, body, names) => {
    const frame = frames.getStore()
    if (frame === undefined || frame.handler !== undefined) return withLock(body)
    const abandonment = withResolvers<void>()
    const lock: BodyLock = {
      name: names[0]!,
      outer: frame.lock,
      branch: frame.branch,
      abandon: abandonment.resolve,
    }
    const whenAbandoned = (): Promise<never> => abandonment.promise.then(() => Promise.reject(abandoned))
    this.#locks.add(lock)
    let wasAcquired = false
    try {
      return await withLock((claim) => {
        wasAcquired = true
        return Promise.race([frames.run({ ...frame, lock }, body, claim), whenAbandoned()])
      })
    } catch (error) {
      if (error !== abandoned && (wasAcquired || !this.#events.onFailed(error, lock.name))) throw error
      return never()
    } finally {
      this.#locks.delete(lock)
      this.#events.onReleased()
    }
  }

  /** Whether a lock is being acquired or released, or its function runs code other than steps. */
  get isBusy(): boolean {
    return [...this.#locks].some((lock) => this.#callsInside(lock).length === 0)
  }

  /** A step that waits while a lock is held around it. */
  get waitingStep(): string | undefined {
    const claimed = [...this.#locks].filter(({ branch }) => !hasLost(branch))
    return claimed.flatMap((lock) => this.#callsInside(lock)).find(({ frame }) => !hasLost(frame.branch))
      ?.name
  }

  endRun(): void {
    this.#hasRunEnded = true
    this.releaseAbandoned()
  }

  /** Releases the locks whose functions wait for a step that will not settle. It first lets recorded steps return. */
  releaseAbandoned(): void {
    if (this.#locks.size === 0) return
    this.#runtime.timer(0, () => {
      for (const lock of this.#locks) {
        if (!this.#hasRunEnded && !hasLost(lock.branch)) continue
        const calls = this.#callsInside(lock)
        if (calls.length > 0 && !calls.some(({ isRunning }) => isRunning)) lock.abandon()
      }
    })
  }

  #callsInside(lock: BodyLock): PendingCall[] {
    return [...this.#calls].filter(({ frame }) => withOuter(frame.lock).includes(lock))
  }
}
