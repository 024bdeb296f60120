import type { Timer } from '../../../runtime/runtime.ts'
import type { BlockRuntime } from '../../core/block-context.ts'
import { NEVER } from '../storage/saga-rows.ts'
import type { BranchActivity } from './branch-activity.ts'
import { type Branch, hasLost } from './call-frame.ts'
import type { InFlight, Waiting } from './in-flight.ts'

/** The time of a past or future event (a step's end, a message or a timer) in a branch of `steps.race`. */
export interface EventTime {
  /** The wall-clock time of the event. */
  readonly realMs: number
  /**
   * How long worker downtime delayed the start of this event's step. It is subtracted from `realMs` when events are
   * ordered, so that downtime does not change which branch wins.
   */
  readonly lagMs?: number | undefined
  /**
   * The tie-breaker for events of the same millisecond: stored step results come first, then messages in order of
   * arrival, then timers.
   */
  readonly position: number
  /** Orders recorded results of the same millisecond. */
  readonly rank?: number
}

export interface Waiter {
  readonly name: string
  readonly branch: Branch | undefined
  /**
   * Returns the time of the event that the branch waits for. It is called each time the next event is chosen, because a
   * newly arrived message changes the time.
   */
  readonly eventTime: () => EventTime
  /**
   * The kind of event that the race branch waits for: an outcome that an earlier run stored (`recorded`), the outcome
   * of a handler that has just ended in this run (`ended`), a `message`, the end of a sleep (`timer`), or the next
   * attempt of a step (`retry`).
   */
  readonly kind: 'ended' | 'message' | 'recorded' | 'retry' | 'timer'
}

interface Dependencies {
  readonly readInbox: () => Promise<void>
  /**
   * Whether any step outside a race has finished but not yet returned its result to the saga function. Such results are
   * delivered before race events, because a branch may be awaiting one.
   */
  readonly hasCompletions: () => boolean
  readonly branches: Pick<BranchActivity, 'untilMs'>
}

interface Event extends EventTime {
  readonly waiter: Waiter
  /** The time by which events are sorted: `realMs` minus `lagMs`, the delay during which no worker was running. */
  readonly atMs: number
}

/**
 * Resumes the branches of undecided `steps.race` calls one event (a step's end, a message or a timer) at a time, in the
 * order in which the events happened. After each event the saga function runs until it waits again, so the first branch
 * to finish is the one that would have won if a worker had been running all the time. See DESIGN.md.
 */
export class RaceTimeline {
  readonly #runtime: BlockRuntime
  readonly #inFlight: InFlight
  readonly #dependencies: Dependencies
  readonly #waiters = new Map<Waiter, () => void>()
  /**
   * The step handlers that are running. `lagMs` is how long worker downtime delayed each one's start. A handler's
   * completion counts as having happened `lagMs` earlier, so other events must wait that long in case the handler turns
   * out to precede them.
   */
  readonly #running = new Set<{ readonly lagMs: number }>()
  #writes = 0
  #isScheduled = false
  #isHeld = false
  #timer: Timer | undefined
  #wakeAtMs = NEVER
  #inboxReadAtMs = 0
  /** The time of the latest event for which a race branch was resumed. */
  #clockMs = 0
  #lag: number | 'catching-up' = 0

  constructor(runtime: BlockRuntime, inFlight: InFlight, dependencies: Dependencies) {
    this.#runtime = runtime
    this.#inFlight = inFlight
    this.#dependencies = dependencies
  }

  /** How far the race's timeline is behind real time, because no worker was running the saga for a while. */
  get lagMs(): number {
    return this.#lag === 'catching-up' ? Math.max(0, Math.floor(this.#nowMs() - this.#clockMs)) : this.#lag
  }

  get clockMs(): number {
    return this.#clockMs
  }

  get waits(): readonly Waiting[] {
    const untilMs = this.#wakeAtMs
    return [...this.#waiters.keys()].map(({ name, kind }) => ({ name, untilMs, isRetry: kind === 'retry' }))
  }

  /** Whether the next event is due, but is held back because a race branch is still running code between its steps. */
  get isHeld(): boolean {
    return this.#isHeld
  }

  /**
   * Waits until the waiter's event is due and is the earliest of all race events. The promise never resolves if the run
   * ends first, or if the branch loses its race before the step's outcome is stored.
   */
  turn(waiter: Waiter): Promise<void> {
    return new Promise((resolve) => {
      this.#waiters.set(waiter, resolve)
      this.advance()
    })
  }

  /**
   * Runs a journal write, and pauses all race branches until it has finished, because the step being recorded may have
   * to be delivered before the events that are already waiting.
   */
  async whileWriting<Value>(write: () => Promise<Value>): Promise<Value> {
    this.#writes++
    try {
      return await write()
    } finally {
      this.#writes--
      this.advance()
    }
  }

  async whileRunning<Value>(lagMs: number, run: () => Promise<Value>): Promise<Value> {
    const running = { lagMs }
    this.#running.add(running)
    try {
      return await run()
    } finally {
      this.#running.delete(running)
      this.advance()
    }
  }

  /**
   * Called when a race has a winner, to drop the waits of its losing branches. If the race is not nested in another
   * (`isOutermost`), the delay caused by worker downtime is reset to zero for the steps that follow.
   */
  decided(isOutermost: boolean): void {
    if (isOutermost) [this.#lag, this.#clockMs] = [0, 0]
    this.#dropLosers()
  }

  /** Resumes the race branch whose event is next, once the saga function has run as far as it can. */
  advance(): void {
    if (this.#isScheduled || this.#waiters.size === 0 || this.#inFlight.isOver) return
    this.#isScheduled = true
    void this.#inFlight.track(async () => {
      await nextIteration(this.#runtime)
      this.#isScheduled = false
      await this.#deliverNext()
    })
  }

  close(): void {
    this.#timer?.cancel()
  }

  async #deliverNext(): Promise<void> {
    this.#dropLosers()
    this.#timer?.cancel()
    this.#isHeld = false
    const { branches, hasCompletions, readInbox } = this.#dependencies
    if (this.#writes > 0 || hasCompletions() || this.#inFlight.isOver) return
    const events = [...this.#waiters.keys()].map(eventOf)
    const [next, ...others] = events.sort(
      (left, right) =>
        left.atMs - right.atMs || left.position - right.position || (left.rank ?? 0) - (right.rank ?? 0),
    )
    if (next === undefined) return
    const nowMs = this.#nowMs()
    // When a running handler or child saga (`realMs === NEVER`) finishes, its end is backdated by `lagMs`, the time
    // that it lost to worker downtime. It could then precede the next event, so delay that event by the largest such
    // lag.
    const unfinished = [...this.#running, ...others.filter(({ realMs }) => realMs === NEVER)]
    const lagMs = Math.max(0, ...unfinished.map((each) => each.lagMs ?? 0))
    this.#wakeAtMs = next.realMs === NEVER ? NEVER : Math.max(next.realMs, next.atMs + lagMs)
    const dueAtMs = Math.max(this.#wakeAtMs, branches.untilMs(next.realMs))
    if (dueAtMs > nowMs) {
      this.#isHeld = this.#wakeAtMs <= nowMs
      this.#timer = this.#runtime.timer(dueAtMs - nowMs, () => this.advance())
      return
    }
    // Before a deadline expires, read the inbox again: a message may have been sent in time that the watch on the inbox
    // has not reported yet.
    const isDeadline = next.position === Number.POSITIVE_INFINITY && next.realMs > this.#inboxReadAtMs
    if (isDeadline && events.some(({ waiter }) => waiter.kind === 'message')) {
      this.#inboxReadAtMs = nowMs
      return this.whileWriting(readInbox)
    }
    this.#clockMs = Math.max(this.#clockMs, next.atMs)
    // The lag backdates steps to make up for worker downtime. Keep it only while the race is still catching up, which
    // means that another branch has an overdue event. Otherwise reset it, or ordinary timer delays would add up and
    // postpone deadlines.
    if (!others.some(({ realMs }) => realMs <= nowMs)) this.#lag = 0
    else this.#lag = next.waiter.kind === 'ended' ? (next.lagMs ?? 0) : 'catching-up'
    this.#resume(next.waiter)
    this.advance()
  }

  /**
   * Drops the waits of branches that have lost their race. As an exception, a step whose outcome is already stored
   * still returns it, because a replay would do the same.
   */
  #dropLosers(): void {
    for (const waiter of this.#waiters.keys()) {
      if (!hasLost(waiter.branch)) continue
      if (waiter.kind === 'recorded' || waiter.kind === 'ended') this.#resume(waiter)
      else this.#waiters.delete(waiter)
    }
  }

  #resume(waiter: Waiter): void {
    this.#waiters.get(waiter)!()
    this.#waiters.delete(waiter)
  }

  #nowMs(): number {
    return this.#runtime.clock.wallMs()
  }
}

function eventOf(waiter: Waiter): Event {
  const eventTime = waiter.eventTime()
  return {
    ...eventTime,
    waiter,
    atMs: eventTime.realMs === NEVER ? NEVER : eventTime.realMs - (eventTime.lagMs ?? 0),
  }
}

/** Builds the `EventTime` of a timer that fires at `realMs`. It sorts after other events of the same millisecond. */
export const timerEventTime = (realMs: number, lagMs: number | undefined): EventTime => ({
  realMs,
  lagMs,
  position: Number.POSITIVE_INFINITY,
})

/** Resolves after all promise callbacks that are ready have run. */
export const nextIteration = (runtime: BlockRuntime): Promise<void> =>
  new Promise(
    (resolve) => void (runtime.soon === undefined ? runtime.timer(0, resolve) : runtime.soon(resolve)),
  )
