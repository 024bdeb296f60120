import type { Timer } from '../../../runtime/runtime.ts'
import type { BlockRuntime } from '../../core/block-context.ts'
import { NEVER, type StepRecord } from '../storage/saga-rows.ts'
import { withRank } from '../storage/step-transitions.ts'
import {
  Agenda,
  type Event,
  endEventTime,
  LOOP_DELAY_MS_MAX,
  TIMER_POSITION,
  timerEventTime,
  type Waiter,
} from './agenda.ts'
import type { BranchActivity } from './branch-activity.ts'
import { hasLost, isRacing } from './call-frame.ts'
import type { InFlight, Waiting } from './in-flight.ts'
import { nextIteration } from './next-iteration.ts'
import { type Ranks, rankOf } from './ranks.ts'

type Call = Waiter['call']

const TIMER_BATCH_MS = 100

/** The position of an event that the function has yet to see. */
interface Place {
  readonly rank: number
  /** Breaks ties in the journals of earlier releases. */
  readonly order: number
  /** Absent while the outcome is being prepared. */
  readonly record?: Partial<StepRecord>
  readonly isReplayed?: boolean
  /** Whether the event is the end of a handler that has run in this execution. */
  readonly isHandler?: boolean
  /** Lets the call return. Set once its outcome is stored and decoded. */
  deliver?: () => void
}

export interface TimelineDependencies {
  readonly runtime: BlockRuntime
  readonly inFlight: InFlight
  readonly ranks: Ranks
  /** When the function, or the handler that has this timeline, began. */
  readonly originMs: number
  /** Whether the previous worker died, or closed during a step. */
  readonly wasCutOff: boolean
  readonly branches: Pick<BranchActivity, 'untilMs'>
  readonly readInbox: () => Promise<void>
  /** Whether new events are left to the next execution. */
  readonly isOver: () => boolean
  readonly onDelivered: () => void
  /** Called when an event that is due waits for a late step, while the function is in a loop. */
  readonly onLoopDelayed: (delayMs: number) => void
}

/**
 * Gives a saga function its events one at a time: first those of the journal, by rank, and then new ones, by time. A new
 * event is stored with the next rank before the function sees it, so a replay sees the same order. See DESIGN.md.
 */
export class Timeline {
  readonly #dependencies: TimelineDependencies
  readonly #agenda: Agenda
  readonly #places = new Map<Call, Place>()
  #pendingCalls = 0
  /** Whether the function has never had two calls pending. Its events then need no pause between them. */
  #isSequential = true
  #deliveredRank = 0
  #hasNewEvents = false
  #writes = 0
  #isScheduled = false
  #isHeld = false
  #timer: Timer | undefined
  #wakeAtMs = NEVER
  #inboxReadAtMs = 0

  constructor(dependencies: TimelineDependencies) {
    this.#dependencies = dependencies
    this.#agenda = new Agenda(dependencies.originMs)
  }

  /** Whether the function is about to see an event. */
  get isBusy(): boolean {
    return this.#places.size > 0 || this.#isHeld
  }

  get hasPendingCalls(): boolean {
    return this.#pendingCalls > 0
  }

  /** Whether the function has yet to see an event of the journal. */
  get isReplaying(): boolean {
    return [...this.#places.values()].some(({ isReplayed }) => isReplayed)
  }

  get clockMs(): number {
    return this.#agenda.clockMs
  }

  get waits(): readonly Waiting[] {
    const untilMs = this.#wakeAtMs
    const waiters = [...this.#agenda.waiters.keys()].filter((waiter) => !isObsolete(waiter))
    return waiters.map(({ call, kind }) => ({ name: call.name, untilMs, isRetry: kind === 'retry' }))
  }

  lagMs(call: Call): number {
    // A step that was cut off has had its time. Only a race, where the order decides the winner, gives it that time again.
    const isRepeated = this.#dependencies.wasCutOff && !this.#hasNewEvents
    if (isRepeated && !isRacing(call.frame.branch)) return 0
    return this.#agenda.lagMs(call, this.#nowMs())
  }

  get isInLoop(): boolean {
    return this.#agenda.loops > 0
  }

  /** Records that the function is in a `steps.messages` loop, until the result is disposed. */
  enterLoop(): Disposable {
    this.#agenda.loops++
    return { [Symbol.dispose]: () => void this.#agenda.loops-- }
  }

  /** Runs a call of the function, and holds back its outcome until it is the next event. */
  order<Result>(call: Call, run: () => Promise<Result>): Promise<Result> {
    if (++this.#pendingCalls > 1) this.#isSequential = false
    return run().finally(() => this.#turn(call))
  }

  /** Gives a recorded step its stored place. A step that has ended without a rank comes after all that have one. */
  replay(call: Call, record: StepRecord, { isRanked = true } = {}): void {
    const own = rankOf(record)
    const rank = isRanked ? own : Math.max(own, this.#dependencies.ranks.last)
    this.#places.set(call, { rank, order: isRanked ? record.order : own, record, isReplayed: true })
  }

  /** Whether the journal shows that this sleep has returned, although its end is not stored. */
  hasPassed(sleep: StepRecord): boolean {
    return this.#dependencies.ranks.hasPassed(sleep, this.#deliveredRank)
  }

  /**
   * Resolves when the waiter's event is the earliest. Except for a `retry` and a `shared` step, the call then holds the
   * next place, until it returns or calls `withdraw`. It never resolves if the run ends or the branch loses first.
   */
  wait(waiter: Waiter): Promise<void> {
    this.withdraw(waiter.call)
    return new Promise((resolve) => {
      this.#agenda.waiters.set(waiter, resolve)
      this.advance()
    })
  }

  /** Whether the end of a handler is the next event. Otherwise it is stored without a rank, and waits. */
  isNext(call: Call, record: StepRecord): boolean {
    const nowMs = this.#nowMs()
    const end = endEventTime(record, nowMs)
    this.#dropLosers()
    return this.#agenda.isFirst(end, nowMs) && this.#heldUntilMs(call, end.realMs) <= nowMs
  }

  /** Gives an outcome the place that its call holds, or else the next one, and returns the record to store. */
  ranked<Entry extends Partial<StepRecord>>(call: Call, record: Entry, { isHandler = false } = {}): Entry {
    if (record.end === undefined) return record
    const { ranks } = this.#dependencies
    const held = this.#places.get(call)?.rank
    const rank =
      held !== undefined && (held < ranks.last || held >= rankOf(record)) ? held : ranks.next(rankOf(record))
    this.#places.set(call, { rank, order: 0, record, isHandler })
    const isConcurrent = this.#pendingCalls > 1
    return withRank(record, { rank: rank === rankOf(record) ? undefined : rank, isConcurrent })
  }

  /** Gives up the place of a call that has no outcome after all. */
  withdraw(call: Call): void {
    if (this.#places.delete(call)) this.advance()
  }

  /** No new event is chosen during `write`, because its step may have an earlier one. */
  async whileWriting<Value>(write: () => Promise<Value>): Promise<Value> {
    this.#writes++
    try {
      return await write()
    } finally {
      this.#writes--
      this.advance()
    }
  }

  /** Runs a handler that has started `lagMs` late. Other events wait for that long, in case its end precedes them. */
  async whileRunning<Value>(lagMs: number, run: () => Promise<Value>): Promise<Value> {
    if (lagMs === 0) return run()
    const running = timerEventTime({ untilMs: NEVER, lagMs, beganAt: this.#nowMs() })
    this.#agenda.running.add(running)
    try {
      return await run()
    } finally {
      this.#agenda.running.delete(running)
      this.advance()
    }
  }

  /** Delivers the next event, once the function has run as far as it can. */
  advance(): void {
    const { inFlight, runtime, isOver } = this.#dependencies
    const hasWork =
      this.#places.size > 0
        ? !this.#isSequential || this.#firstPlace().deliver
        : this.#agenda.waiters.size > 0 && !isOver()
    if (this.#isScheduled || !hasWork) return
    this.#isScheduled = true
    void inFlight.track(async () => {
      await nextIteration(runtime)
      this.#isScheduled = false
      this.#timer?.cancel()
      this.#isHeld = false
      if (this.#places.size > 0) this.#deliverFirst()
      else if (this.#writes === 0 && !isOver()) await this.#admitNext()
    })
  }

  close(): void {
    this.#timer?.cancel()
  }

  #turn(call: Call): Promise<void> | undefined {
    const place = this.#places.get(call)
    if (place === undefined || (this.#isSequential && this.#dependencies.ranks.isNext(place.rank)))
      return void this.#deliver(call)
    return new Promise((resolve) => {
      place.deliver = resolve
      call.isReady = true
      this.advance()
    })
  }

  #firstPlace(): Place & { readonly call: Call } {
    let first: [Call, Place] | undefined
    for (const each of this.#places)
      if (first === undefined || (each[1].rank - first[1].rank || each[1].order - first[1].order) < 0)
        first = each
    return { ...first![1], call: first![0] }
  }

  /** A recorded step that the function has not called holds nothing back, because new code may have removed it. */
  #deliverFirst(): void {
    const { call, rank, deliver } = this.#firstPlace()
    if (deliver === undefined) return
    if (!this.#dependencies.ranks.isNext(rank) && this.#holds(call, 0)) return
    deliver()
    this.#deliver(call)
  }

  #deliver(call: Call): void {
    const { rank = this.#deliveredRank, record, isHandler, isReplayed } = this.#places.get(call) ?? {}
    this.#hasNewEvents ||= record !== undefined && !isReplayed
    this.#pendingCalls--
    this.#deliveredRank = rank
    if (record !== undefined) this.#agenda.reached(call, endEventTime(record, this.#nowMs()), isHandler)
    this.withdraw(call)
    this.#dependencies.onDelivered()
  }

  async #admitNext(): Promise<void> {
    this.#dropLosers()
    const nowMs = this.#nowMs()
    const { event, dueAtMs } = this.#agenda.next(nowMs)
    this.#wakeAtMs = dueAtMs
    if (event === undefined) return this.#waitForEvent(dueAtMs, nowMs)
    if (this.#holds(event.waiter.call, event.realMs)) return
    if (this.#mayHideMessage(event)) {
      this.#inboxReadAtMs = nowMs
      return this.whileWriting(this.#dependencies.readInbox)
    }
    this.#admit(event)
    for (
      let next = this.#agenda.next(nowMs).event;
      next && sharesCommit(event, next);
      next = this.#agenda.next(nowMs).event
    )
      this.#admit(next)
    this.advance()
  }

  /** Waits until the next event may be delivered, and reports a loop that waits long for a late step. */
  #waitForEvent(dueAtMs: number, nowMs: number): void {
    if (this.isInLoop && this.#agenda.hasDueEvent(nowMs)) {
      // Most handlers end long before their time is up, so they are reported only once they have run for a minute.
      const { running } = this.#agenda
      const reportAtMs = Math.min(nowMs, ...[...running].map(({ beganAt }) => beganAt!)) + LOOP_DELAY_MS_MAX
      if (running.size > 0 && nowMs < reportAtMs) return this.#wakeAt(Math.min(dueAtMs, reportAtMs))
      if (dueAtMs > reportAtMs) this.#dependencies.onLoopDelayed(dueAtMs - nowMs)
    }
    this.#wakeAt(dueAtMs)
  }

  #admit(event: Event): void {
    const { waiter } = event
    const { call, kind } = waiter
    if (kind === 'retry' || kind === 'shared') this.#agenda.reached(call, event)
    else this.#places.set(call, { rank: this.#dependencies.ranks.next(), order: 0 })
    this.#agenda.waiters.get(waiter)!()
    this.#agenda.waiters.delete(waiter)
  }

  /** Whether a timer must wait for a read of the inbox, because the watch may not have reported an earlier message yet. */
  #mayHideMessage({ waiter, position, realMs }: Event): boolean {
    if (position !== TIMER_POSITION || realMs <= this.#inboxReadAtMs) return false
    return [...this.#agenda.waiters.keys()].some((other) => other !== waiter && other.kind === 'message')
  }

  /** Whether an event in a race has to wait for another branch, which runs code other than steps and may be about to win. */
  #holds(call: Call, eventMs: number): boolean {
    const untilMs = this.#heldUntilMs(call, eventMs)
    this.#isHeld = untilMs > this.#nowMs()
    if (this.#isHeld) this.#wakeAt(untilMs)
    return this.#isHeld
  }

  #heldUntilMs({ frame }: Call, eventMs: number): number {
    return isRacing(frame.branch) ? this.#dependencies.branches.untilMs(eventMs) : 0
  }

  #wakeAt(timeMs: number): void {
    if (timeMs < NEVER)
      this.#timer = this.#dependencies.runtime.timer(timeMs - this.#nowMs(), () => this.advance())
  }

  #dropLosers(): void {
    for (const waiter of this.#agenda.waiters.keys())
      if (isObsolete(waiter)) this.#agenda.waiters.delete(waiter)
  }

  #nowMs(): number {
    return this.#dependencies.runtime.clock.wallMs()
  }
}

/** A branch that has lost its race sees no new event, except the end of a handler that it had started. */
const isObsolete = ({ call, kind }: Waiter): boolean => kind !== 'ended' && hasLost(call.frame.branch)

/**
 * Whether two consecutive events get their ranks together, so that their commits can be batched: the ends of handlers, as when
 * no other event is due, and timers of about the same time, unless one of them may decide a race.
 */
function sharesCommit(first: Event, next: Event): boolean {
  const isFreeTimer = ({ waiter: { kind, call } }: Event): boolean =>
    kind === 'timer' && !isRacing(call.frame.branch)
  if (first.waiter.kind === 'ended') return next.waiter.kind === 'ended'
  return isFreeTimer(first) && isFreeTimer(next) && next.atMs - first.atMs <= TIMER_BATCH_MS
}
