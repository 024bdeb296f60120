import type { Timer } from '../../../runtime/runtime.ts'
import type { BlockRuntime } from '../../core/block-context.ts'
import { NEVER } from '../storage/saga-rows.ts'
import type { BranchActivity } from './branch-activity.ts'
import { type Branch, hasLost } from './call-frame.ts'
import type { InFlight, Waiting } from './in-flight.ts'

/** The time of a past or future event in a race. */
export interface EventTime {
  /** The wall-clock time of the event. */
  readonly realMs: number
  /**
   * The delay of the event's step because no worker was running. In a race, the event counts as having happened that much
   * earlier.
   */
  readonly lagMs?: number | undefined
  /** Orders events of the same millisecond: recorded results, then messages in order of arrival, then timers. */
  readonly position: number
  /** Orders recorded results of the same millisecond. */
  readonly rank?: number
}

export interface Waiter {
  readonly name: string
  readonly branch: Branch | undefined
  /** Called again after every change, because a message may have arrived. */
  readonly eventTime: () => EventTime
  /**
   * What the branch gets: an outcome that an earlier run stored (`recorded`), the outcome of a handler that has just ended in this
   * run (`ended`), a `message`, the end of a sleep (`timer`), or the next attempt of a step (`retry`).
   */
  readonly kind: 'ended' | 'message' | 'recorded' | 'retry' | 'timer'
}

interface Dependencies {
  readonly readInbox: () => Promise<void>
  /** Whether steps outside the races have ended that the function has not seen. A branch may await one. */
  readonly hasCompletions: () => boolean
  readonly branches: Pick<BranchActivity, 'untilMs'>
}

interface Event extends EventTime {
  readonly waiter: Waiter
  /** `realMs` without the lag. */
  readonly atMs: number
}

/**
 * Resumes the branches of undecided races one event at a time, in the order in which the events happened. After each
 * event the function runs until it waits again, so the first branch to settle is the one that would have won if a
 * worker had been running all the time. See DESIGN.md.
 */
export class RaceTimeline {
  readonly #runtime: BlockRuntime
  readonly #inFlight: InFlight
  readonly #dependencies: Dependencies
  readonly #waiters = new Map<Waiter, () => void>()
  /**
   * The handlers that are running. The end of each will be backdated by its `lagMs`, so other events are held back for
   * that long in case it comes before them.
   */
  readonly #running = new Set<{ readonly lagMs: number }>()
  #writes = 0
  #isScheduled = false
  #isHeld = false
  #timer: Timer | undefined
  #wakeAtMs = NEVER
  #inboxReadAtMs = 0
  /** The time of the latest event that was delivered. */
  #clockMs = 0
  #lag: number | 'catching-up' = 0

  constructor(runtime: BlockRuntime, inFlight: InFlight, dependencies: Dependencies) {
    this.#runtime = runtime
    this.#inFlight = inFlight
    this.#dependencies = dependencies
  }

  /** The lag of a step that begins now. */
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

  /** Whether an event is due, and waits for a branch that is active. */
  get isHeld(): boolean {
    return this.#isHeld
  }

  /**
   * Resolves when the event is the next one. Never does if the run ends first, or if the branch loses before the
   * outcome is stored.
   */
  turn(waiter: Waiter): Promise<void> {
    return new Promise((resolve) => {
      this.#waiters.set(waiter, resolve)
      this.advance()
    })
  }

  /** A write of the journal is followed by an event that may be the earliest, so nothing is delivered meanwhile. */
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

  /** A race was decided. `isOutermost`: the steps that follow it start without lag. */
  decided(isOutermost: boolean): void {
    if (isOutermost) [this.#lag, this.#clockMs] = [0, 0]
    this.#dropLosers()
  }

  /** Delivers the next event, once the function has run as far as it can. */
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
    // A child saga that has not ended is like a handler that is running.
    const unfinished = [...this.#running, ...others.filter(({ realMs }) => realMs === NEVER)]
    const lagMs = Math.max(0, ...unfinished.map((each) => each.lagMs ?? 0))
    this.#wakeAtMs = next.realMs === NEVER ? NEVER : Math.max(next.realMs, next.atMs + lagMs)
    const dueAtMs = Math.max(this.#wakeAtMs, branches.untilMs(next.realMs))
    if (dueAtMs > nowMs) {
      this.#isHeld = this.#wakeAtMs <= nowMs
      this.#timer = this.#runtime.timer(dueAtMs - nowMs, () => this.advance())
      return
    }
    // The watch on the inbox may not have reported a message yet that was sent before this deadline.
    const isDeadline = next.position === Number.POSITIVE_INFINITY && next.realMs > this.#inboxReadAtMs
    if (isDeadline && events.some(({ waiter }) => waiter.kind === 'message')) {
      this.#inboxReadAtMs = nowMs
      return this.whileWriting(readInbox)
    }
    this.#clockMs = Math.max(this.#clockMs, next.atMs)
    // Lag is carried over to the next step only while another branch has an overdue event. Otherwise ordinary wake-up
    // delays would accumulate as lag, and postpone deadlines.
    if (!others.some(({ realMs }) => realMs <= nowMs)) this.#lag = 0
    else this.#lag = next.waiter.kind === 'ended' ? (next.lagMs ?? 0) : 'catching-up'
    this.#resume(next.waiter)
    this.advance()
  }

  /** A losing branch still gets stored outcomes, as it does on replay. */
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

/** Converts a timer's wall-clock time to its event time by subtracting the lag. */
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
