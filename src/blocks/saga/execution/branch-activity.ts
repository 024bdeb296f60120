import { type Branch, hasLost, isRacing, type PendingCall, withOuter } from './call-frame.ts'

/** How long a race waits for a branch that runs code other than steps. */
const ACTIVE_MS_MAX = 5_000
/**
 * Replaces `ACTIVE_MS_MAX` before the branch's first event. It is shorter because the branch may await a promise that
 * another branch of the race resolves.
 */
const FIRST_MS_MAX = 1_000
/**
 * Replaces `FIRST_MS_MAX` while a step that began outside the race is pending. The branch may simply be awaiting that
 * step, and there is no way to detect whether it is.
 */
const AMBIGUOUS_MS_MAX = 250

interface Activity {
  /** When the branch began, or got its latest event. */
  readonly sinceMs: number
  readonly hasEvent: boolean
}

/**
 * Tracks the branches of undecided races that await something other than a step: a schema, a lock, or any promise. Such
 * a branch may be about to win, so its rivals get no event and the saga is not suspended until it settles, waits for a
 * step, or runs out of time.
 */
export class BranchActivity {
  readonly #calls: ReadonlySet<PendingCall>
  readonly #nowMs: () => number
  readonly #branches = new Map<Branch, Activity>()
  /** Branches that had lost before this run, and when each last continued. They are replayed for their compensations. */
  readonly #losers = new Map<Branch, number>()

  constructor(calls: ReadonlySet<PendingCall>, nowMs: () => number) {
    this.#calls = calls
    this.#nowMs = nowMs
  }

  began(branch: Branch): void {
    if (isRacing(branch)) this.#branches.set(branch, { sinceMs: this.#nowMs(), hasEvent: false })
    else if (hasLost(branch)) this.#losers.set(branch, this.#nowMs())
  }

  /** A step of the branch has ended. */
  resumed(branch: Branch | undefined): void {
    if (branch === undefined) return
    if (this.#losers.has(branch)) this.#losers.set(branch, this.#nowMs())
    if (this.#branches.has(branch)) this.#branches.set(branch, { sinceMs: this.#nowMs(), hasEvent: true })
  }

  /** The branch has settled, or is known to await nothing but a step. */
  forget(branch: Branch): void {
    this.#branches.delete(branch)
    this.#losers.delete(branch)
  }

  get hasLosers(): boolean {
    return this.#losers.size > 0
  }

  /** The time until which the run must stay open for losing branches that may still reach a step of the journal. */
  losersUntilMs(): number {
    const waiting = this.#waiting()
    return Math.max(
      0,
      ...[...this.#losers].map(([branch, sinceMs]) => (waiting.has(branch) ? 0 : sinceMs + ACTIVE_MS_MAX)),
    )
  }

  /** The time until which an event at `eventMs` must wait for the active branches; 0 if there are none. */
  untilMs(eventMs = 0): number {
    let untilMs = 0
    let waiting: ReadonlySet<unknown> | undefined
    for (const [branch, { sinceMs, hasEvent }] of this.#branches) {
      if (!isRacing(branch)) this.#branches.delete(branch)
      // A branch that has had no event yet does not delay events that happen after it began.
      else if ((hasEvent || eventMs <= sinceMs) && !(waiting ??= this.#waiting()).has(branch)) {
        const firstMs = this.#hasCallOutside(branch) ? AMBIGUOUS_MS_MAX : FIRST_MS_MAX
        untilMs = Math.max(untilMs, sinceMs + (hasEvent ? ACTIVE_MS_MAX : firstMs))
      }
    }
    return untilMs
  }

  /** The branches that wait for a step, and decode no result. */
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
