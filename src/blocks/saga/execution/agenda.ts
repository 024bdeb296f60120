import { NEVER, type StepRecord } from '../storage/saga-rows.ts'
import { isRacing, type PendingCall } from './call-frame.ts'

/** When something happened or will happen: a step's end, a message or a timer. */
export interface EventTime {
  /** The wall-clock time of the event. */
  readonly realMs: number
  /** How late the event's step began, because the run was catching up. The event counts as that much earlier. */
  readonly lagMs?: number | undefined
  /** Orders the events of one millisecond: the ends of steps first, then messages in order of arrival, then timers. */
  readonly position: number
}

/** A call that waits for its event. */
export interface Waiter {
  readonly call: Pick<PendingCall, 'frame' | 'name'>
  /**
   * `ended` is a handler whose stored outcome has yet to get its rank, `retry` the next attempt of a step, and `shared` the
   * end of a step from outside a race, which a branch returns.
   */
  readonly kind: 'ended' | 'message' | 'retry' | 'shared' | 'timer'
  /** It is called each time that the next event is chosen, because a new message changes the time. */
  readonly eventTime: () => EventTime
}

export interface Event extends EventTime {
  readonly waiter: Waiter
  /** When it would have happened if the run had never been behind. */
  readonly atMs: number
}

export const timerEventTime = (realMs: number, lagMs: number | undefined): EventTime => ({
  realMs,
  lagMs,
  position: Number.POSITIVE_INFINITY,
})

/** The time of a step's end. It is capped, because the clock of the worker that stored it may have been ahead. */
export const endEventTime = (
  { occurredAt, endedAt, untilMs, beganAt = 0, lagMs }: Partial<StepRecord>,
  nowMs: number,
): EventTime => ({
  realMs: Math.min(occurredAt ?? endedAt ?? untilMs ?? beganAt, nowMs),
  lagMs,
  position: Number.MIN_SAFE_INTEGER,
})

export const timeOf = ({ realMs, lagMs = 0 }: EventTime): number =>
  realMs === NEVER ? NEVER : realMs - lagMs

/**
 * The events that the calls of a run wait for, by time. After downtime many are overdue, and the run goes through them as
 * if it had been running: a step that begins late gets the time that it would have had before the next event.
 */
export class Agenda {
  readonly waiters = new Map<Waiter, () => void>()
  /** The lags of the handlers that are running. */
  readonly running = new Set<{ readonly lagMs: number }>()
  /** The time of the latest event that the function has seen. */
  clockMs = 0
  /** The lag of that event's handler. It passes on unchanged, so that the time of commits is not credited too. */
  #handlerLagMs: number | undefined
  #isInRace = false

  /** Records that the function sees an event. */
  reached({ frame }: Waiter['call'], time: EventTime, handlerLagMs?: number): void {
    this.clockMs = Math.max(this.clockMs, timeOf(time))
    this.#handlerLagMs = handlerLagMs
    this.#isInRace = isRacing(frame.branch)
  }

  /** How far the run is behind for a call that begins now: 0 unless an event is overdue. A race begins on time. */
  lagMs({ frame }: Waiter['call'], nowMs: number): number {
    if (this.clockMs === 0 || (isRacing(frame.branch) && !this.#isInRace)) return 0
    for (const { eventTime } of this.waiters.keys())
      if (eventTime().realMs <= nowMs)
        return this.#handlerLagMs ?? Math.max(0, Math.floor(nowMs - this.clockMs))
    return 0
  }

  /** Returns the earliest event, and when it can be delivered or another one may take its place. */
  next(nowMs: number): { readonly event: Event | undefined; readonly dueAtMs: number } {
    let event: Event | undefined
    let otherAtMs = NEVER
    let lagMs = this.#runningLagMs()
    for (const waiter of this.waiters.keys()) {
      const time = waiter.eventTime()
      const each = { ...time, waiter, atMs: timeOf(time) }
      // Only in a race, where the order decides the winner, do events wait for a late timer or child that may precede them.
      if (time.realMs > nowMs && !isRacing(waiter.call.frame.branch))
        otherAtMs = Math.min(otherAtMs, time.realMs)
      else if (time.realMs === NEVER) lagMs = Math.max(lagMs, time.lagMs ?? 0)
      else if (event === undefined || (each.atMs - event.atMs || each.position - event.position) < 0)
        event = each
    }
    const dueAtMs = event === undefined ? NEVER : Math.max(event.realMs, event.atMs + lagMs)
    return dueAtMs <= nowMs ? { event, dueAtMs } : { event: undefined, dueAtMs: Math.min(dueAtMs, otherAtMs) }
  }

  /** Whether no other event precedes the end of a handler, or still may. */
  isFirst(end: EventTime, nowMs: number): boolean {
    const { lagMs = 0 } = end
    for (const { eventTime, call } of this.waiters.keys()) {
      const time = eventTime()
      if (time.realMs > nowMs && !isRacing(call.frame.branch)) continue
      if (time.realMs === NEVER ? (time.lagMs ?? 0) > lagMs : timeOf(time) < timeOf(end)) return false
    }
    return this.#runningLagMs() <= lagMs
  }

  #runningLagMs(): number {
    let lagMs = 0
    for (const each of this.running) lagMs = Math.max(lagMs, each.lagMs)
    return lagMs
  }
}
