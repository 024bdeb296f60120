import { DureError } from '../../../foundation/errors.ts'
import { withResolvers } from '../../../foundation/with-resolvers.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import type { BlockRuntime } from '../../core/block-context.ts'
import { HANDLER_BACKOFF } from '../../core/failure-policy.ts'

/**
 * Maximum time that a step may wait while the saga function holds a lock. A saga cannot be suspended while it holds a
 * lock, so a longer wait is an error. The limit is just above the longest default retry backoff, so that steps inside a
 * lock can be retried.
 */
const LOCKED_WAIT_MS_MAX = HANDLER_BACKOFF.maxMs + 1

/** The outcome of one run of a saga function. */
export type Outcome =
  | Ended
  | Suspension
  /** This worker has lost its claim, or could not store the progress of the saga. */
  | { readonly kind: 'lost'; readonly error: unknown }

/** The saga cannot continue before `untilMs`, unless a message arrives. */
export interface Suspension {
  readonly kind: 'waits'
  readonly untilMs: number
  readonly for: readonly string[]
  /** Whether a step waits for its retry. */
  readonly hasRetry?: boolean
  /** Whether the run was stopped, and may have had more to do. */
  readonly isStopped?: boolean
}

type Ended =
  | { readonly kind: 'returned'; readonly result: unknown }
  | { readonly kind: 'threw'; readonly error: unknown }

interface WaitOptions {
  /** Whether this wait is the backoff before a step's retry. The saga does not end before that retry has run. */
  readonly isRetry?: boolean
  /** The wait ends early when a message arrives. */
  readonly isForMessage?: boolean
  /** Returns true once the wait is obsolete, because its branch of a `steps.race` has lost. */
  readonly isOver?: () => boolean
  /**
   * Whether this step was called by another step's handler that is still running. If so, the wait still resolves after
   * `stop`, so that the outer handler can finish.
   */
  readonly isNested?: () => boolean
}

/** A step that cannot continue before `untilMs`, unless a message arrives. */
export interface Waiting {
  readonly name: string
  readonly untilMs: number
  readonly isRetry?: boolean
}

interface Dependencies {
  /** The state of the locks that the saga function holds around its steps; see `BodyLocks`. */
  readonly locks: { readonly isBusy: boolean; readonly waitingStep: string | undefined }
  /** Returns the steps that are waiting inside a `steps.race` that has no winner yet. */
  readonly raceWaits: () => readonly Waiting[]
  /**
   * Returns true if no step is running but the saga function is about to continue, so the saga must not be suspended
   * yet. Call `settleIfHeld` when this turns false.
   */
  readonly isActive: () => boolean
  /**
   * Returns the time until which the run stays open for race branches that run code other than steps. `hasEnded` says
   * whether the saga function has returned or thrown.
   */
  readonly activeUntilMs: (hasEnded: boolean) => number
  /** Called instead of a suspension. If it returns true, the waits continue, until `settle` asks again. */
  readonly staysInMemory: (waits: Suspension) => boolean
  /** Called after `settle`, once nothing is in flight. */
  readonly onIdle: () => void
}

interface Wait extends WaitOptions {
  readonly name: string
  readonly untilMs: number
  readonly timer: Timer
  readonly end: () => void
}

/** Tracks the work in flight in one run of a saga function, to detect when the function has ended or can only wait. */
export class InFlight {
  readonly #runtime: BlockRuntime
  readonly #dependencies: Dependencies
  readonly #waits = new Map<string, Wait>()
  readonly #stopping = new AbortController()
  readonly #outcome = withResolvers<Outcome>()
  #ended: Ended | undefined
  /** The number of running handlers and in-flight store operations. */
  #busy = 0
  #checkTimer: Timer | undefined
  #isStopped = false
  #isHeld = false
  #holdTimer: Timer | undefined
  #idleSinceMs: number

  constructor(runtime: BlockRuntime, dependencies: Dependencies) {
    this.#runtime = runtime
    this.#dependencies = dependencies
    this.#idleSinceMs = runtime.clock.monotonicMs()
  }

  get idleMs(): number {
    return this.#busy > 0 ? 0 : this.#runtime.clock.monotonicMs() - this.#idleSinceMs
  }

  get outcome(): Promise<Outcome> {
    return this.#outcome.promise
  }

  /** Aborts when running steps should end early. */
  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  /** Whether this run of the saga has been stopped or aborted, so that new steps are left to the next run. */
  get isOver(): boolean {
    return this.#isStopped || this.#stopping.signal.aborted
  }

  /** Stops this run of the saga from starting further steps. The run ends as soon as nothing is in flight. */
  stop(): void {
    this.#isStopped = true
    this.settle()
  }

  returned(result: unknown): void {
    this.#ended ??= { kind: 'returned', result }
    this.settle()
    // Fast path: if nothing is pending, end the run now instead of waiting for the 1 ms timer that `settle` has just
    // set. That timer is needed only to let overdue waits resolve before the run ends.
    this.#runtime.soon?.(() => {
      const { locks, raceWaits } = this.#dependencies
      if (
        this.#busy === 0 &&
        this.#waits.size === 0 &&
        raceWaits().length === 0 &&
        !locks.isBusy &&
        !this.#holdsForBranches()
      )
        this.#finish(this.#ended!)
    })
  }

  /** Ends the run with an error, and aborts the running steps. */
  threw(error: unknown): void {
    if (this.#ended?.kind === 'threw') return
    this.#ended = { kind: 'threw', error }
    this.#stopping.abort(error)
    this.settle()
  }

  endWait(name: string): void {
    this.#waits.get(name)?.end()
  }

  /** Wakes the steps that wait for a message, so that they check the inbox again. */
  onMessage(): void {
    for (const { isForMessage, end } of [...this.#waits.values()]) if (isForMessage) end()
  }

  async track<Value>(work: () => Promise<Value>): Promise<Value> {
    this.#busy++
    try {
      return await work()
    } catch (error) {
      // End the run instead of throwing, because the saga function must not see this error. The next run resumes from
      // the stored steps.
      this.#finish({ kind: 'lost', error })
      return never()
    } finally {
      this.#busy--
      this.#idleSinceMs = this.#runtime.clock.monotonicMs()
      this.settle()
    }
  }

  /** Resolves at `untilMs`. Never settles if the saga is suspended first. */
  until(name: string, untilMs: number, options: WaitOptions = {}): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        // Leave the promise pending in two cases: the run has stopped (the next run resumes the wait), or the step's
        // race branch has lost.
        if ((this.isOver && !options.isNested?.()) || options.isOver?.()) return
        this.#waits.get(name)?.timer.cancel()
        this.#waits.delete(name)
        resolve()
        // The end of a sleep writes nothing, and the waits that remain may be too long to stay in memory.
        this.settle()
      }
      const timer = this.#runtime.timer(Math.max(0, untilMs - this.#runtime.clock.wallMs()), end)
      this.#waits.set(name, { ...options, name, untilMs, timer, end })
      this.settle()
    })
  }

  /** Schedules a check whether the run is over, after all promise callbacks that are ready have run. */
  settle(): void {
    if (this.#busy > 0) return
    this.#checkTimer ??= this.#runtime.timer(0, () => {
      this.#checkTimer = undefined
      if (this.#busy === 0) this.#finishIfIdle()
    })
  }

  settleIfHeld(): void {
    if (this.#isHeld) this.settle()
  }

  /**
   * Returns whether the run must stay open for a race branch that is running code other than steps. If so, it schedules
   * another check for when that branch's time is up.
   */
  #holdsForBranches(): boolean {
    const delayMs = this.#dependencies.activeUntilMs(this.#ended !== undefined) - this.#runtime.clock.wallMs()
    this.#holdTimer?.cancel()
    this.#isHeld = delayMs > 0
    if (this.#isHeld) this.#holdTimer = this.#runtime.timer(delayMs, () => this.settle())
    return this.#isHeld
  }

  #finishIfIdle(): void {
    this.#dependencies.onIdle()
    if ((this.#ended !== undefined || !this.#isStopped) && this.#holdsForBranches()) return
    if (this.#ended?.kind === 'threw') return this.#finish(this.#ended)
    const { locks, raceWaits } = this.#dependencies
    const nowMs = this.#runtime.clock.wallMs()
    const waits: Waiting[] = [
      ...[...this.#waits.values()].filter(({ isOver }) => !isOver?.()),
      ...raceWaits(),
    ]
    const names = waits.map(({ name }) => name)
    const untilMs = Math.min(...waits.map((wait) => wait.untilMs))
    const hasRetry = waits.some(({ isRetry }) => isRetry)
    const isDone = this.#ended !== undefined && !hasRetry
    if (this.#isStopped)
      return this.#finish(
        isDone ? this.#ended! : { kind: 'waits', untilMs: nowMs, for: names, isStopped: true },
      )
    this.#isHeld = !isDone && this.#dependencies.isActive()
    if (this.#isHeld) return
    // Resolve the waits that are already due. If the saga were suspended for them, it would be woken and replayed
    // immediately.
    const due = isDone
      ? []
      : [...this.#waits.values()].filter((wait) => wait.untilMs <= nowMs && !wait.isOver?.())
    for (const { end } of due) end()
    if (due.length > 0) return this.settle()
    const locked = isDone || waits.length === 0 ? undefined : locks.waitingStep
    if (locked !== undefined && untilMs - nowMs > LOCKED_WAIT_MS_MAX) return this.threw(waitsInLock(locked))
    if (locked !== undefined || locks.isBusy) return
    if (isDone) return this.#finish(this.#ended!)
    const suspension = { kind: 'waits', untilMs, for: names, hasRetry } as const
    if (waits.length > 0 && !this.#dependencies.staysInMemory(suspension)) this.#finish(suspension)
  }

  #finish(outcome: Outcome): void {
    for (const { timer } of this.#waits.values()) timer.cancel()
    this.#holdTimer?.cancel()
    if (outcome.kind === 'lost') this.#stopping.abort(outcome.error)
    // Steps that the function calls from now on are left to the next run, which may be in another process.
    this.#isStopped = true
    this.#outcome.resolve(outcome)
  }
}

const waitsInLock = (step: string): DureError =>
  new DureError(
    'invalid',
    `the step ${step} may wait for more than a minute inside dure.lock, and a suspended saga cannot hold a lock: wait outside the lock, or take the lock inside a step`,
  )

/** A promise that never settles, for a call that this run must not return from. The next run makes the call again. */
export const never = (): Promise<never> => new Promise<never>(() => {})
