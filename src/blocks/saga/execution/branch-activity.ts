import { type Branch, hasLost, isRacing, type PendingCall, withOuter } from './call-frame.ts'

/**
 * How long `steps.race` delays its other branches for a branch that is running code other than steps, and so may be
 * about to win.
 */
const ACTIVE_MS_MAX = 5_000
/**
 * How long `steps.race` waits for a branch that is busy with non-step code and has not completed any step yet. It is
 * shorter than `ACTIVE_MS_MAX` because the branch may be awaiting a promise that another branch resolves.
 */
const FIRST_MS_MAX = 1_000
/**
 * How long `steps.race` waits for a branch that has completed no step, while a step that began outside the race is
 * pending. It is short because the branch may simply be awaiting that step, which cannot be detected.
 */
const AMBIGUOUS_MS_MAX = 250

interface Activity {
  /** When the race branch began, or when its latest step ended. */
  readonly sinceMs: number
  readonly hasEvent: boolean
}

/**
 * Tracks the branches of an undecided `steps.race` that await something other than a step, such as a schema or a lock.
 * Such a branch may be about to win. Until it finishes, waits for a step or times out, the other branches get no step
 * results and the saga is not suspended.
 */
export class BranchActivity {
  readonly #calls: ReadonlySet<PendingCall>
  readonly #nowMs: () => number
  readonly #branches = new Map<Branch, Activity>()
  /**
   * The race branches that lost in an earlier run of the saga, and when each last continued. They are replayed so that
   * their steps register their compensations.
   */
  readonly #losers = new Map<Branch, number>()

  constructor(calls: ReadonlySet<PendingCall>, nowMs: () => number) {
    this.#calls = calls
    this.#nowMs = nowMs
  }

  began(branch: Branch): void {
    if (isRacing(branch)) this.#branches.set(branch, { sinceMs: this.#nowMs(), hasEvent: false })
    else if (hasLost(branch)) this.#losers.set(branch, this.#nowMs())
  }

  /** Records that a step of this race branch has ended, so that the branch is running its own code again. */
  resumed(branch: Branch | undefined): void {
    if (branch === undefined) return
    if (this.#losers.has(branch)) this.#losers.set(branch, this.#nowMs())
    if (this.#branches.has(branch)) this.#branches.set(branch, { sinceMs: this.#nowMs(), hasEvent: true })
  }

  /** Stops tracking a race branch, because it has finished or is known to await nothing but a step. */
  forget(branch: Branch): void {
    this.#branches.delete(branch)
    this.#losers.delete(branch)
  }

  get hasLosers(): boolean {
    return this.#losers.size > 0
  }

  /**
   * Returns the time until which this run of the saga must stay open, so that the replay of losing race branches can
   * still reach their recorded steps.
   */
  losersUntilMs(): number {
    const waiting = this.#waiting()
    return Math.max(
      0,
      ...[...this.#losers].map(([branch, sinceMs]) => (waiting.has(branch) ? 0 : sinceMs + ACTIVE_MS_MAX)),
    )
  }

  /**
   * Returns the time until which a step that ended at `eventMs` must wait to return, because other race branches are
   * still running their own code; 0 if there are none.
   */
  untilMs(eventMs = 0): number {
    let untilMs = 0
    let waiting: ReadonlySet<unknown> | undefined
    for (const [branch, { sinceMs, hasEvent }] of this.#branches) {
      if (!isRacing(branch)) this.#branches.delete(branch)
      // A branch that has completed no step yet delays only the steps that had already ended when the branch began.
      else if ((hasEvent || eventMs <= sinceMs) && !(waiting ??= this.#waiting()).has(branch)) {
        const firstMs = this.#hasCallOutside(branch) ? AMBIGUOUS_MS_MAX : FIRST_MS_MAX
        untilMs = Math.max(untilMs, sinceMs + (hasEvent ? ACTIVE_MS_MAX : firstMs))
      }
    }
    return untilMs
  }

  /** Returns the race branches that are only waiting for a step, and are not decoding a step's result. */
  #waiting(): ReadonlySet<unknown> {
    const waiting = new Set([...this.#calls].map(({ frame }) => frame.branch))
    for (const { frame, isDecoding } of this.#calls) if (isDecoding) waiting.delete(frame.branch)
    return waiting
  }

  #hasCallOutside(branch: Branch): boolean {
    const races = withOuter(branch).map(({ race }) => race.name)
    const around = [undefined, ...withOuter(branch.outer)]
    return [...this.#calls].some(({ name, frame }) => !races.includes(name) && around.includes(frame.branch))
  }
}
