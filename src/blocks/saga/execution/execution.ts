// Long because the five kinds of step share the private operations that begin, wait and record; everything else is in
// the files that it imports.
import { withResolvers } from '../../../foundation/with-resolvers.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'
import { participantOf } from '../../transaction/participant.ts'
import { SagaRun } from '../saga-run.ts'
import type { SagaHandle } from '../start.ts'
import { newSaga, type SagaType, startSaga } from '../start.ts'
import {
  checkDelay,
  checkRace,
  checkReceive,
  checkStep,
  compensationOf,
  timeOf,
} from '../step/check-steps.ts'
import { compensateChild } from '../step/child-saga.ts'
import type { Compensation } from '../step/compensation.ts'
import { attemptStep } from '../step/step-attempt.ts'
import { decode, resultOf } from '../step/step-result.ts'
import type { ReceiveOptions, Step, StepOptions, Steps, Winner } from '../steps.ts'
import { endMessage, isEndReference } from '../storage/inbox.ts'
import type { Journal } from '../storage/journal.ts'
import {
  checkStepName,
  childId,
  NEVER,
  readEnd,
  rowKey,
  type StepEnd,
  type StepRecord,
} from '../storage/saga-rows.ts'
import {
  type Branch,
  frames,
  hasLost,
  isRacing,
  lostBranch,
  type PendingCall,
  type Race,
  withOuter,
} from './call-frame.ts'
import { CompletionOrder, rankOf } from './completion-order.ts'
import { InFlight, never, type Outcome } from './in-flight.ts'
import { awaitedLater } from './late-awaits.ts'
import { type Delivery, Mailbox } from './mailbox.ts'
import { type EventTime, RaceTimeline, timerEventTime, type Waiter } from './race-timeline.ts'
import { type ReplayFailure, unreachedStep } from './replay-failure.ts'
import { StepCalls } from './step-calls.ts'

const STEPS_MAX = 10_000

interface ExecutionOptions {
  readonly replayed?: readonly string[]
  /** The run ends after each step, so that the function is replayed for the next one. */
  readonly isStepwise?: boolean
  /** Whether an error that is thrown before the end of the journal suspends the saga, instead of failing it. */
  readonly isRetried?: (error: unknown) => boolean
}

/**
 * One run of the function of a saga, from its top. What the journal has is returned to it, the rest is done. A call
 * that has to wait never returns when the saga is put away meanwhile: the next run gets there again.
 */
export class Execution implements Steps {
  readonly #context: BlockContext
  readonly #journal: Journal
  /** If set, no new step begins: the function is replayed only to register the compensations of these steps. */
  readonly #replayed: Set<string> | undefined
  readonly #isStepwise: boolean
  readonly #isReplayed = withResolvers<void>()
  readonly #inFlight: InFlight
  readonly #calls: StepCalls
  readonly #timeline: RaceTimeline
  readonly #completions: CompletionOrder
  readonly #mailbox: Mailbox
  readonly #isRetried: ExecutionOptions['isRetried']
  /** The latest call of each nested step. A retry of the outer step calls it again. */
  readonly #nested = new Map<string, { readonly call: PendingCall; readonly settled: Promise<unknown> }>()
  /** The compensation, if any, of each step that this run has called, by step name. */
  readonly compensations = new Map<string, Compensation | undefined>()
  /** Why the run was stopped, if it is to be retried. */
  replayFailure: ReplayFailure | undefined
  #order: number
  #cancellation: Error | undefined

  constructor(
    context: BlockContext,
    journal: Journal,
    { replayed, isStepwise = false, isRetried }: ExecutionOptions = {},
  ) {
    this.#context = context
    this.#journal = journal
    this.#replayed = replayed && new Set(replayed)
    this.#isStepwise = isStepwise
    this.#isRetried = isRetried
    this.#calls = new StepCalls(context, journal.claimed.saga, {
      onReleased: () => this.#inFlight.settle(),
      onFailed: (error, lock) => this.#retriesAfter(error, lock),
    })
    this.#inFlight = new InFlight(context.runtime, {
      locks: this.#calls.locks,
      raceWaits: () => this.#timeline.waits,
      isActive: () => this.#completions.isBusy || this.#timeline.isHeld,
      activeUntilMs: (hasEnded) => {
        const { branches } = this.#calls
        if (!hasEnded) return branches.untilMs()
        return branches.hasLosers && unreachedStep(journal, this.compensations) !== undefined
          ? branches.losersUntilMs()
          : 0
      },
    })
    this.#timeline = new RaceTimeline(context.runtime, this.#inFlight, {
      readInbox: () => this.onMessage(),
      hasCompletions: () => this.#completions.isBusy,
      branches: this.#calls.branches,
    })
    this.#completions = new CompletionOrder(context.runtime, this.#inFlight, {
      steps: journal.steps,
      isCalled: (name) => this.compensations.has(name),
      onEmpty: () => this.#recheck(),
    })
    this.#mailbox = new Mailbox(journal, () => this.#nowMs())
    this.#order = Math.max(0, ...[...journal.steps.values()].map(({ order }) => order + 1))
  }

  get id(): string {
    return this.#journal.claimed.id
  }

  /** Resolves when the function has ended and nothing is in flight, or when it can only wait. */
  async run(body: (steps: Steps) => unknown): Promise<Outcome> {
    if (this.#replayed === undefined) this.#checkCancellation()
    void this.#calls
      .runBody(() => body(this))
      .then(
        (result) => this.#inFlight.returned(result),
        (error) => this.#retriesAfter(error) || this.#inFlight.threw(error),
      )
    const outcome = await this.#inFlight.outcome
    this.#timeline.close()
    if (outcome.kind === 'threw' && this.#replayed === undefined) await this.#calls.interrupt(outcome.error)
    this.#calls.end()
    return outcome
  }

  /** Resolves when the function has registered the compensations of all steps in the option `replayed`. */
  get replayed(): Promise<void> {
    return this.#isReplayed.promise
  }

  /** Whether the run ended with this error because of `run.cancel`, which is not a failure. */
  isCancellation(error: unknown): boolean {
    return error !== undefined && error === this.#cancellation
  }

  /** For how long no handler has run and nothing was written. */
  get idleMs(): number {
    return this.#inFlight.idleMs
  }

  /** Whether the function waits for a lock, or runs code other than steps inside one. */
  get isInLock(): boolean {
    return this.#calls.locks.isBusy
  }

  /** Begins no further step. The run ends as soon as nothing is in flight. */
  stop(): void {
    this.#inFlight.stop()
  }

  /** Reads the inbox again, after a message or a cancellation may have arrived. */
  async onMessage(): Promise<void> {
    await this.#inFlight.track(() => this.#journal.withRetries(() => this.#journal.readInbox()))
    if (this.#replayed === undefined) this.#checkCancellation()
    this.#wakeReceivers()
  }

  step<Result>(
    name: string,
    run: (step: Step) => Result | Promise<Result>,
    provided: StepOptions<Result> = {},
  ): Promise<Result> {
    const options = { ...provided }
    return this.#track(name, async (call) => {
      if (this.#journal.steps.get(name)?.end === undefined) checkStep(this.#context, name, run, provided)
      const existing = this.#register(call, compensationOf(options))
      if (existing?.end !== undefined) return this.#result(call, existing, options.schema)
      let record = await this.#begin(call, existing, options.undo && { undo: 'asked' })
      while (record.end === undefined) {
        if (record.untilMs !== undefined) await this.#until(call, record, 'retry')
        await this.#mayBegin(call)
        record = await this.#inFlight.track(() => this.#attempt(call, record, run, options))
      }
      return this.#decode(call, await this.#recorded(call, record, 'ended'), options.schema)
    })
  }

  sleep(name: string, delayMs: number): Promise<void> {
    return this.#track(name, (call) =>
      this.#sleep(call, () => ({
        untilMs: Math.ceil(this.#nowMs() + checkDelay(delayMs)),
        ...this.#lagOf(call),
      })),
    )
  }

  sleepUntil(name: string, time: Parameters<Steps['sleepUntil']>[1]): Promise<void> {
    return this.#track(name, (call) => this.#sleep(call, () => ({ untilMs: timeOf(time) })))
  }

  receive<Message>(name: string, options: ReceiveOptions<Message> = {}): Promise<Message> {
    const { schema, waitMs = Number.POSITIVE_INFINITY, sentAs = name } = { ...options }
    return this.#track(name, async (call) => {
      if (!this.#journal.steps.has(name)) checkReceive(this.#context, options)
      const existing = this.#register(call)
      if (existing?.end !== undefined) return this.#result(call, existing, schema)
      const untilMs = this.#mailbox.deadline(sentAs, waitMs)
      const record = await this.#begin(call, existing, {
        untilMs,
        ...(untilMs < NEVER && !existing && this.#lagOf(call)),
      })
      const end = await this.#receive(call, record, sentAs, async ({ data }) => {
        await decode(data, schema)
        const branches = withOuter(call.frame.branch).map(({ race, key }) => [race.name, key] as const)
        const received = branches.length === 0 ? undefined : { name: sentAs, branches }
        return { end: data === undefined ? {} : { result: data }, received, lagMs: undefined }
      })
      return this.#decode(call, end, schema)
    })
  }

  call<Input, Result>(name: string, saga: unknown, input: Input): Promise<Result> {
    return this.#track(name, async (call) => {
      const kind = participantOf(saga, 'saga', 'steps.call') as SagaHandle
      const child = new SagaRun(this.#context, kind.name, childId(this.id, name), true)
      const existing = this.#register(
        call,
        compensationOf({ undo: () => compensateChild(this.#context, kind.name, child) }),
      )
      if (existing?.end !== undefined) return this.#result<Result>(call, existing)
      const record = await this.#startChild(call, existing, kind, input)
      const end = await this.#receive(call, record, endMessage(name), async ({ data }) => ({
        end: isEndReference(data) ? await this.#endOf(kind.name, child.id) : (data as StepEnd),
      }))
      return resultOf<Result>(name, end)
    })
  }

  race<const Branches extends Readonly<Record<string, () => unknown>>>(
    name: string,
    functions: Branches,
  ): Promise<Winner<Branches>> {
    return this.#track(name, async (call) => {
      if (!this.#journal.steps.has(name)) checkRace(name, functions)
      const existing = this.#register(call)
      const winner = (existing?.end as { readonly result?: string } | undefined)?.result
      const race: Race = { name, winner, decidedAtMs: existing?.endedAt }
      const values = new Map(
        Object.entries(functions).map(([key, run]) => [
          key,
          this.#runBranch(call, { outer: call.frame.branch, race, key }, run),
        ]),
      )
      if (winner === undefined) await this.#decide(call, race, values)
      const value = values.get(race.winner!)
      await Promise.allSettled([value])
      // The race takes its place in the completion order only now, because the winner's steps must not wait for their
      // own race.
      if (winner !== undefined) this.#completions.expect(call, existing!)
      return { name: race.winner, value: await value } as Winner<Branches>
    })
  }

  #runBranch({ frame }: PendingCall, branch: Branch, run: () => unknown): Promise<unknown> {
    const { branches } = this.#calls
    branches.began(branch)
    const value = frames.run({ ...frame, branch }, async () => {
      const returned = run()
      const earlier = this.#calls.callOf(returned)
      if (earlier === undefined || earlier.frame.branch === branch) return returned
      // The branch returns a step that began before the race, such as a deadline that several races share.
      branches.forget(branch)
      await Promise.allSettled([returned])
      const record = this.#journal.steps.get(earlier.name)
      if (record !== undefined)
        await this.#recorded({ name: earlier.name, frame: { ...frame, branch } }, record)
      return returned
    })
    value.finally(() => branches.forget(branch)).catch(awaitedLater)
    return value
  }

  async #decide(call: PendingCall, race: Race, values: ReadonlyMap<string, Promise<unknown>>): Promise<void> {
    await new Promise<void>((resolve) => {
      for (const [key, value] of values) {
        const settled = (): void => {
          race.winner ??= key
          resolve()
        }
        value.then(settled, (error) => (race.winner === undefined && this.#retriesAfter(error)) || settled())
      }
    })
    const endedAt = this.#nowMs()
    const ended = { end: { result: race.winner }, endedAt, occurredAt: this.#timeline.clockMs || endedAt }
    this.#timeline.decided(!isRacing(call.frame.branch))
    this.#calls.locks.releaseAbandoned()
    await this.#begin(call, undefined, this.#completions.ranked(call, ended))
    // The messages of the losing branches can be received again.
    this.#wakeReceivers()
  }

  /** `plan` validates the arguments, so it is called only for a sleep that has not begun. */
  async #sleep(call: PendingCall, plan: () => Pick<StepRecord, 'lagMs' | 'untilMs'>): Promise<void> {
    const { name, frame } = call
    const fields = this.#journal.steps.has(name) ? {} : { ...plan(), kind: 'sleep' as const }
    const existing = this.#register(call)
    if (existing?.end !== undefined) return void (await this.#result(call, existing))
    if (existing !== undefined && this.#hasSlept(existing, frame.branch))
      return this.#completions.expect(call, existing)
    const record = await this.#begin(call, existing, fields)
    if (isRacing(frame.branch) || record.untilMs! > this.#nowMs()) await this.#until(call, record, 'timer')
    const ended: StepRecord = this.#completions.ranked(call, { ...record, end: {}, endedAt: record.untilMs! })
    // A replay must know whether the sleep ended out of order, and whether a branch that loses later got past it.
    if (frame.branch !== undefined || ended.rank !== undefined)
      await this.#write(() => this.#journal.write(name, ended))
  }

  /** Whether a sleep that has begun, and whose end is not recorded, counts as ended. */
  #hasSlept({ untilMs = 0, kind }: StepRecord, branch: Branch | undefined): boolean {
    const lost = lostBranch(branch)
    // A sleep without `kind` was stored by a release that recorded no ends of sleeps.
    if (lost !== undefined) return kind === undefined && untilMs <= (lost.race.decidedAtMs ?? 0)
    // A later step has begun and needs compensation, so the sleep must have ended.
    if (this.#replayed !== undefined) return true
    return !isRacing(branch) && untilMs <= this.#nowMs()
  }

  async #startChild(
    call: PendingCall,
    existing: StepRecord | undefined,
    kind: SagaType,
    input: unknown,
  ): Promise<StepRecord> {
    const { saga, id, claim } = this.#journal.claimed
    const child = { id: childId(id, call.name), input, parent: { saga, id, step: call.name } }
    const fields = { undo: 'asked' as const, untilMs: NEVER, ...(!existing && this.#lagOf(call)) }
    const creating = Promise.allSettled([newSaga(kind, child)])
    if (this.#replayed !== undefined) return never()
    const [[created], hasStarted] = await this.#write(async () => {
      const read = () => kind.context.store.get(rowKey(kind.name, 'run', child.id))
      const hasEnded = this.#mailbox.next(endMessage(call.name)) !== undefined
      return [
        await creating,
        existing !== undefined && (hasEnded || (await this.#journal.withRetries(read)).exists),
      ] as const
    })
    if (hasStarted) return this.#begin(call, existing, fields)
    if (created.status === 'rejected') throw created.reason
    const record = await this.#begin(call, existing, fields)
    await this.#write(() =>
      this.#journal.withRetries(() => startSaga(kind.context, created.value, { holding: claim })),
    )
    return record
  }

  #endOf(saga: string, id: string): Promise<StepEnd> {
    return this.#inFlight.track(async () => {
      const stored = await this.#journal.withRetries(() => this.#context.store.get(rowKey(saga, 'end', id)))
      const name = `${saga}/${id}`
      return stored.exists ? readEnd(stored, name) : { failed: { message: `the saga ${name} was removed` } }
    })
  }

  #track<Result>(name: string, run: (call: PendingCall) => Promise<Result>): Promise<Result> {
    return this.#calls.track(name, (call) => {
      const { handler } = call.frame
      // The branch of this call is no longer active, so its rivals may continue.
      this.#recheck()
      if (handler === undefined) return run(call).finally(() => this.#completions.turn(call))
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

  /**
   * Stops the run for a retry if code between steps has failed at a point that an earlier run got past. With `lock`,
   * the earlier run must have begun a step inside that lock.
   */
  #retriesAfter(error: unknown, lock?: string): boolean {
    const step = unreachedStep(this.#journal, this.compensations, lock)
    if (step === undefined || !this.#isRetried?.(error)) return false
    this.replayFailure ??= { error, step }
    this.stop()
    return true
  }

  /**
   * Registers a step and its compensation, and returns its record if the journal has one. Names must be unique, because
   * the journal identifies steps by name.
   */
  #register({ name, frame }: PendingCall, undo?: Compensation): StepRecord | undefined {
    checkStepName(name)
    if (this.compensations.has(name)) {
      refuseArgument(
        `two steps of the saga are called ${JSON.stringify(name)}`,
        'give each its own name; in a loop, include the item in the name',
      )
    }
    if (this.compensations.size >= STEPS_MAX) {
      refuseArgument(`the saga has more than ${STEPS_MAX} steps`, 'split it into several sagas')
    }
    if (undo !== undefined && frame.handler !== undefined) {
      const problem = `the step ${name} is nested inside the step ${frame.handler.step}, so it cannot be compensated after a suspension or a restart`
      this.#calls.warnOnce('nested-step', name, `${problem}: call it from the saga function`)
    }
    const run = (step: Step) =>
      this.#calls.runHandler({ step: name, isCompensation: true, signal: step.signal }, () => undo!.run(step))
    this.compensations.set(name, undo && { ...undo, run })
    if (undo !== undefined && this.#replayed?.delete(name) && this.#replayed.size === 0) {
      this.#isReplayed.resolve()
    }
    return this.#journal.steps.get(name)
  }

  /** Stores the fields that must be durable before the step begins, unless an earlier run has stored them. */
  async #begin(
    call: PendingCall,
    existing: StepRecord | undefined,
    fields: Partial<StepRecord> = {},
  ): Promise<StepRecord> {
    if (this.#replayed !== undefined) return never()
    const inside = call.frame.handler?.step
    const locks = withOuter(call.frame.lock).map(({ name }) => name)
    const record = {
      ...fields,
      ...(existing ?? {
        order: this.#order++,
        beganAt: this.#nowMs(),
        ...(inside && { inside }),
        ...(locks.length > 0 && { locks }),
      }),
    }
    await this.#mayBegin(call)
    if (Object.keys(fields).some((field) => existing === undefined || !(field in existing))) {
      await this.#write(() => this.#journal.write(call.name, record))
    }
    return record
  }

  /** Never settles if the run is over or the branch has lost its race. Throws if the saga is being compensated. */
  async #mayBegin(call: PendingCall): Promise<void> {
    this.#calls.throwIfInterrupted(call)
    if (hasLost(call.frame.branch)) return never()
    if (this.#inFlight.isOver && !isNested(call))
      await this.#inFlight.until(call.name, this.#nowMs(), { isRetry: true })
  }

  /** The result of a step that an earlier run recorded. */
  async #result<Result>(
    call: PendingCall,
    record: StepRecord,
    schema?: StandardSchema<Result>,
  ): Promise<Result> {
    this.#completions.expect(call, record)
    return this.#decode(call, await this.#recorded(call, record), schema)
  }

  #decode<Result>(call: PendingCall, end: StepEnd, schema?: StandardSchema<Result>): Promise<Result> {
    call.isDecoding = true
    this.#calls.branches.resumed(call.frame.branch)
    return resultOf(call.name, end, schema).finally(() => this.#recheck())
  }

  /** Returns how a step ended. In an undecided race it first waits for the events that happened earlier. */
  async #recorded(
    { name, frame: { branch } }: Pick<PendingCall, 'frame' | 'name'>,
    record: StepRecord,
    kind: Waiter['kind'] = 'recorded',
  ): Promise<StepEnd> {
    const { end, occurredAt, endedAt, untilMs, beganAt, lagMs } = record
    if (!this.#isRacing(branch)) return end!
    // The clock of the worker that recorded it may have been ahead.
    const realMs = Math.min(occurredAt ?? endedAt ?? untilMs ?? beganAt, this.#nowMs())
    await this.#timeline.turn({
      name,
      branch,
      kind,
      eventTime: () => ({ realMs, lagMs, position: Number.MIN_SAFE_INTEGER, rank: rankOf(record) }),
    })
    return end!
  }

  /** Waits until the record's `untilMs`. With `next`, a message ends the wait earlier. */
  #until(
    call: PendingCall,
    { untilMs, lagMs }: StepRecord,
    kind: Waiter['kind'],
    next?: () => EventTime | undefined,
  ): Promise<void> {
    const { name, frame } = call
    const { branch } = frame
    if (isRacing(branch)) {
      return this.#timeline.turn({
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
    return this.#inFlight.until(name, untilMs!, { ...flags, isOver: () => hasLost(branch) })
  }

  /**
   * Waits for a message that was sent by the record's `untilMs`. `read` throws for an invalid message, which is then
   * discarded.
   */
  async #receive(
    call: PendingCall,
    record: StepRecord,
    messageName: string,
    read: (delivery: Delivery) => Promise<Partial<StepRecord>>,
  ): Promise<StepEnd> {
    const { name } = call
    const next = () => this.#mailbox.next(messageName, record.untilMs)
    const isChild = messageName === endMessage(name)
    const eventTime = (): EventTime | undefined => {
      const found = next()
      return found && { realMs: found.sentAtMs, position: found.position, lagMs: isChild ? record.lagMs : 0 }
    }
    const isLate = (): boolean => record.untilMs! <= this.#nowMs()
    while (record.end === undefined) {
      if (isRacing(call.frame.branch) || !(next() || isLate()))
        await this.#until(call, record, 'message', eventTime)
      await this.#mayBegin(call)
      const delivery = next()
      if (delivery !== undefined)
        record = (await this.#write(() => this.#take(call, record, delivery, read))) ?? record
      else if (isLate()) {
        const failed = {
          message: `no message was sent to the step ${name} before its deadline`,
          code: 'not-acquired',
        }
        const ended = { ...record, end: { failed }, endedAt: this.#nowMs(), occurredAt: record.untilMs }
        const late = this.#completions.ranked(call, ended)
        // The write compares the inbox, because a message that was sent in time may have arrived just now.
        if (await this.#write(() => this.#journal.take(name, late, undefined))) record = late
      }
      if (record.end === undefined) this.#completions.withdraw(call)
    }
    return record.end
  }

  async #take(
    call: PendingCall,
    record: StepRecord,
    delivery: Delivery,
    read: (delivery: Delivery) => Promise<Partial<StepRecord>>,
  ): Promise<StepRecord | undefined> {
    const { name } = call
    const next = await read(delivery).then(
      (fields): StepRecord => ({
        ...record,
        ...fields,
        endedAt: this.#nowMs(),
        occurredAt: delivery.sentAtMs,
      }),
      (err: unknown): StepRecord => {
        const where = `saga ${this.#journal.claimed.saga}/${this.id}`
        const error = `a message was rejected: ${errorText(err)}`
        logOf(this.#context).warn(
          { event: 'message-refused', where, step: name, err },
          `${where}: step ${name}: ${error}`,
        )
        return { ...record, error }
      },
    )
    return this.#mailbox.take(name, this.#completions.ranked(call, next), delivery)
  }

  async #attempt(
    call: PendingCall,
    before: StepRecord,
    run: (step: Step) => unknown,
    options: StepOptions,
  ): Promise<StepRecord> {
    const { name } = call
    const { lagMs } = this.#lagOf(call)
    const enter = <Result>({ signal }: Step, inside: () => Result | Promise<Result>) =>
      this.#calls.runHandler({ step: name, isCompensation: false, signal }, inside)
    const attempt = { name, record: { ...before, lagMs }, run, enter, options, signal: this.#inFlight.signal }
    call.isRunning = true
    try {
      const attempted = await this.#timeline.whileRunning(lagMs ?? 0, () =>
        attemptStep(this.#context, this.#journal, attempt),
      )
      if (attempted === undefined) return before
      const next = this.#completions.ranked(call, attempted)
      await this.#timeline.whileWriting(() => this.#journal.write(name, next))
      if (this.#isStepwise) this.#inFlight.stop()
      return next
    } finally {
      call.isRunning = false
      this.#calls.locks.releaseAbandoned()
    }
  }

  #write<Value>(write: () => Promise<Value>): Promise<Value> {
    return this.#inFlight.track(() => this.#timeline.whileWriting(write))
  }

  #isRacing(branch: Branch | undefined): boolean {
    return this.#replayed === undefined && isRacing(branch)
  }

  #lagOf({ frame }: PendingCall): Pick<StepRecord, 'lagMs'> {
    const lagMs = isRacing(frame.branch) ? this.#timeline.lagMs : 0
    return lagMs === 0 ? {} : { lagMs }
  }

  /** Called when something that blocked the races, or the end of the run, may be over. */
  #recheck(): void {
    this.#timeline.advance()
    this.#inFlight.settleIfHeld()
  }

  #wakeReceivers(): void {
    this.#inFlight.onMessage()
    this.#timeline.advance()
  }

  #checkCancellation(): void {
    const { cancel } = this.#journal.inbox
    if (cancel !== undefined) this.#inFlight.threw((this.#cancellation ??= new Error(cancel)))
  }

  #nowMs(): number {
    return this.#context.runtime.clock.wallMs()
  }
}

/** A worker that stops waits for the handlers that are running, so the steps that they call must continue. */
const isNested = ({ frame: { handler } }: PendingCall): boolean =>
  handler?.isOver === false && !handler.signal.aborted
