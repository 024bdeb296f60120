import { DureError } from '../../../foundation/errors.ts'
import { withResolvers } from '../../../foundation/with-resolvers.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import type { BlockRuntime } from '../../core/block-context.ts'
import { HANDLER_BACKOFF } from '../../core/failure-policy.ts'

/** A saga that holds a lock stays in its worker for a wait of this length, which covers every retry. */
const LOCKED_WAIT_MS_MAX = HANDLER_BACKOFF.maxMs + 1

/** What became of a run of the function. */
export type Outcome =
  | Ended
  /** Nothing can happen before this time, unless a message comes. */
  | { readonly kind: 'waits'; readonly untilMs: number; readonly for: readonly string[] }
  /** This process does not have the saga any more, or cannot tell. */
  | { readonly kind: 'lost'; readonly error: unknown }

type Ended =
  | { readonly kind: 'returned'; readonly result: unknown }
  | { readonly kind: 'threw'; readonly error: unknown }

interface WaitOptions {
  /** For a step that is to be tried again: the saga does not end before that has happened. */
  readonly isRetry?: boolean
  /** It ends early when a message comes. */
  readonly isForMessage?: boolean
  /** It is waited for no more when this says so: another branch was faster. */
  readonly isOver?: () => boolean
  /** Whether a running handler waits for it. Then it also ends after `stop`. */
  readonly isNested?: () => boolean
}

/** A step that cannot continue before `untilMs`, unless a message arrives. */
export interface Waiting {
  readonly name: string
  readonly untilMs: number
  readonly isRetry?: boolean
}

interface Dependencies {
  /** See `BodyLocks`. */
  readonly locks: { readonly isBusy: boolean; readonly waitingStep: string | undefined }
  /** The steps that wait inside undecided races. */
  readonly raceWaits: () => readonly Waiting[]
  /** Whether the function is about to continue although no step is running. `settleIfHeld` is called when that ends. */
  readonly isActive: () => boolean
  /** Until when to wait for branches that run code other than steps. `hasEnded`: the function has returned or thrown. */
  readonly activeUntilMs: (hasEnded: boolean) => number
}

interface Wait extends WaitOptions {
  readonly name: string
  readonly untilMs: number
  readonly timer: Timer
  readonly end: () => void
}

/** Knows what is under way in one run of the function of a saga, and so when the saga has ended or can only wait. */
export class InFlight {
  readonly #runtime: BlockRuntime
  readonly #dependencies: Dependencies
  readonly #waits = new Map<string, Wait>()
  readonly #stopping = new AbortController()
  readonly #outcome = withResolvers<Outcome>()
  #ended: Ended | undefined
  /** Functions that run, and writes that are under way. */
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

  /** Fires when steps should end early. */
  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  /** What would begin now is left to the next run. */
  get isOver(): boolean {
    return this.#isStopped || this.#stopping.signal.aborted
  }

  /** Begins nothing more: the saga is put away as soon as nothing is under way, and goes on elsewhere. */
  stop(): void {
    this.#isStopped = true
    this.settle()
  }

  returned(result: unknown): void {
    this.#ended ??= { kind: 'returned', result }
    this.settle()
    // A timer takes a millisecond, and only waits that are due have to come first.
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

  /** Steps that are under way are told to end. */
  threw(error: unknown): void {
    if (this.#ended?.kind === 'threw') return
    this.#ended = { kind: 'threw', error }
    this.#stopping.abort(error)
    this.settle()
  }

  /** Messages have come: those who wait for one look again. */
  onMessage(): void {
    for (const { isForMessage, end } of [...this.#waits.values()]) if (isForMessage) end()
  }

  async track<Value>(work: () => Promise<Value>): Promise<Value> {
    this.#busy++
    try {
      return await work()
    } catch (error) {
      // The function is not told: it is over, and may go on elsewhere.
      this.#finish({ kind: 'lost', error })
      return never()
    } finally {
      this.#busy--
      this.#idleSinceMs = this.#runtime.clock.monotonicMs()
      this.settle()
    }
  }

  /** Settles at that time, unless the saga is put away before. */
  until(name: string, untilMs: number, options: WaitOptions = {}): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        // What was stopped goes on in the next run.
        if ((this.isOver && !options.isNested?.()) || options.isOver?.()) return
        this.#waits.get(name)?.timer.cancel()
        this.#waits.delete(name)
        resolve()
      }
      const timer = this.#runtime.timer(Math.max(0, untilMs - this.#runtime.clock.wallMs()), end)
      this.#waits.set(name, { ...options, name, untilMs, timer, end })
      this.settle()
    })
  }

  /** Looks once everything that can go on has done so. */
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

  /** Keeps the run open while a branch is active, and looks again when its time is up. */
  #holdsForBranches(): boolean {
    const delayMs = this.#dependencies.activeUntilMs(this.#ended !== undefined) - this.#runtime.clock.wallMs()
    this.#holdTimer?.cancel()
    this.#isHeld = delayMs > 0
    if (this.#isHeld) this.#holdTimer = this.#runtime.timer(delayMs, () => this.settle())
    return this.#isHeld
  }

  #finishIfIdle(): void {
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
    const isDone = this.#ended !== undefined && !waits.some(({ isRetry }) => isRetry)
    if (this.#isStopped)
      return this.#finish(isDone ? this.#ended! : { kind: 'waits', untilMs: nowMs, for: names })
    this.#isHeld = !isDone && this.#dependencies.isActive()
    if (this.#isHeld) return
    // Suspending for a wait that is due would only repeat this run.
    const due = isDone
      ? []
      : [...this.#waits.values()].filter((wait) => wait.untilMs <= nowMs && !wait.isOver?.())
    for (const { end } of due) end()
    if (due.length > 0) return this.settle()
    const locked = isDone || waits.length === 0 ? undefined : locks.waitingStep
    if (locked !== undefined && untilMs - nowMs > LOCKED_WAIT_MS_MAX) return this.threw(waitsInLock(locked))
    if (locked !== undefined || locks.isBusy) return
    if (isDone) this.#finish(this.#ended!)
    else if (waits.length > 0) this.#finish({ kind: 'waits', untilMs, for: names })
  }

  #finish(outcome: Outcome): void {
    for (const { timer } of this.#waits.values()) timer.cancel()
    this.#holdTimer?.cancel()
    if (outcome.kind === 'lost') this.#stopping.abort(outcome.error)
    // What the function asks for now is for the next run, which may be in another process.
    this.#isStopped = true
    this.#outcome.resolve(outcome)
  }
}

const waitsInLock = (step: string): DureError =>
  new DureError(
    'invalid',
    `the step ${step} may wait for more than a minute inside dure.lock, and a suspended saga cannot hold a lock: wait outside the lock, or take the lock inside a step`,
  )

/** For a call that the function is not to return from: its next run gets there again. */
export const never = (): Promise<never> => new Promise<never>(() => {})
