import { withResolvers } from '../../../foundation/with-resolvers.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'
import type { Compensation } from '../attempt/compensation.ts'
import { missingResult, resultOf } from '../attempt/step-result.ts'
import type { UndoOn } from '../attempt/undo-on.ts'
import type { Step } from '../steps.ts'
import type { Journal } from '../storage/journal.ts'
import {
  checkStepName,
  hasFailed,
  NEVER,
  nextOrderOf,
  type StepEnd,
  type StepRecord,
} from '../storage/saga-rows.ts'
import { type Branch, hasLost, isRacing, type PendingCall, withOuter } from './call-frame.ts'
import { CompletionOrder, rankOf } from './completion-order.ts'
import type { ExecutionOptions, Residency } from './execution-options.ts'
import { InFlight, never } from './in-flight.ts'
import { Mailbox } from './mailbox.ts'
import { type EventTime, nextIteration, RaceTimeline, timerEventTime, type Waiter } from './race-timeline.ts'
import { bugAfterCrash, originOf, type ReplayFailure, unreachedStep } from './replay-failure.ts'
import { StepCalls } from './step-calls.ts'
import { StopPoint } from './stop-point.ts'

const STEPS_MAX = 10_000
const STEPS_WARNING = 8_000

/**
 * The state of one run of a saga function, and the operations that all kinds of step share: register, begin, wait and
 * return a recorded result. Take care when adding or removing an `await` in these methods: that changes the order in
 * which the promises of steps resolve.
 */
export class StepScheduler {
  readonly context: BlockContext
  readonly journal: Journal
  /** In a replay that only registers compensations: the steps whose compensations are still missing. */
  readonly #replayed: Set<string> | undefined
  readonly isStepwise: boolean
  readonly isDryRun: boolean
  readonly undoOn: UndoOn | undefined
  readonly stopPoint: StopPoint
  /**
   * The calls that may not begin in the run's past. They wait, because a parallel branch may yet get back. In a dry run
   * they include those that a worker would run, as `allowed`.
   */
  readonly deferred = new Map<PendingCall, 'allowed' | 'forbidden'>()
  /** For each step that has thrown: how many steps the function had called until then. */
  readonly calledBeforeFailure = new Map<string, number>()
  readonly #residency: Residency | undefined
  readonly skipsAdded: boolean
  readonly #skipped: ExecutionOptions['skipped']
  readonly #isReplayed = withResolvers<void>()
  readonly inFlight: InFlight
  readonly calls: StepCalls
  readonly timeline: RaceTimeline
  readonly completions: CompletionOrder
  readonly mailbox: Mailbox
  readonly #isRetried: ExecutionOptions['isRetried']
  /**
   * The latest call of each nested step (one called by another step's handler), by name. A retry of the outer step
   * calls the nested step again, and that call must wait for the previous one.
   */
  readonly #nested = new Map<string, { readonly call: PendingCall; readonly settled: Promise<unknown> }>()
  /** The compensation, if any, of each step that this run has called, by step name. */
  readonly compensations = new Map<string, Compensation | undefined>()
  /** The error that stopped this replay, if the saga is to be retried later instead of compensated. */
  replayFailure: ReplayFailure | undefined
  /** The steps whose attempts were aborted because the saga failed. */
  readonly aborted = new Map<string, StepRecord>()
  hasAbortedOnlyAttempt = false
  /** The error of each race whose winning branch has thrown. */
  readonly failedRaces = new Map<string, unknown>()
  /** The steps that threw, after which the function went on to another step. */
  readonly handledFailures = new Set<string>()
  /** If the saga has failed or was cancelled: the time after which no sleep ends. */
  readonly stoppedAtMs: number | undefined
  /** In a dry run: the latest time that the journal shows. It cannot wait for a clock that is behind that of a worker. */
  readonly reachedAtMs: number
  #order: number
  /** Whether this run has begun or continued a step, instead of only replaying it. */
  #hasAdvanced = false
  /** The error that ends the run after `run.cancel`. */
  cancellation: Error | undefined

  constructor(
    context: BlockContext,
    journal: Journal,
    {
      replayed,
      isStepwise = false,
      isDryRun = false,
      skipped,
      isRetried,
      residency,
      undoOn,
    }: ExecutionOptions,
  ) {
    this.context = context
    this.journal = journal
    this.#replayed = replayed && new Set(replayed)
    this.skipsAdded = skipped !== undefined
    this.#skipped = skipped
    this.isStepwise = isStepwise
    this.#isRetried = isRetried
    this.isDryRun = isDryRun
    this.undoOn = undoOn
    this.#residency = residency
    this.stopPoint = new StopPoint(journal)
    this.calls = new StepCalls(context, journal.claimed.saga, {
      onReleased: () => this.inFlight.settle(),
      onFailed: (error, lock) => this.retriesAfter(error, lock),
      skipsLocks: isDryRun,
      onReturned: (name) => {
        if (hasFailed(journal.steps.get(name) ?? {}))
          this.calledBeforeFailure.set(name, this.compensations.size)
        this.stopPoint.returned(name)
        this.#releaseDeferred()
      },
    })
    this.inFlight = new InFlight(context.runtime, {
      locks: this.calls.locks,
      onIdle: () => this.#checkReplayed(),
      raceWaits: () => this.timeline.waits,
      isActive: () =>
        this.completions.isBusy ||
        this.timeline.isHeld ||
        (!this.stopPoint.isReached && this.calls.isDecoding),
      staysInMemory: (waits) => this.deferred.size === 0 && residency?.stay(waits) === true,
      activeUntilMs: (hasEnded) => {
        const { branches } = this.calls
        if (!hasEnded) return branches.untilMs()
        return branches.hasLosers && unreachedStep(journal, this.compensations) !== undefined
          ? branches.losersUntilMs()
          : 0
      },
    })
    this.timeline = new RaceTimeline(context.runtime, this.inFlight, {
      readInbox: () => this.onMessage(),
      hasCompletions: () => this.completions.isBusy,
      branches: this.calls.branches,
    })
    this.completions = new CompletionOrder(context.runtime, this.inFlight, {
      steps: journal.steps,
      isCalled: (name) => this.compensations.has(name),
      onEmpty: () => this.#recheck(),
    })
    this.mailbox = new Mailbox(journal, () => this.nowMs())
    this.#order = nextOrderOf(journal.steps)
    const stoppedAt = journal.run.phase === 'undoing' ? journal.run.stoppedAt : journal.inbox.cancelledAt
    const latestMs = (): number => Math.max(0, ...[...journal.steps.values()].map(({ beganAt }) => beganAt))
    // A step may have begun later, before its worker noticed the cancellation or by a clock that was ahead.
    this.stoppedAtMs = stoppedAt && Math.max(stoppedAt, latestMs())
    this.reachedAtMs = isDryRun ? latestMs() : 0
  }

  /**
   * Resolves when the saga function has registered the compensations of all steps in `ExecutionOptions.replayed`, and
   * has received the recorded results, which they may use.
   */
  get replayed(): Promise<void> {
    return this.#isReplayed.promise
  }

  #checkReplayed(): void {
    const { calls } = this
    if (!this.hasAllCompensations || calls.isDecoding || calls.locks.isBusy) return
    // A call that is still pending has no recorded outcome, so the function cannot get past it.
    if (calls.pendingNames.size > 0 || !this.isBehind) this.#isReplayed.resolve()
  }

  get hasAllCompensations(): boolean {
    return this.#replayed?.size === 0
  }

  /** Whether this run has only replayed so far, and has yet to call a recorded step. */
  get isBehind(): boolean {
    return !this.#hasAdvanced && unreachedStep(this.journal, this.compensations) !== undefined
  }

  /** Whether the saga function is being replayed only to register the compensations of its recorded steps. */
  get isReplayOnly(): boolean {
    return this.#replayed !== undefined
  }

  /** Reads the inbox again, after a message or a cancellation may have arrived. */
  async onMessage(): Promise<void> {
    await this.inFlight.track(() => this.journal.withRetries(() => this.journal.readInbox()))
    if (this.#replayed === undefined) this.checkCancellation()
    this.wakeReceivers()
  }

  track<Result>(name: string, run: (call: PendingCall) => Promise<Result>, isRace = false): Promise<Result> {
    return this.calls.track(name, (call) => {
      // An undecided race has no record, although its branches may have some.
      if (this.skipsAdded && !isRace && (!this.journal.steps.has(name) || this.#skipped?.includes(name)))
        return this.#skip<Result>(call)
      const { handler } = call.frame
      // A race branch that runs non-step code pauses the other branches. By calling a step it stops doing so, so check
      // whether the others can continue.
      this.#recheck()
      if (handler === undefined) return run(call).finally(() => this.completions.turn(call))
      const before = this.#nested.get(name)
      const outer = before?.call.frame.handler
      const again = (): Promise<Result> => {
        this.compensations.delete(name)
        return run(call)
      }
      const result =
        outer !== handler && outer?.step === handler.step ? before!.settled.then(again) : run(call)
      this.#nested.set(name, { call, settled: Promise.allSettled([result]) })
      return result
    })
  }

  async #skip<Result>(call: PendingCall): Promise<Result> {
    await nextIteration(this.context.runtime)
    if (this.inFlight.isOver || hasLost(call.frame.branch)) return never()
    this.register(call)
    this.calls.warnOnce(
      'step-skipped',
      call.name,
      `the step ${call.name} was added after a saga had passed it, so the compensation gets a truthy placeholder as its result: check that no undo depends on it`,
    )
    return missingResult(call.name) as Result
  }

  /**
   * Handles an error thrown during a replay. If the error is retryable and the replay is not back where the run had
   * stopped, it stops this run so that the saga is retried later, and returns true. With `lock`, only steps recorded inside
   * that lock count.
   */
  retriesAfter(error: unknown, lock?: string): boolean {
    if (lock !== undefined || this.isReplayOnly) {
      const step = unreachedStep(this.journal, this.compensations, lock)
      return (
        step !== undefined &&
        (lock === undefined || originOf(error) !== 'step') &&
        this.failReplay(error, step)
      )
    }
    if (this.stopPoint.isWaived) return false
    if (!this.stopPoint.isPassed) {
      const { step } = this.stopPoint
      return originOf(error) === 'step'
        ? this.failReplay(error, step, `fails (${errorText(error)})`)
        : this.failReplay(error, unreachedStep(this.journal, this.compensations) ?? step)
    }
    const step = this.#hasAdvanced ? undefined : bugAfterCrash(this.journal, error, this.compensations)
    return step !== undefined && this.failReplay(error, step)
  }

  /** Whether the function is in the run's past, where it may neither end nor begin a wait. */
  get isInPast(): boolean {
    return !this.stopPoint.isReached && !this.stopPoint.isWaived && !this.isReplayOnly && !this.isStepwise
  }

  /** The `order` of the next step that begins. */
  get nextOrder(): number {
    return this.#order
  }

  /** Stops this run so that the saga is retried later. Returns false if the error is to fail the saga instead. */
  failReplay(error: unknown, step: string | undefined, change?: string): boolean {
    if (!this.#isRetried?.(error)) return false
    this.replayFailure ??= { error, step, change }
    this.inFlight.stop()
    return true
  }

  /**
   * Registers a step and its compensation, and returns its record if the journal has one. Names must be unique, because
   * the journal identifies steps by name.
   */
  register({ name, frame }: PendingCall, undo?: Compensation): StepRecord | undefined {
    checkStepName(name)
    if (this.compensations.has(name)) {
      refuseArgument(
        `two steps of the saga are called ${JSON.stringify(name)}`,
        'give each its own name; in a loop, include the item in the name',
      )
    }
    if (this.compensations.size >= STEPS_MAX) {
      refuseArgument(
        `the saga has more than ${STEPS_MAX} steps`,
        'use steps.continueAsNew, or split it into several sagas',
      )
    }
    if (this.compensations.size === STEPS_WARNING && !this.isDryRun)
      this.calls.warnOnce(
        'saga-near-limit',
        'steps',
        `the run ${this.journal.claimed.id} has ${STEPS_WARNING} steps, and the limit is ${STEPS_MAX}: use steps.continueAsNew`,
      )
    if (undo !== undefined && frame.handler !== undefined) {
      const problem = `the step ${name} is nested inside the step ${frame.handler.step}, so it cannot be compensated after a suspension or a restart`
      this.calls.warnOnce('nested-step', name, `${problem}: call it from the saga function`)
    }
    const run = (step: Step) =>
      this.calls.runHandler({ step: name, isCompensation: true, signal: step.signal }, () => undo!.run(step))
    this.compensations.set(name, undo && { ...undo, run })
    if (undo !== undefined && this.#replayed?.delete(name)) this.#recheck()
    const existing = this.journal.steps.get(name)
    this.stopPoint.called(name)
    this.#releaseDeferred()
    if (frame.handler === undefined && !this.inFlight.signal.aborted)
      for (const failed of this.calls.rejected.splice(0)) this.handledFailures.add(failed)
    for (const { race } of withOuter(frame.branch))
      race.firstOrder = Math.min(race.firstOrder ?? Infinity, existing?.order ?? this.#order)
    return existing
  }

  /** Stores the fields that must be durable before the step begins, unless an earlier run has stored them. */
  async begin(
    call: PendingCall,
    existing: StepRecord | undefined,
    fields: Partial<StepRecord> = {},
  ): Promise<StepRecord> {
    if (this.#replayed !== undefined) return never()
    // The record of a race or a patch has its end already, and has no effect.
    const isNew = existing === undefined && fields.end === undefined && call.frame.handler === undefined
    const isForbidden = fields.untilMs !== undefined || this.stopPoint.isStrict
    if (isNew && (isForbidden || this.isDryRun) && this.isInPast) await this.#defer(call, isForbidden)
    if (this.isDryRun && fields.end === undefined) await this.#waitForever(call)
    this.#hasAdvanced ||= existing?.kind !== 'sleep'
    const inside = call.frame.handler?.step
    const locks = withOuter(call.frame.lock).map(({ name }) => name)
    const record = {
      ...fields,
      ...(existing ?? {
        order: this.#order++,
        round: this.journal.run.round,
        beganAt: this.nowMs(),
        ...(!this.stopPoint.isReached && { isAdded: true }),
        ...(inside && { inside }),
        ...(locks.length > 0 && { locks }),
      }),
      // Children and jobs have no deadline, even if they replace a step that was waiting for its retry.
      ...((fields.child ?? fields.jobs) && { untilMs: fields.untilMs! }),
    }
    if (this.isDryRun) return record
    await this.mayBegin(call)
    if (Object.keys(fields).some((field) => existing === undefined || !(field in existing))) {
      await this.write(() => this.journal.write(call.name, record))
    }
    return record
  }

  async #defer(call: PendingCall, isForbidden: boolean): Promise<void> {
    this.calls.throwIfInterrupted(call)
    this.deferred.set(call, isForbidden ? 'forbidden' : 'allowed')
    await this.#waitForever(call)
    this.deferred.delete(call)
  }

  #waitForever(call: PendingCall): Promise<void> {
    this.calls.throwIfInterrupted(call)
    return this.inFlight.until(call.name, NEVER, { isOver: () => hasLost(call.frame.branch) })
  }

  #releaseDeferred(): void {
    if (this.stopPoint.isReached) for (const { name } of this.deferred.keys()) this.inFlight.endWait(name)
  }

  /**
   * Resolves if the step may begin. Stays pending forever if this run of the saga function is over, or if the step's
   * branch has lost its race. Throws if the saga is being compensated.
   */
  async mayBegin(call: PendingCall): Promise<void> {
    this.calls.throwIfInterrupted(call)
    const resuming = this.#residency?.resume()
    if (resuming !== undefined) await this.inFlight.track(() => resuming)
    if (hasLost(call.frame.branch)) return never()
    if (this.inFlight.isOver && !isNested(call))
      await this.inFlight.until(call.name, this.nowMs(), { isRetry: true })
  }

  /** The result of a step that an earlier run recorded. */
  async result<Result>(
    call: PendingCall,
    record: StepRecord,
    schema?: StandardSchema<Result>,
  ): Promise<Result> {
    this.completions.expect(call, record)
    return this.decode(call, await this.recorded(call, record), schema)
  }

  decode<Result>(call: PendingCall, end: StepEnd, schema?: StandardSchema<Result>): Promise<Result> {
    call.isDecoding = true
    this.calls.branches.resumed(call.frame.branch)
    // The value was valid when it was stored, so the schema has changed. The saga function must not catch that error.
    const onUnreadable = (error: unknown) =>
      this.failReplay(error, call.name) ? never() : Promise.reject(error)
    return resultOf(call.name, end, schema, onUnreadable).finally(() => this.#recheck())
  }

  /**
   * Returns the stored outcome of a step. If the step is in a branch of an undecided `steps.race`, it first waits until
   * the earlier events of all branches have been delivered.
   */
  async recorded(
    { name, frame: { branch } }: Pick<PendingCall, 'frame' | 'name'>,
    record: StepRecord,
    kind: Waiter['kind'] = 'recorded',
  ): Promise<StepEnd> {
    const { end, occurredAt, endedAt, untilMs, beganAt, lagMs } = record
    if (!this.#isRacing(branch)) return end!
    // Cap the stored time at now, because the clock of the worker that recorded the step may have been ahead.
    const realMs = Math.min(occurredAt ?? endedAt ?? untilMs ?? beganAt, this.nowMs())
    await this.timeline.turn({
      name,
      branch,
      kind,
      eventTime: () => ({ realMs, lagMs, position: Number.MIN_SAFE_INTEGER, rank: rankOf(record) }),
    })
    return end!
  }

  /**
   * Waits until the step's deadline, `untilMs`. If the step waits for a message, `next` looks for one, and its arrival
   * ends the wait early.
   */
  until(
    call: PendingCall,
    { untilMs, lagMs }: StepRecord,
    kind: Waiter['kind'],
    next?: () => EventTime | undefined,
  ): Promise<void> {
    const { name, frame } = call
    const { branch } = frame
    if (isRacing(branch)) {
      return this.timeline.turn({
        name,
        branch,
        kind,
        eventTime: () => next?.() ?? timerEventTime(untilMs!, lagMs),
      })
    }
    const flags = {
      isRetry: kind === 'retry',
      isForMessage: kind === 'message',
      isNested: () => isNested(call),
    }
    return this.inFlight.until(name, untilMs!, { ...flags, isOver: () => hasLost(branch) })
  }

  write<Value>(write: () => Promise<Value>): Promise<Value> {
    return this.inFlight.track(() => this.timeline.whileWriting(write))
  }

  #isRacing(branch: Branch | undefined): boolean {
    return this.#replayed === undefined && isRacing(branch)
  }

  lagOf({ frame }: PendingCall): Pick<StepRecord, 'lagMs'> {
    const lagMs = isRacing(frame.branch) ? this.timeline.lagMs : 0
    return lagMs === 0 ? {} : { lagMs }
  }

  /**
   * Checks again whether the next race event can be delivered, and whether the run can end. Called when something that
   * blocked either of them may have finished.
   */
  #recheck(): void {
    this.timeline.advance()
    if (this.hasAllCompensations) this.inFlight.settle()
    else this.inFlight.settleIfHeld()
  }

  wakeReceivers(): void {
    this.inFlight.onMessage()
    this.timeline.advance()
  }

  checkCancellation(): void {
    const { inbox, stopSignal } = this.journal
    if (stopSignal.aborted) this.inFlight.threw((this.cancellation ??= stopSignal.reason as Error))
    if (inbox.cancel !== undefined) this.inFlight.threw((this.cancellation ??= new Error(inbox.cancel)))
  }

  nowMs(): number {
    return this.context.runtime.clock.wallMs()
  }
}

/**
 * Whether a step was called by another step's handler that is still running. Such a step must continue while the worker
 * shuts down, because the worker waits for that handler.
 */
const isNested = ({ frame: { handler } }: PendingCall): boolean =>
  handler?.isOver === false && !handler.signal.aborted
