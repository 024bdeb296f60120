import { NEVER, type StepRecord } from '../storage/saga-rows.ts'
import { isRacing, type PendingCall } from './call-frame.ts'

const END_POSITION = Number.MIN_SAFE_INTEGER
export const TIMER_POSITION = Number.POSITIVE_INFINITY
/** How long a loop's question waits for a step that began late, and its other messages for a child, a fan-out or a retry. */
export const LOOP_DELAY_MS_MAX = 60_000

/** When something happened or will happen: a step's end, a message or a timer. */
export interface EventTime {
  /** The wall-clock time of the event. */
  readonly realMs: number
  /** How late the event's step began, because the run was catching up. The event counts as that much earlier. */
  readonly lagMs?: number | undefined
  /** When that step began. Events after that time never wait for it. */
  readonly beganAt?: number | undefined
  /** For a retry: when the first attempt began. */
  readonly failingSinceMs?: number | undefined
  /** Whether the event is a message from `run.ask`, whose caller waits for the reply. */
  readonly isQuestion?: boolean
  /** Orders the events of one millisecond: the ends of steps first, then messages in order of arrival, then timers. */
  readonly position: number
}

/** A call that waits for its event. */
export interface Waiter {
  readonly call: Pick<PendingCall, 'frame' | 'isReady' | 'isTurn' | 'name'>
  /**
   * `ended` is a handler whose stored outcome has yet to get its rank, `retry` the next attempt of a step, and `shared` the
   * end of a step from outside a race, which a branch returns.
   */
  readonly kind: 'ended' | 'message' | 'retry' | 'shared' | 'timer'
  /** It is called each time that the next event is chosen, because a new message changes the time. */
  readonly eventTime: () => EventTime
  /** The `order` of its step. Of two calls that wait for the same message or time, the one that began first gets it. */
  readonly order?: number | undefined
}

export interface Event extends EventTime {
  readonly waiter: Waiter
  /** When it would have happened if the run had never been behind. */
  readonly atMs: number
}

/** The end of a step that began late, and has not ended yet. */
interface LateStep extends EventTime {
  /** When a loop stops waiting for it. Absent for a running handler, because its timeout ends it. */
  readonly loopLimitMs?: number
}

/** The parts of a step's record that say when its wait ends. */
export type Deadline = Partial<Pick<StepRecord, 'beganAt' | 'lagMs' | 'order' | 'untilMs'>> &
  Pick<EventTime, 'failingSinceMs'>

export const timerEventTime = ({ untilMs, lagMs, beganAt, failingSinceMs }: Deadline): EventTime => ({
  realMs: untilMs!,
  lagMs,
  beganAt,
  failingSinceMs,
  position: TIMER_POSITION,
})

/** The time of a step's end. It is capped, because the clock of the worker that stored it may have been ahead. */
export const endEventTime = (
  { occurredAt, endedAt, untilMs, beganAt = 0, lagMs }: Partial<StepRecord>,
  nowMs: number,
): EventTime => ({
  realMs: Math.min(occurredAt ?? endedAt ?? untilMs ?? beganAt, nowMs),
  lagMs,
  position: END_POSITION,
})

const timeOf = ({ realMs, lagMs = 0 }: EventTime): number => (realMs === NEVER ? NEVER : realMs - lagMs)

/** A loop does not wait for a late timer at all, because a periodic one would delay every reply. */
function loopLimitOf({ kind }: Waiter, { realMs, beganAt = NEVER, failingSinceMs }: EventTime): number {
  const isTimer = realMs < NEVER && kind !== 'retry'
  return isTimer ? 0 : (failingSinceMs ?? beganAt) + LOOP_DELAY_MS_MAX
}

function precedes(left: Event, right: Event): boolean {
  const orderOf = ({ waiter }: Event): number => waiter.order ?? 0
  return (left.atMs - right.atMs || left.position - right.position || orderOf(left) - orderOf(right)) < 0
}

/**
 * The events that the calls of a run wait for, by time. After downtime many are overdue, and the run goes through them as
 * if it had been running: a step that begins late gets the time that it would have had before the next event.
 */
export class Agenda {
  readonly waiters = new Map<Waiter, () => void>()
  /** The handlers that are running, and began late. */
  readonly running = new Set<EventTime>()
  /** The time of the latest event that the function has seen. */
  clockMs = 0
  /**
   * How many `steps.messages` loops the function is in. While there is one, only timers give a late wait all its time.
   * Such a wait may never end, so every reply could otherwise be delayed for as long as the downtime has lasted.
   */
  loops = 0
  #originMs: number
  /** The lag of that event's handler. It passes on unchanged, so that the time of commits is not credited too. */
  #handlerLagMs: number | undefined
  #isInRace = false

  /** `originMs` is when the function began. A timer that was due before that does not put the run behind. */
  constructor(originMs: number) {
    this.#originMs = originMs
  }

  /** Records that the function sees an event. */
  reached({ frame, isTurn }: Waiter['call'], time: EventTime, isHandler = false): void {
    // A loop that begins after its deadline, as after downtime, goes back to the time of the messages that preceded it.
    if (isTurn && this.#hasPassedDeadline()) this.clockMs = this.#originMs = 0
    this.clockMs = Math.max(this.clockMs, this.#originMs, timeOf(time))
    this.#handlerLagMs = isHandler ? (time.lagMs ?? 0) : undefined
    this.#isInRace = isRacing(frame.branch)
  }

  #hasPassedDeadline(): boolean {
    const clockMs = Math.max(this.clockMs, this.#originMs)
    return [...this.waiters.keys()].some(
      ({ kind, eventTime }) => kind === 'timer' && eventTime().realMs < clockMs,
    )
  }

  hasDueEvent(nowMs: number): boolean {
    for (const { eventTime } of this.waiters.keys()) if (eventTime().realMs <= nowMs) return true
    return false
  }

  /** How far the run is behind for a call that begins now: 0 unless an event is overdue. A race begins on time. */
  lagMs({ frame }: Waiter['call'], nowMs: number): number {
    if (this.clockMs === 0 || (isRacing(frame.branch) && !this.#isInRace)) return 0
    if (!this.hasDueEvent(nowMs)) return 0
    return this.#handlerLagMs ?? Math.max(0, Math.floor(nowMs - this.clockMs))
  }

  /** Returns the earliest event, and when it can be delivered or another one may take its place. */
  next(nowMs: number): { readonly event: Event | undefined; readonly dueAtMs: number } {
    const { first, late, laterAtMs } = this.#survey(nowMs)
    const dueAtMs = first === undefined ? NEVER : this.#heldUntilMs(first, late)
    return dueAtMs <= nowMs
      ? { event: first, dueAtMs }
      : { event: undefined, dueAtMs: Math.min(dueAtMs, laterAtMs) }
  }

  /** Whether no other event precedes the end of a handler, or still may. */
  isFirst(end: EventTime, nowMs: number): boolean {
    const { first, late } = this.#survey(nowMs)
    return (first === undefined || first.atMs >= timeOf(end)) && this.#heldUntilMs(end, late) <= nowMs
  }

  /** Finds the earliest event that has happened, the late steps that may still precede it, and the next time of another. */
  #survey(nowMs: number) {
    let first: Event | undefined
    let laterAtMs = NEVER
    const late: LateStep[] = [...this.running]
    for (const waiter of this.waiters.keys()) {
      const time = waiter.eventTime()
      if (time.realMs <= nowMs) {
        const each = { ...time, waiter, atMs: timeOf(time) }
        if (first === undefined || precedes(each, first)) first = each
        continue
      }
      laterAtMs = Math.min(laterAtMs, time.realMs)
      // Only in a race, where the order decides the winner, do events wait for a late timer or child.
      if (time.lagMs && isRacing(waiter.call.frame.branch))
        late.push({ ...time, loopLimitMs: loopLimitOf(waiter, time) })
    }
    return { first, late, laterAtMs }
  }

  /** The time until which an event waits for steps that began late, and whose ends may count as earlier than it. */
  #heldUntilMs(event: EventTime, late: readonly LateStep[]): number {
    const atMs = timeOf(event)
    const isPatient = this.loops === 0 || event.position === TIMER_POSITION
    let untilMs = event.realMs
    for (const { realMs, lagMs = 0, beganAt = NEVER, loopLimitMs } of late) {
      // A handler that ends in the millisecond in which the late step began was not overdue then.
      if (atMs > beganAt || (atMs === beganAt && event.position === END_POSITION)) continue
      if (realMs !== NEVER && realMs - lagMs >= atMs) continue
      const handlerLimitMs = event.isQuestion ? beganAt + LOOP_DELAY_MS_MAX : NEVER
      const latestMs = isPatient ? NEVER : (loopLimitMs ?? handlerLimitMs)
      untilMs = Math.max(untilMs, Math.min(realMs === NEVER ? atMs + lagMs : realMs, latestMs))
    }
    return untilMs
  }
}
