// Long because the five kinds of step share the private operations that begin, wait and record; everything else is in the files that it imports.
import { withResolvers } from '../../../foundation/with-resolvers.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'
import { participantOf } from '../../transaction/participant.ts'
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
import { checkDelay, checkRace, checkReceive, checkStep, compensationOf, timeOf } from '../step/check-steps.ts'
import { undoChild } from '../step/child-saga.ts'
import { CompletionOrder, rankOf } from './completion-order.ts'
import { endMessage, isKeptEnd } from '../storage/inbox.ts'
import type { Journal } from '../storage/journal.ts'
import { awaitedLater } from './late-awaits.ts'
import { type Delivery, Mailbox } from './mailbox.ts'
import { type Moment, RaceTimeline, timerMoment, type Waiter } from './race-timeline.ts'
import { type ReplayFailure, unreachedStep } from './replay-failure.ts'
import { checkStepName, childId, NEVER, readEnd, rowKey, type StepEnd, type StepNote } from '../storage/saga-rows.ts'
import { SagaRun } from '../saga-run.ts'
import type { SagaHandle } from '../start.ts'
import { newSaga, type SagaKind, startSaga } from '../start.ts'
import { attemptStep } from '../step/step-attempt.ts'
import { StepCalls } from './step-calls.ts'
import { decode, resultOf } from '../step/step-result.ts'
import type { ReceiveOptions, Step, StepOptions, Steps, Winner } from '../steps.ts'
import { never, type Outcome, UnderWay } from './in-flight.ts'
import type { Compensation } from '../step/compensation.ts'

const STEPS_MAX = 10_000

interface ExecutionOptions {
  readonly replayed?: readonly string[]
  /** It ends after each step, and the next run begins from the top. */
  readonly isStepwise?: boolean
  /** Whether an error that is thrown before the end of the journal suspends the saga, instead of failing it. */
  readonly isRetried?: (error: unknown) => boolean
}

/**
 * One run of the function of a saga, from its top. What the journal has is returned to it, the rest is done. A call that has to wait never returns when the saga is put
 * away meanwhile: the next run gets there again.
 */
export class Execution implements Steps {
  readonly #context: BlockContext
  readonly #journal: Journal
  /** Nothing new is done: the function runs to tell how these steps are undone. */
  readonly #replayed: Set<string> | undefined
  readonly #isStepwise: boolean
  readonly #isReplayed = withResolvers<void>()
  readonly #underWay: UnderWay
  readonly #calls: StepCalls
  readonly #timeline: RaceTimeline
  readonly #completions: CompletionOrder
  readonly #mailbox: Mailbox
  readonly #isRetried: ExecutionOptions['isRetried']
  /** The latest call of each nested step. A retry of the outer step calls it again. */
  readonly #nested = new Map<string, { readonly call: PendingCall; readonly settled: Promise<unknown> }>()
  /** By the names that this run asked for. */
  readonly undos = new Map<string, Compensation | undefined>()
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
    this.#calls = new StepCalls(context, journal.held.saga, {
      onReleased: () => this.#underWay.settle(),
      onFailed: (error, lock) => this.#retriesAfter(error, lock),
    })
    this.#underWay = new UnderWay(context.runtime, {
      locks: this.#calls.locks,
      raceWaits: () => this.#timeline.waits,
      isActive: () => this.#completions.isBusy || this.#timeline.isHeld,
      activeUntilMs: (hasEnded) => {
        const { branches } = this.#calls
        if (!hasEnded) return branches.untilMs()
        return branches.hasLosers && unreachedStep(journal, this.undos) !== undefined
          ? branches.losersUntilMs()
          : 0
      },
    })
    this.#timeline = new RaceTimeline(context.runtime, this.#underWay, {
      readInbox: () => this.heard(),
      hasCompletions: () => this.#completions.isBusy,
      branches: this.#calls.branches,
    })
    this.#completions = new CompletionOrder(context.runtime, this.#underWay, {
      steps: journal.steps,
      isAsked: (name) => this.undos.has(name),
      onEmpty: () => this.#lookAgain(),
    })
    this.#mailbox = new Mailbox(journal, () => this.#nowMs())
    this.#order = Math.max(0, ...[...journal.steps.values()].map(({ order }) => order + 1))
  }

  get id(): string {
    return this.#journal.held.id
  }

  /** Settles when the function has ended and nothing of it is under way, or when it can only wait. */
  async run(body: (steps: Steps) => unknown): Promise<Outcome> {
    if (this.#replayed === undefined) this.#heedCancellation()
    void this.#calls
      .runBody(() => body(this))
      .then(
        (result) => this.#underWay.returned(result),
        (error) => this.#retriesAfter(error) || this.#underWay.threw(error),
      )
    const outcome = await this.#underWay.outcome
    this.#timeline.close()
    if (outcome.kind === 'threw' && this.#replayed === undefined) await this.#calls.interrupt(outcome.error)
    this.#calls.end()
    return outcome
  }

  /** Settles when it has told how all steps are undone that it was to replay. */
  get replayed(): Promise<void> {
    return this.#isReplayed.promise
  }

  /** Whether this is what the run ended with because of `run.cancel`, which is not a failure. */
  isCancellation(error: unknown): boolean {
    return error !== undefined && error === this.#cancellation
  }

  /** For how long no handler has run and nothing was written. */
  get idleMs(): number {
    return this.#underWay.idleMs
  }

  /** Whether the function waits for a lock, or runs code other than steps inside one. */
  get isInLock(): boolean {
    return this.#calls.locks.isBusy
  }

  /** Begins nothing more: the saga is put away as soon as nothing is under way, and goes on elsewhere. */
  stop(): void {
    this.#underWay.stop()
  }

  /** Somebody has told the saga something. */
  async heard(): Promise<void> {
    await this.#underWay.busily(() => this.#journal.persistently(() => this.#journal.readInbox()))
    if (this.#replayed === undefined) this.#heedCancellation()
    this.#wakeReceivers()
  }

  step<Result>(
    name: string,
    run: (step: Step) => Result | Promise<Result>,
    given: StepOptions<Result> = {},
  ): Promise<Result> {
    const options = { ...given }
    return this.#track(name, async (call) => {
      if (this.#journal.steps.get(name)?.end === undefined) checkStep(this.#context, name, run, given)
      const known = this.#ask(call, compensationOf(options))
      if (known?.end !== undefined) return this.#result(call, known, options.schema)
      let note = await this.#begin(call, known, options.undo && { undo: 'asked' })
      while (note.end === undefined) {
        if (note.untilMs !== undefined) await this.#until(call, note, 'retry')
        await this.#mayBegin(call)
        note = await this.#underWay.busily(() => this.#try(call, note, run, options))
      }
      return this.#decode(call, await this.#recorded(call, note, 'ended'), options.schema)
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
      const known = this.#ask(call)
      if (known?.end !== undefined) return this.#result(call, known, schema)
      const untilMs = this.#mailbox.deadline(sentAs, waitMs)
      const note = await this.#begin(call, known, {
        untilMs,
        ...(untilMs < NEVER && !known && this.#lagOf(call)),
      })
      const end = await this.#receive(call, note, sentAs, async ({ data }) => {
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
      const known = this.#ask(
        call,
        compensationOf({ undo: () => undoChild(this.#context, kind.name, child) }),
      )
      if (known?.end !== undefined) return this.#result<Result>(call, known)
      const note = await this.#startChild(call, known, kind, input)
      const end = await this.#receive(call, note, endMessage(name), async ({ data }) => ({
        end: isKeptEnd(data) ? await this.#endOf(kind.name, child.id) : (data as StepEnd),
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
      const known = this.#ask(call)
      const winner = (known?.end as { readonly result?: string } | undefined)?.result
      const race: Race = { name, winner, decidedAtMs: known?.endedAt }
      const values = new Map(
        Object.entries(functions).map(([key, run]) => [
          key,
          this.#runBranch(call, { outer: call.frame.branch, race, key }, run),
        ]),
      )
      if (winner === undefined) await this.#decide(call, race, values)
      const value = values.get(race.winner!)
      await Promise.allSettled([value])
      // Not earlier, because the steps of the winner must not wait for their own race.
      if (winner !== undefined) this.#completions.expect(call, known!)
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
      const note = this.#journal.steps.get(earlier.name)
      if (note !== undefined) await this.#recorded({ name: earlier.name, frame: { ...frame, branch } }, note)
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
  async #sleep(call: PendingCall, plan: () => Pick<StepNote, 'lagMs' | 'untilMs'>): Promise<void> {
    const { name, frame } = call
    const wanted = this.#journal.steps.has(name) ? {} : { ...plan(), kind: 'sleep' as const }
    const known = this.#ask(call)
    if (known?.end !== undefined) return void (await this.#result(call, known))
    if (known !== undefined && this.#hasSlept(known, frame.branch))
      return this.#completions.expect(call, known)
    const note = await this.#begin(call, known, wanted)
    if (isRacing(frame.branch) || note.untilMs! > this.#nowMs()) await this.#until(call, note, 'timer')
    const ended: StepNote = this.#completions.ranked(call, { ...note, end: {}, endedAt: note.untilMs! })
    // A replay must know if it ended out of turn, and whether a branch that loses later got past it.
    if (frame.branch !== undefined || ended.rank !== undefined)
      await this.#write(() => this.#journal.write(name, ended))
  }

  /** For a sleep that has begun, and whose end is not recorded. */
  #hasSlept({ untilMs = 0, kind }: StepNote, branch: Branch | undefined): boolean {
    const lost = lostBranch(branch)
    // A sleep without `kind` was stored by a release that recorded no ends of sleeps.
    if (lost !== undefined) return kind === undefined && untilMs <= (lost.race.decidedAtMs ?? 0)
    // What comes after it is to be undone, and was begun.
    if (this.#replayed !== undefined) return true
    return !isRacing(branch) && untilMs <= this.#nowMs()
  }

  async #startChild(
    call: PendingCall,
    known: StepNote | undefined,
    kind: SagaKind,
    input: unknown,
  ): Promise<StepNote> {
    const { saga, id, claim } = this.#journal.held
    const child = { id: childId(id, call.name), input, parent: { saga, id, step: call.name } }
    const wanted = { undo: 'asked' as const, untilMs: NEVER, ...(!known && this.#lagOf(call)) }
    const creating = Promise.allSettled([newSaga(kind, child)])
    if (this.#replayed !== undefined) return never()
    const [[created], hasStarted] = await this.#write(async () => {
      const read = () => kind.context.store.get(rowKey(kind.name, 'run', child.id))
      const hasEnded = this.#mailbox.next(endMessage(call.name)) !== undefined
      return [
        await creating,
        known !== undefined && (hasEnded || (await this.#journal.persistently(read)).exists),
      ] as const
    })
    if (hasStarted) return this.#begin(call, known, wanted)
    if (created.status === 'rejected') throw created.reason
    const note = await this.#begin(call, known, wanted)
    await this.#write(() =>
      this.#journal.persistently(() => startSaga(kind.context, created.value, { holding: claim })),
    )
    return note
  }

  #endOf(saga: string, id: string): Promise<StepEnd> {
    return this.#underWay.busily(async () => {
      const stored = await this.#journal.persistently(() => this.#context.store.get(rowKey(saga, 'end', id)))
      const name = `${saga}/${id}`
      return stored.exists ? readEnd(stored, name) : { failed: { message: `the saga ${name} was removed` } }
    })
  }

  #track<Result>(name: string, run: (call: PendingCall) => Promise<Result>): Promise<Result> {
    return this.#calls.track(name, (call) => {
      const { handler } = call.frame
      // The branch of this call is no longer active, so its rivals may continue.
      this.#lookAgain()
      if (handler === undefined) return run(call).finally(() => this.#completions.turn(call))
      const before = this.#nested.get(name)
      const outer = before?.call.frame.handler
      const again = (): Promise<Result> => {
        this.undos.delete(name)
        return run(call)
      }
      const result =
        outer !== handler && outer?.step === handler.step ? before!.settled.then(again) : run(call)
      this.#nested.set(name, { call, settled: Promise.allSettled([result]) })
      return result
    })
  }

  /** Stops the run if code between steps has failed where an earlier run got further: with `lock`, into that lock. */
  #retriesAfter(error: unknown, lock?: string): boolean {
    const step = unreachedStep(this.#journal, this.undos, lock)
    if (step === undefined || !this.#isRetried?.(error)) return false
    this.replayFailure ??= { error, step }
    this.stop()
    return true
  }

  /** A name stands for one step: what is kept under it must not be given to another one. */
  #ask({ name, frame }: PendingCall, undo?: Compensation): StepNote | undefined {
    checkStepName(name)
    if (this.undos.has(name)) {
      refuseArgument(
        `two steps of the saga are called ${JSON.stringify(name)}`,
        'give each its own name; in a loop, put the item into it',
      )
    }
    if (this.undos.size >= STEPS_MAX) {
      refuseArgument(`the saga has more than ${STEPS_MAX} steps`, 'divide it into several sagas')
    }
    if (undo !== undefined && frame.handler !== undefined) {
      const problem = `the step ${name} is nested inside the step ${frame.handler.step}, so it cannot be compensated after a suspension or a restart`
      this.#calls.warnOnce('nested-step', name, `${problem}: call it from the saga function`)
    }
    const run = (step: Step) =>
      this.#calls.runHandler({ step: name, isUndo: true, signal: step.signal }, () => undo!.run(step))
    this.undos.set(name, undo && { ...undo, run })
    if (undo !== undefined && this.#replayed?.delete(name) && this.#replayed.size === 0) {
      this.#isReplayed.resolve()
    }
    return this.#journal.steps.get(name)
  }

  /** What has to be known of a step before it begins is written now, unless it was before. */
  async #begin(
    call: PendingCall,
    known: StepNote | undefined,
    wanted: Partial<StepNote> = {},
  ): Promise<StepNote> {
    if (this.#replayed !== undefined) return never()
    const inside = call.frame.handler?.step
    const locks = withOuter(call.frame.lock).map(({ name }) => name)
    const note = {
      ...wanted,
      ...(known ?? {
        order: this.#order++,
        beganAt: this.#nowMs(),
        ...(inside && { inside }),
        ...(locks.length > 0 && { locks }),
      }),
    }
    await this.#mayBegin(call)
    if (Object.keys(wanted).some((field) => known === undefined || !(field in known))) {
      await this.#write(() => this.#journal.write(call.name, note))
    }
    return note
  }

  /** Never settles when the saga is put away, has failed, or another branch was faster. */
  async #mayBegin(call: PendingCall): Promise<void> {
    this.#calls.throwIfInterrupted(call)
    if (hasLost(call.frame.branch)) return never()
    if (this.#underWay.isOver && !isNested(call))
      await this.#underWay.until(call.name, this.#nowMs(), { isRetry: true })
  }

  /** The result of a step that an earlier run recorded. */
  async #result<Result>(call: PendingCall, note: StepNote, schema?: StandardSchema<Result>): Promise<Result> {
    this.#completions.expect(call, note)
    return this.#decode(call, await this.#recorded(call, note), schema)
  }

  #decode<Result>(call: PendingCall, end: StepEnd, schema?: StandardSchema<Result>): Promise<Result> {
    call.isDecoding = true
    this.#calls.branches.resumed(call.frame.branch)
    return resultOf(call.name, end, schema).finally(() => this.#lookAgain())
  }

  /** Returns how a step ended. In an undecided race it first waits for the events that happened earlier. */
  async #recorded(
    { name, frame: { branch } }: Pick<PendingCall, 'frame' | 'name'>,
    note: StepNote,
    kind: Waiter['kind'] = 'recorded',
  ): Promise<StepEnd> {
    const { end, occurredAt, endedAt, untilMs, beganAt, lagMs } = note
    if (!this.#isRacing(branch)) return end!
    // The clock of the worker that recorded it may have been ahead.
    const realMs = Math.min(occurredAt ?? endedAt ?? untilMs ?? beganAt, this.#nowMs())
    await this.#timeline.turn({
      name,
      branch,
      kind,
      moment: () => ({ realMs, lagMs, position: Number.MIN_SAFE_INTEGER, rank: rankOf(note) }),
    })
    return end!
  }

  /** Waits until the note's `untilMs`. With `next`, a message ends the wait earlier. */
  #until(
    call: PendingCall,
    { untilMs, lagMs }: StepNote,
    kind: Waiter['kind'],
    next?: () => Moment | undefined,
  ): Promise<void> {
    const { name, frame } = call
    const { branch } = frame
    if (isRacing(branch)) {
      return this.#timeline.turn({
        name,
        branch,
        kind,
        moment: () => next?.() ?? timerMoment(untilMs!, lagMs),
      })
    }
    const flags = {
      isRetry: kind === 'retry',
      isForMessage: kind === 'message',
      isNested: () => isNested(call),
    }
    return this.#underWay.until(name, untilMs!, { ...flags, isOver: () => hasLost(branch) })
  }

  /** Waits for a message that was sent by the note's `untilMs`. `read` throws for one that is not acceptable. */
  async #receive(
    call: PendingCall,
    note: StepNote,
    messageName: string,
    read: (delivery: Delivery) => Promise<Partial<StepNote>>,
  ): Promise<StepEnd> {
    const { name } = call
    const next = () => this.#mailbox.next(messageName, note.untilMs)
    const isChild = messageName === endMessage(name)
    const moment = (): Moment | undefined => {
      const found = next()
      return found && { realMs: found.sentAtMs, position: found.position, lagMs: isChild ? note.lagMs : 0 }
    }
    const isLate = (): boolean => note.untilMs! <= this.#nowMs()
    while (note.end === undefined) {
      if (isRacing(call.frame.branch) || !(next() || isLate()))
        await this.#until(call, note, 'message', moment)
      await this.#mayBegin(call)
      const delivery = next()
      if (delivery !== undefined)
        note = (await this.#write(() => this.#take(call, note, delivery, read))) ?? note
      else if (isLate()) {
        const failed = { message: `nobody has sent ${name} in time`, code: 'not-acquired' }
        const ended = { ...note, end: { failed }, endedAt: this.#nowMs(), occurredAt: note.untilMs }
        const late = this.#completions.ranked(call, ended)
        // The write compares the inbox, because a message that was sent in time may have arrived just now.
        if (await this.#write(() => this.#journal.take(name, late, undefined))) note = late
      }
      if (note.end === undefined) this.#completions.withdraw(call)
    }
    return note.end
  }

  async #take(
    call: PendingCall,
    note: StepNote,
    delivery: Delivery,
    read: (delivery: Delivery) => Promise<Partial<StepNote>>,
  ): Promise<StepNote | undefined> {
    const { name } = call
    const next = await read(delivery).then(
      (fields): StepNote => ({ ...note, ...fields, endedAt: this.#nowMs(), occurredAt: delivery.sentAtMs }),
      (err: unknown): StepNote => {
        const where = `saga ${this.#journal.held.saga}/${this.id}`
        const error = `a message was refused: ${errorText(err)}`
        logOf(this.#context).warn(
          { event: 'message-refused', where, step: name, err },
          `${where}: step ${name}: ${error}`,
        )
        return { ...note, error }
      },
    )
    return this.#mailbox.take(name, this.#completions.ranked(call, next), delivery)
  }

  async #try(
    call: PendingCall,
    before: StepNote,
    run: (step: Step) => unknown,
    options: StepOptions,
  ): Promise<StepNote> {
    const { name } = call
    const { lagMs } = this.#lagOf(call)
    const enter = <Result>({ signal }: Step, inside: () => Result | Promise<Result>) =>
      this.#calls.runHandler({ step: name, isUndo: false, signal }, inside)
    const attempt = { name, note: { ...before, lagMs }, run, enter, options, signal: this.#underWay.signal }
    call.isRunning = true
    try {
      const attempted = await this.#timeline.whileRunning(lagMs ?? 0, () =>
        attemptStep(this.#context, this.#journal, attempt),
      )
      if (attempted === undefined) return before
      const next = this.#completions.ranked(call, attempted)
      await this.#timeline.whileWriting(() => this.#journal.write(name, next))
      if (this.#isStepwise) this.#underWay.stop()
      return next
    } finally {
      call.isRunning = false
      this.#calls.locks.releaseAbandoned()
    }
  }

  #write<Value>(write: () => Promise<Value>): Promise<Value> {
    return this.#underWay.busily(() => this.#timeline.whileWriting(write))
  }

  #isRacing(branch: Branch | undefined): boolean {
    return this.#replayed === undefined && isRacing(branch)
  }

  #lagOf({ frame }: PendingCall): Pick<StepNote, 'lagMs'> {
    const lagMs = isRacing(frame.branch) ? this.#timeline.lagMs : 0
    return lagMs === 0 ? {} : { lagMs }
  }

  /** Something that held back the races, or the end of the run, may be over. */
  #lookAgain(): void {
    this.#timeline.advance()
    this.#underWay.settleIfHeld()
  }

  #wakeReceivers(): void {
    this.#underWay.heard()
    this.#timeline.advance()
  }

  #heedCancellation(): void {
    const { cancel } = this.#journal.inbox
    if (cancel !== undefined) this.#underWay.threw((this.#cancellation ??= new Error(cancel)))
  }

  #nowMs(): number {
    return this.#context.runtime.clock.wallMs()
  }
}

/** A worker that stops waits for the handlers that are running, so the steps that they call must continue. */
const isNested = ({ frame: { handler } }: PendingCall): boolean =>
  handler?.isOver === false && !handler.signal.aborted
