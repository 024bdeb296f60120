// Long because it follows one event through its attempts, and every outcome depends on the same counts and fencing state.

import { unreachable } from '../../../foundation/assert.ts'
import { errorDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { counted } from '../../../foundation/text/counted.ts'
import { withKeyBytes } from '../../../ports/event-log/event-key.ts'
import { forwardableHeaders } from '../../../ports/event-log/headers.ts'
import { after, positionToText } from '../../../ports/event-log/position.ts'
import { dependingOn, type HandlerWrites } from '../../../ports/key-value/handler-writes.ts'
import type { Comparison, Operation, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { stagingOf } from '../../../ports/key-value/sql-transaction.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { inSpanOf } from '../../../tracing/in-span.ts'
import { messageSpan } from '../../../tracing/message-span.ts'
import { callAround } from '../../core/around.ts'
import { awaitDecoding, type Interruptible } from '../../core/await-decoding.ts'
import { claimOf } from '../../core/claim/claim.ts'
import { hasCode } from '../../core/classify-error.ts'
import { readDeadLetterData } from '../../core/dead-letter.ts'
import { errorText } from '../../core/error-text.ts'
import type { FailureAction, FailurePolicy } from '../../core/failure-policy.ts'
import type { HandlerHealth } from '../../core/handler-health.ts'
import { DEFAULT_GRACE_MS, type Ending, endingOf, HandlerRun, type Outcome } from '../../core/handler-run.ts'
import type { Event } from '../event.ts'
import type { TopicContext } from '../topic-context.ts'
import { awaitSuspectTurn, hasCrashedTooOften } from './crash-guard.ts'
import { EventAttempts } from './event-attempts.ts'
import { detached } from './event-buffer.ts'
import type { GroupHealth } from './group-health.ts'
import {
  type KeptFailure,
  type KeptOutcomes,
  markDone,
  type NewDeadLetter,
  type Unrecorded,
} from './kept-outcomes.ts'
import type { Entry } from './lane-entry.ts'
import { isExpiredDelivery, NotDelivered } from './remote-outcomes.ts'
import { type MissingEvent, rereadEvent } from './reread-event.ts'
import type { Lane, Slot } from './slot.ts'
import {
  actionOf,
  deleteIfUnchanged,
  type FailedEvent,
  type LatestFailure,
  putFailedEvent,
} from './storage/failed-events.ts'
import type { GroupRows } from './storage/group-rows.ts'
import { encodeDeadLetter } from './storage/stored-dead-letter.ts'

/** How often a member tries again to decode an event that only another release can read. */
const UNREADABLE_RETRY_MS = 60_000

/** The application's handler, and its retry options. */
export interface HandlerOptions<Data> {
  readonly decode: (bytes: Uint8Array) => Data | Promise<Data>
  /** Whether Dure itself cannot parse this data, before any code of the application has seen it. */
  readonly isMalformed: (bytes: Uint8Array) => boolean
  readonly handler: (event: Event<Data>) => unknown
  readonly ifExpired: 'stop' | 'continue'
  readonly timeoutMs: number | undefined
  readonly graceMs: number | undefined
  readonly policy: FailurePolicy<Event<Data>>
}

export interface DeliveryOptions<Data> extends HandlerOptions<Data> {
  readonly rows: GroupRows
  readonly health: GroupHealth
  readonly kept: KeptOutcomes
  /** Called if the event was removed from the log while it waited for a retry. */
  readonly compacted: (error: unknown) => void
  /** The member's running handlers and decoders, which a shutdown interrupts. */
  readonly runs: Set<Interruptible>
  /** Whether the member has stopped starting attempts. */
  readonly hasStopped: () => boolean
  readonly renewOwner: (slot: Slot) => Promise<void>
  /** Called when the default timeout has aborted the handler of this key. */
  readonly freeSlot: (lane: Lane) => void
}

/** One call of the handler. */
interface Attempt {
  readonly run: HandlerRun
  /**
   * The attempt's fencing token: the version that the slot's owner row had when the attempt started. That row records
   * which member owns the event's slot (virtual partition).
   */
  readonly owner: Comparison
  /** The number of commits that this attempt's handler has started, and whose outcome is still unknown. */
  openCommits: number
}

/** Delivers one event to the group's handler, one attempt per call, until the event is done or dead-lettered. */
export class Delivery<Data> {
  /**
   * Set if the event has ended with neither a confirmation nor a dead letter. Those have their own done row, and if a failover
   * loses it, the event must be repeated.
   */
  unrecorded: Unrecorded | undefined
  readonly #context: TopicContext
  readonly #options: DeliveryOptions<Data>
  readonly #slot: Slot
  readonly #lane: Lane
  readonly #entry: Entry
  /**
   * The write that marks this event as done in the store. An ordinary event can be completed without this write, by
   * committing an offset past the event. A replayed dead letter cannot.
   */
  readonly #markDone: Operation
  /**
   * The commit condition that the event is not marked as done yet. It is needed because a `tx.confirm` whose response
   * was lost may commit while the event is being retried.
   */
  readonly #notDone: Comparison
  readonly #attempts: EventAttempts
  /** The failure of an attempt that outlasted the previous lease. It takes the place of the next attempt. */
  #keptFailure: KeptFailure | undefined
  /** The commits of the latest attempt. */
  #writes: HandlerWrites | undefined
  /** The result of a decoder that returned after its attempt had timed out. The next attempt uses it. */
  #lateDecoded: { readonly data: Data } | undefined
  #isFirstAttempt = true
  /** Whether the event's row lacks something that its next owner needs. */
  #isRowOutdated = false
  #isConfirmed = false
  #isDone = false
  /** How many commits the handler has started for this event, over all attempts, whose outcome is still unknown. */
  #openCommits = 0
  /** When the retry is due, while the scheduler does not know it: after a rebalance, or after a replay has gone first. */
  #notBeforeMs: number | undefined

  constructor(context: TopicContext, options: DeliveryOptions<Data>, lane: Lane, entry: Entry) {
    const { slot } = lane
    this.#context = context
    this.#options = options
    this.#slot = slot
    this.#lane = lane
    this.#entry = entry
    this.#markDone = markDone(options.rows, slot.owned.slot, entry)
    this.#notDone = entry.replay ?? { key: this.#markDone.key, version: absent }
    this.unrecorded = options.kept.take(slot.owned.slot, entry)
    this.#keptFailure = options.kept.takeFailure(slot.owned.slot, entry)
    const before = this.#keptFailure?.before ?? slot.failures.get(entry.event)
    this.#attempts = new EventAttempts(slot.owned.slot, entry, before)
    // This member may be of the release that can read the event.
    if (this.#attempts.failure?.wait !== 'unreadable') this.#notBeforeMs = this.#attempts.retryAtMs
  }

  /**
   * Makes one attempt to handle the event. Resolves to the delay until the next attempt, or undefined if the event is
   * done or this member no longer owns its slot (virtual partition).
   */
  async attempt(): Promise<number | undefined> {
    const { failures } = this.#slot
    const { event } = this.#entry
    const request = failures.requestOf(event)
    // The retry stays due even if this attempt reaches no remote consumer.
    this.#isRowOutdated ||= request !== undefined
    const delayMs = await this.#attemptOnce(request)
    if (this.#isDone && failures.get(event) !== undefined) await this.#deleteRow()
    else if (this.#isRowOutdated && !this.#isDone) await this.#writeRow(this.#attempts.row)
    if (request !== undefined && !this.#slot.signal.aborted) {
      await this.#retryOrLoseSlot('delete a request', () => deleteIfUnchanged(this.#context.store, request))
      failures.endRequest(event, request)
    }
    // A request may have arrived during the attempt.
    return delayMs !== undefined && failures.requestOf(event) !== undefined ? 0 : delayMs
  }

  async #writeRow(row: FailedEvent): Promise<void> {
    this.#isRowOutdated = false
    this.#slot.failures.set(row)
    await this.#write([putFailedEvent(this.#options.rows, row)])
  }

  async #deleteRow(): Promise<void> {
    const { event } = this.#entry
    const key = this.#options.rows.failed(event)
    await this.#retryOrLoseSlot('delete attempt counts', () => this.#context.store.delete(key))
    this.#slot.failures.delete(event)
  }

  async #attemptOnce(request: StoredRow | undefined): Promise<number | undefined> {
    const slot = this.#slot
    // A replay may come from a scan of the group's rows that started before it was handled.
    const mayBeDone =
      this.#isFirstAttempt && (this.#isReplayed || slot.doneRows.mayBeInherited(this.#entry.event))
    const isInherited = this.#isFirstAttempt
    this.#isFirstAttempt = false
    if (mayBeDone && (await this.#wasDoneBefore())) return this.#done(false)
    if (this.unrecorded !== undefined) return this.#finish()
    const notBeforeMs = this.#notBeforeMs
    this.#notBeforeMs = undefined
    if (notBeforeMs !== undefined && request === undefined) {
      const delayMs = Math.max(0, notBeforeMs - this.#context.runtime.clock.wallMs())
      if (isInherited) this.#reportInherited(delayMs)
      // Even a retry that is due goes back to the scheduler, so that it does not take the turn of a first attempt.
      return delayMs
    }
    const missing = this.#entry.isUnloaded ? await this.#reload() : undefined
    if (slot.signal.aborted) return undefined
    if (missing !== undefined) return this.#missing(missing)
    if (request !== undefined && actionOf(request) === 'dead-letter') return this.#deadLetterOnRequest()
    this.#attempts.start(this.#options.policy, this.#context.runtime.clock.wallMs())
    let data: Data
    try {
      data = await this.#decode()
    } catch (error) {
      return this.#unreadable(error)
    }
    // The handlers of remote consumers run in other processes, whose crashes expire their deliveries.
    const isGuarded = this.#context.remote === undefined && slot.crashGuard.covers(this.#entry.event)
    return isGuarded ? this.#handleGuarded(data) : this.#handle(data)
  }

  #decode(): Data | Promise<Data> {
    const late = this.#lateDecoded
    this.#lateDecoded = undefined
    if (late !== undefined) return late.data
    const { decode, timeoutMs, policy, runs: running } = this.#options
    const decoding = decode(this.#entry.event.data)
    if (!(decoding instanceof Promise)) return decoding
    // No retry can use a late result of the last attempt, so a short `graceMs` must not dead-letter a slow decoder's event.
    const isLast = policy.isLast(this.#attempts.counts, this.#attempts.startedAtMs)
    const graceMs = Math.max(this.#options.graceMs ?? DEFAULT_GRACE_MS, isLast ? DEFAULT_GRACE_MS : 0)
    return awaitDecoding(this.#context.runtime, decoding, { timeoutMs, graceMs, running }).catch((error) => {
      // The attempt has failed already, so a later error adds nothing.
      decoding.then(
        (data) => (this.#lateDecoded = { data }),
        () => {},
      )
      throw error
    })
  }

  /** Records the attempt while it runs, and dead-letters an event whose attempts keep ending with their process. */
  async #handleGuarded(data: Data): Promise<number | undefined> {
    const { policy } = this.#options
    const attempts = this.#attempts
    const crashes = attempts.unended
    // The crash that started the recording was probably this event's too.
    const crashedRuns = crashes > 0 ? crashes + 1 : 0
    if (hasCrashedTooOften(crashes, policy)) {
      attempts.runs += crashedRuns
      attempts.counts = { counted: Math.max(1, crashes - policy.freeCrashes) }
      const message = `the process crashed or lost its lease during ${crashes} consecutive attempts: fix the handler, and replay the event`
      return this.#deadLetter(new DureError('lease-lost', message))
    }
    const { handlerSignal } = this.#slot
    using _turn =
      crashes > 0
        ? await awaitSuspectTurn(this.#context.runtime, this.#options, crashes, handlerSignal)
        : undefined
    await this.#writeRow({ ...attempts.beforeLatest, unended: crashes + 1 })
    attempts.runs += crashedRuns
    attempts.unended = 0
    this.#isRowOutdated = true
    return await this.#handle(data)
  }

  async #handle(data: Data): Promise<number | undefined> {
    const slot = this.#slot
    if (slot.signal.aborted || slot.handlerSignal.aborted) return this.#repeatUncounted()
    const run = this.#createRun()
    this.#writes = run.writes
    const attempt: Attempt = { run, owner: slot.owned.owner, openCommits: 0 }
    const event = this.#createEvent(data, attempt)
    const kept = this.#keptFailure
    this.#keptFailure = undefined
    this.#attempts.runs = kept?.before.runs ?? this.#attempts.runs + 1
    try {
      const ending = await (kept
        ? endingOf(run.run(() => Promise.reject(kept.error)))
        : this.#runHandler(event, run))
      // A shutdown needs no fence: the member is about to give up its slots, which makes the handler's later commits fail.
      if (run.interruption?.code === 'timeout') await this.#fence(attempt)
      // Leaving the outcome of a commit unknown would force this member to fence off all commits in the slot (virtual
      // partition), including that of the next event. The confirmation may also be that of an earlier attempt.
      const isUnsure = this.#isConfirmed || ('result' in ending && this.#openCommits === 1)
      return await this.#store(await run.conclude(ending, () => this.#lookUp(), isUnsure), event, attempt)
    } finally {
      // A handler that has timed out keeps its key and counts toward `concurrency` while it may still have effects.
      if (run.isRunning) await run.stopped(this.#options.graceMs)
    }
  }

  #createRun(): HandlerRun {
    const { rows, health, freeSlot } = this.#options
    // A remote consumer has a lease instead of a timeout.
    const isRemote = this.#context.remote !== undefined
    const overdue = isRemote
      ? undefined
      : { health: health.handlers, work: () => this.#work, freeSlot: () => freeSlot(this.#lane) }
    return new HandlerRun(this.#context, {
      where: rows.where,
      lease: this.#slot.handlerSignal,
      isRemote,
      overdue,
      retried: {
        id: () => this.#work,
        sinceMs: this.#attempts.runs > 0 ? this.#entry.event.timeMs : undefined,
      },
    })
  }

  /** Names the event in messages. */
  get #work(): string {
    return `event ${this.#entry.event.id}`
  }

  async #lookUp(): Promise<true | undefined> {
    if (!this.#isConfirmed && (await this.#hasConfirmed())) {
      if (this.#openCommits === 1) this.#openCommits = 0
      this.#isConfirmed = true
    }
    return this.#isConfirmed || undefined
  }

  #store(
    outcome: Outcome<unknown>,
    event: Event<Data>,
    attempt: Attempt,
  ): Promise<number | undefined> | number | undefined {
    switch (outcome.kind) {
      case 'confirmed':
        if (outcome.handler.kind === 'failed') this.#reportAfterConfirm(outcome.handler.error)
        return this.#done(true)
      case 'finished':
        return this.#finish()
      case 'stopped-early':
        // The slot is lost, and its next owner delivers the event again.
        return void attempt.run.logStoppedEarly(`event ${event.id}`, { id: event.id, key: event.key })
      case 'failed':
        return this.#failed(outcome.error, event, attempt)
      case 'cancelled':
      case 'released':
        this.#isRowOutdated = true
        return this.#repeatUncounted()
      default:
        return unreachable(outcome)
    }
  }

  /** Keeps the time of the retry while a replayed dead letter goes first. */
  overtaken(): void {
    this.#notBeforeMs = this.#attempts.retryAtMs
  }

  /**
   * An error of the application's `decode` or schema is a handler's error. Only data that is not JSON is dead-lettered at once.
   * An event store has validated its events, so another release can read this one: it waits, and uses no attempt. The exception
   * is a replay that the event store's schema rejects (the `cause`), which may be a bad correction.
   */
  async #unreadable(error: unknown): Promise<number | undefined> {
    const { policy, health, isMalformed, hasStopped } = this.#options
    const { data } = this.#entry.event
    if (this.#slot.signal.aborted) return undefined
    if (hasCode(error, 'closed') && hasStopped()) return this.#repeatUncounted()
    if (isMalformed(data)) return this.#deadLetter(error)
    if (!(error instanceof DureError && error.code === 'unknown-event')) {
      const run = this.#createRun()
      const unvalidated = await readDeadLetterData<Data>(data, () => Promise.reject(error))
      const event = this.#createEvent(unvalidated, { run, owner: this.#slot.owned.owner, openCommits: 0 })
      // As after a handler, the attempt is over when `onError` is called.
      await run.run(async () => {})
      return this.#afterFailure(error, await policy.requestedAction(error, event))
    }
    if (this.#isReplayed && error.cause !== undefined) return this.#deadLetter(error)
    health.block(this.#entry, error)
    this.#attempts.refund()
    return this.#wait(error, UNREADABLE_RETRY_MS, 'unreadable')
  }

  get #isReplayed(): boolean {
    return this.#entry.replay !== undefined
  }

  async #runHandler(event: Event<Data>, run: HandlerRun): Promise<Ending<unknown>> {
    const { rows, runs, timeoutMs } = this.#options
    const { id, key, attempt } = event
    const call = { kind: 'event', name: rows.topic, id, key, attempt, group: rows.group } as const
    const span = () => messageSpan('process', rows.topic, call)
    const handler = { run: () => this.#options.handler(event), claims: [run] }
    // Another handler may have blocked the event loop for so long that this event is being handled elsewhere.
    const isWithdrawn = (isLate: boolean): boolean =>
      this.#slot.owned.hold.outlastsLease || (isLate && this.#options.hasStopped())
    runs.add(run)
    try {
      const result = await inSpanOf(this.#context, this.#entry.event.trace, span, () =>
        run.start(async () => callAround(this.#context, call, handler), timeoutMs, isWithdrawn),
      )
      return { result }
    } catch (error) {
      return { error }
    } finally {
      runs.delete(run)
    }
  }

  /**
   * Fences off the commits that a timed-out attempt has in flight or staged in an SQL transaction. (`#beforeCommit`
   * rejects new commits.)
   *
   * These commits are conditional on the version of the slot's owner row, so rewriting that row makes them fail. The
   * rewrite also forces the slot's other running attempts to be repeated, so it is done only if such commits exist.
   */
  async #fence({ owner, openCommits }: Attempt): Promise<void> {
    const slot = this.#slot
    if (openCommits > 0 && owner === slot.owned.owner) await this.#options.renewOwner(slot)
  }

  /** Excludes the current attempt from the attempt count. Returns 0, so that the next attempt starts without delay. */
  #repeatUncounted(): number {
    this.#attempts.refund()
    return 0
  }

  #createEvent(data: Data, attempt: Attempt): Event<Data> {
    const slot = this.#slot
    const { event, from } = this.#entry
    const { id, key, timeMs } = event
    const { hold, used } = slot.owned
    const rows = (): Comparison[] => [
      dependingOn(hold.outlastsLease ? used : attempt.owner, attempt.run.writes),
      this.#notDone,
    ]
    const claim = claimOf(this.#context.store, rows, attempt.run, {
      operations: [this.#markDone],
      ...attempt.run.confirmation(),
      confirmed: () => (this.#isConfirmed = true),
      beforeCommit: () => this.#beforeCommit(attempt),
    })
    const delivered = Object.assign(claim, {
      id,
      key,
      data,
      cursor: positionToText(after(from, event)),
      publishedAtMs: timeMs,
      ...forwardableHeaders(event),
      attempt: this.#attempts.number,
      isLastAttempt: this.#options.policy.isLast(this.#attempts.counts, this.#attempts.startedAtMs),
    })
    return withKeyBytes(delivered)
  }

  /**
   * Reads the event's payload from the log again, because it was dropped from memory after the last failure or did not
   * fit in a dead letter. Returns the reason if the log no longer has the event.
   */
  async #reload(): Promise<MissingEvent | undefined> {
    const entry = this.#entry
    const found = await this.#retryOrLoseSlot('read an event for its retry', () =>
      rereadEvent(this.#context, this.#options.rows, entry, this.#slot.signal),
    )
    if (found === undefined || 'error' in found) return found
    entry.event = detached(found)
    entry.isUnloaded = false
    return undefined
  }

  async #missing({ error, canSkip }: MissingEvent): Promise<undefined> {
    // A replayed event that is no longer in the log becomes a dead letter again, so that an operator can replay it with
    // other data or discard it.
    if (this.#isReplayed) return this.#deadLetter(error)
    if (canSkip || this.#options.ifExpired === 'continue') {
      this.#options.health.handlers.log(...this.#logEntry(error, 'and the event is skipped'))
      return this.#finish()
    }
    this.#options.compacted(error)
    this.#slot.lose()
    return undefined
  }

  /**
   * Runs before each commit that the handler makes for this event, and throws if the attempt was interrupted or the
   * event is already done. A commit condition in the store is not enough, because the row that marks an event as done
   * is deleted once the committed offset passes the event.
   */
  #beforeCommit(attempt: Attempt): (isCommitted: boolean) => void {
    const settled = attempt.run.beforeLeasedCommit()
    if (this.#isDone) {
      throw new DureError(
        'lease-lost',
        'nothing was written: the group is done with this event. Await the transaction before the handler returns',
      )
    }
    this.#openCommits++
    attempt.openCommits++
    return (isCommitted) => {
      settled(isCommitted)
      this.#openCommits--
      attempt.openCommits--
    }
  }

  /** Marks the event as done when the handler has not done so itself with `tx.confirm`. */
  async #finish(): Promise<undefined> {
    this.unrecorded ??= this.#unrecorded()
    if (!this.#isReplayed) return this.#done(false)
    return (await this.#write([this.#markDone])) ? this.#done(true) : undefined
  }

  #unrecorded(): Unrecorded {
    const writes = this.#writes
    if (!writes?.latest) return { writes }
    const { counts, startedAtMs, beforeLatest: before } = this.#attempts
    const isLast = this.#options.policy.isLast(counts, startedAtMs)
    return {
      writes,
      ifLost: isLast ? { before, deadLetter: (error) => this.#deadLetterOf(error) } : { before },
    }
  }

  /**
   * Records in memory that the event is done. `isWritten` is true if this member has written the row that marks it as
   * done in the store.
   */
  #done(isWritten: boolean): undefined {
    const slot = this.#slot
    const { event } = this.#entry
    this.#isDone = true
    if (this.#openCommits > 0) slot.markInDoubt(event)
    if (!this.#isReplayed && (isWritten || this.#openCommits > 0)) slot.doneRows.add(event)
  }

  async #failed(error: unknown, event: Event<Data>, attempt: Attempt): Promise<number | undefined> {
    const slot = this.#slot
    if (slot.owned.hold.outlastsLease && !attempt.run.isLost) {
      this.#attempts.refund()
      this.#options.kept.keepFailure(slot.owned.slot, this.#entry, { error, before: this.#attempts.row })
    }
    // This member no longer owns the event's slot (virtual partition). The next owner repeats the attempt, and reports
    // the error if it recurs.
    if (slot.signal.aborted) return undefined
    if (NotDelivered.is(error)) this.#attempts.runs--
    else this.#isRowOutdated = true
    const isLeaseLost = hasCode(error, 'lease-lost') || NotDelivered.mayBeAcked(error)
    const isTimedOut = attempt.run.interruption !== undefined
    if ((isLeaseLost || isTimedOut || this.#openCommits > 0) && (await this.#hasConfirmed())) {
      if (!isLeaseLost) this.#reportAfterConfirm(error)
      return this.#done(true)
    }
    if (slot.signal.aborted) return undefined
    // Whether the attempt may have failed because it was fenced off. Fencing normally causes a `lease-lost` error. In
    // an SQL transaction, the application's own COMMIT fails instead. Dure does not see the result of that COMMIT, so
    // any such commit (`#openCommits`) may have been fenced off.
    const mayBeFenced = !isTimedOut && (isLeaseLost || this.#openCommits > 0)
    // This member fenced off the attempt itself by rewriting the slot's owner row, and still owns the slot. That is not
    // the event's fault, so repeat the attempt without counting it.
    if (mayBeFenced && attempt.owner !== slot.owned.owner) return this.#repeatUncounted()
    // Unlike a snooze, these two do not start the time of the retries again.
    if (NotDelivered.is(error)) return this.#repeatUncounted() + error.delayMs
    const { policy } = this.#options
    if (isExpiredDelivery(error)) {
      const crashes = ++this.#attempts.crashes
      if (crashes >= policy.crashesMax) return this.#afterFailure(error, 'fail')
      if (crashes <= policy.freeCrashes) return this.#repeatUncounted()
    }
    return this.#afterFailure(error, await policy.requestedAction(error, event), attempt.run.isOverdue)
  }

  /** Counts a failed attempt. Resolves to the delay until the retry, or undefined if there is none. */
  async #afterFailure(
    error: unknown,
    requested: FailureAction,
    isOverdue = false,
  ): Promise<number | undefined> {
    const attempts = this.#attempts
    const { policy, health } = this.#options
    const decision = policy.decide(requested, attempts.counts, {
      startedAtMs: attempts.startedAtMs,
      isOverdue,
    })
    attempts.counts = decision.counts
    if (decision.action === 'retry' && decision.isSnoozed) {
      health.handlers.ended(this.#entry.event.id)
      return this.#wait(error, decision.delayMs, 'snoozed')
    }
    attempts.firstError ||= errorText(error)
    if (decision.action === 'fail') return this.#deadLetter(error)
    if (decision.action === 'skip') {
      health.handlers.log(...this.#logEntry(error, 'and onError skipped the event'))
      return this.#finish()
    }
    health.handlers.logRetry(...this.#logEntry(error, 'and will be retried'))
    this.#reportFailing(error, decision.delayMs)
    return this.#wait(error, decision.delayMs)
  }

  /** Records why the event waits for another attempt, and returns the delay. */
  #wait(error: unknown, delayMs: number, reason?: LatestFailure['wait']): number {
    this.#attempts.waits(errorText(error), this.#context.runtime.clock.wallMs() + delayMs, reason)
    this.#isRowOutdated = true
    return delayMs
  }

  #reportFailing(error: unknown, delayMs: number): void {
    const { id, key } = this.#entry.event
    const { failedAt } = this.#attempts.counts
    if (failedAt === undefined || this.#slot.signal.aborted) return
    this.#options.health.handlers.failed({
      id,
      work: this.#work,
      error,
      failedAt,
      delayMs,
      fields: { id, key },
    })
  }

  /** A restart does not end an outage. A member for remote consumers may last only seconds, and would report it each time. */
  #reportInherited(delayMs: number): void {
    const { failure } = this.#attempts
    if (failure !== undefined && this.#context.remote === undefined)
      this.#reportFailing(new Error(failure.error), delayMs)
  }

  #logEntry(err: unknown, outcome: string): Parameters<HandlerHealth['logRetry']> {
    const { id, key } = this.#entry.event
    const { where } = this.#options.rows
    const attempt = this.#attempts.number
    const message = `${where}: attempt ${attempt} of event ${id} failed, ${outcome}: ${errorText(err)}`
    return [{ event: 'event-failed', where, id, key, attempt, err }, message]
  }

  #reportAfterConfirm(error: unknown): void {
    const { id, key } = this.#entry.event
    const summary = `the handler threw after it had confirmed event ${id}, which is not retried`
    this.#options.health.report({ kind: 'handler-error', error, summary, fields: { id, key } })
  }

  /**
   * Whether the store marks the event as done. An earlier member may have done that, or a `tx.confirm` whose response
   * was lost.
   */
  async #isMarkedDone(): Promise<boolean> {
    const now = await this.#retryOrLoseSlot('read the state of an event', () =>
      this.#context.store.get(this.#markDone.key),
    )
    return now !== undefined && now.version !== this.#notDone.version
  }

  /** Like `#isMarkedDone`, before the first attempt. */
  async #wasDoneBefore(): Promise<boolean> {
    if (this.#isReplayed) return this.#isMarkedDone()
    const { inheritedDone, owned } = this.#slot
    const isDone = () =>
      inheritedDone.has(this.#context.store, this.#options.rows, owned.slot, this.#entry.event)
    return (await this.#retryOrLoseSlot('read the state of an event', isDone)) === true
  }

  /**
   * Like `#isMarkedDone`, for a recent confirmation. On PostgreSQL it asks with a commit, because the store notices when a
   * failover has lost one of its commits, but not a row that it has only read.
   */
  async #hasConfirmed(): Promise<boolean> {
    const staging = stagingOf(this.#context.store)
    const row = this.#markDone
    if (staging.commitIfWritten === undefined || row.kind !== 'put') return this.#isMarkedDone()
    const isWritten = () => staging.commitIfWritten!(row, [])
    return (await this.#retryOrLoseSlot('read the state of an event', isWritten)) === true
  }

  async #deadLetter(error: unknown): Promise<undefined> {
    const { put, report } = this.#deadLetterOf(error)
    if (!(await this.#write([put, this.#markDone]))) return
    this.#done(true)
    report()
  }

  #deadLetterOnRequest(): Promise<undefined> {
    const { failure, firstError } = this.#attempts
    return this.#deadLetter(
      new DureError('aborted', `an operator ended its retries: ${failure?.error ?? firstError}`),
    )
  }

  #deadLetterOf(error: unknown): NewDeadLetter {
    const { rows, health } = this.#options
    const { event } = this.#entry
    const text = errorText(error)
    const { number: attempts, runs, firstError } = this.#attempts
    const deadLetter = encodeDeadLetter({
      event,
      attempts,
      runs,
      firstError: firstError || text,
      error: text,
      errorDetails: errorDetails(error, this.#context.runtime),
      failedAt: this.#context.runtime.clock.wallMs(),
      ...(this.#entry.isUnloaded && { isTruncated: true }),
    })
    const summary = `event ${event.id} was dead-lettered after ${counted(attempts, 'attempt')}`
    const fields = { id: event.id, key: event.key, attempts }
    return {
      put: { kind: 'put', key: rows.deadLetter(event), value: deadLetter },
      report: () => health.report({ kind: 'dead-letter', error, summary, fields }),
    }
  }

  /**
   * Commits the outcome of an attempt, and retries while this member owns the event's slot (virtual partition). Returns
   * whether it is stored, or the event was done already.
   */
  async #write(operations: readonly Operation[]): Promise<boolean> {
    const slot = this.#slot
    while (!slot.signal.aborted) {
      let { owner } = slot.owned
      const result = await this.#retryOrLoseSlot('store the outcome of an event', async () => {
        owner = slot.owned.owner
        try {
          return await this.#context.store.commit({ comparisons: [owner, this.#notDone], operations })
        } catch (error) {
          slot.markInDoubt(this.#entry.event)
          throw error
        }
      })
      if (result === undefined) break
      // If the commit failed although this member is still the owner, the event was already marked as done: by the
      // handler, or by an earlier commit whose response was lost.
      if (result.committed || result.found[0] === owner.version) return true
      if (owner === slot.owned.owner) slot.lose()
    }
    return false
  }

  /**
   * Retries an operation on the store or the log. If it cannot be completed, this member gives up the event's slot
   * (virtual partition), so that the event is redelivered and does not count as done.
   */
  async #retryOrLoseSlot<Result>(
    action: string,
    operation: () => Promise<Result>,
  ): Promise<Result | undefined> {
    const result = await this.#options.health.retryUntilStopped(action, this.#slot.signal, operation)
    if (result === undefined) this.#slot.lose()
    return result
  }
}
