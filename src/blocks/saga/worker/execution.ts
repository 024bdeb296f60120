import type { Version } from '../../../ports/key-value/version.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import { readBySchema } from '../../keyspace/read-by-schema.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'
import type { Compensation } from '../attempt/compensation.ts'
import { failedStepsIn } from '../attempt/step-result.ts'
import type { UndoOn } from '../attempt/undo-on.ts'
import { hasLost, lostBranch } from '../execution/call-frame.ts'
import type { ExecutionOptions } from '../execution/execution-options.ts'
import { never, type Outcome } from '../execution/in-flight.ts'
import type { ReplayFailure } from '../execution/replay-failure.ts'
import { stalledAt, unseenStep } from '../execution/stalled-replay.ts'
import { StepScheduler } from '../execution/step-scheduler.ts'
import { abandon } from '../step/abandon.ts'
import { callChild } from '../step/call-child.ts'
import { checkDelay, timeOf } from '../step/check-steps.ts'
import { type Continuation, continueAsNew } from '../step/continue-as-new.ts'
import { jobsStep } from '../step/jobs-step.ts'
import { messagesStep } from '../step/messages-step.ts'
import { Patches } from '../step/patched.ts'
import { raceStep } from '../step/race-step.ts'
import { receiveStep } from '../step/receive-step.ts'
import { refuseOpenQuestions } from '../step/refuse-question.ts'
import { report } from '../step/report.ts'
import { runStep } from '../step/run-step.ts'
import { sleepStep } from '../step/sleep-step.ts'
import type { ChildOptions, JobsOptions, ReceiveOptions, Step, StepOptions, Steps, Winner } from '../steps.ts'
import type { Journal } from '../storage/journal.ts'
import { hasFailed, isAnswer, NEVER, type RunRecord, rootOf, type StepRecord } from '../storage/saga-rows.ts'
import { withKeyUsedAt } from '../storage/step-transitions.ts'
import { logDroppedMessages } from './log-dropped-messages.ts'

const METHODS = [
  'step',
  'sleep',
  'sleepUntil',
  'receive',
  'call',
  'race',
  'jobs',
  'continueAsNew',
  'patched',
  'messages',
  'report',
] as const
const NEXT_STEPS_MAX = 8

/**
 * One run of a saga function, from its beginning. Recorded steps return their stored results, and the others are
 * executed. A step that is waiting when the saga is suspended never returns: the next run calls it again.
 */
export class Execution implements Steps {
  readonly id: string
  /** The steps that had not returned when the function threw. */
  interruptedSteps: ReadonlySet<string> = new Set()
  readonly #scheduler: StepScheduler
  readonly #encodeInput: ExecutionOptions['encodeInput']
  readonly #patches: Patches
  #continuation: Continuation | undefined
  #outcome: Outcome | undefined

  constructor(context: BlockContext, journal: Journal, options: ExecutionOptions) {
    this.id = journal.claimed.id
    this.#encodeInput = options.encodeInput
    this.#scheduler = new StepScheduler(context, journal, options)
    this.#patches = new Patches(this.#scheduler)
    // Bound, so that a saga function may destructure its `steps`.
    for (const name of METHODS) this[name] = this[name].bind(this) as never
  }

  /** The compensation, if any, of each step that this run has called, by step name. */
  get compensations(): ReadonlyMap<string, Compensation | undefined> {
    return this.#scheduler.compensations
  }

  get undoOn(): UndoOn {
    return this.#scheduler.undoOn
  }

  /** The error that stopped this replay, if the saga is to be retried later instead of compensated. */
  get replayFailure(): ReplayFailure | undefined {
    return this.#scheduler.replayFailure
  }

  /**
   * Runs the saga function. Resolves when it has ended and nothing is in flight, or when all that it can do is wait for
   * a timer or a message.
   */
  async run(body: (steps: Steps) => unknown): Promise<Outcome> {
    if (!this.#scheduler.isReplayOnly) this.#scheduler.checkCancellation()
    void this.#scheduler.calls
      .runBody(() => body(this))
      .then(
        (result) => this.#scheduler.inFlight.returned(result),
        (error) => this.#scheduler.retriesAfter(error) || this.#scheduler.inFlight.threw(error),
      )
    const outcome = this.#unlessInPast(await this.#scheduler.inFlight.outcome)
    if (outcome.kind === 'threw') this.interruptedSteps = this.#scheduler.calls.pendingNames
    this.#scheduler.timelines.close()
    const { isLive } = this.#scheduler
    if (outcome.kind === 'threw' && isLive) await this.#scheduler.calls.interrupt(outcome.error)
    if (outcome.kind === 'returned' && isLive) this.#scheduler.calls.returned((step) => this.isAsleep(step))
    if (outcome.kind === 'returned' && isLive) logDroppedMessages(this.#scheduler)
    this.#scheduler.calls.end()
    this.#outcome = outcome
    if (outcome.kind !== 'returned' || this.#continuation === undefined) return outcome
    return { kind: 'returned', result: this.#continuation }
  }

  /** Turns an outcome that would rewrite the run's past into a replay failure. */
  #unlessInPast(outcome: Outcome): Outcome {
    const scheduler = this.#scheduler
    const { held, stopPoint } = scheduler
    const change = this.#changeOf(outcome)
    if (change === undefined) return outcome
    const step = (stopPoint.isReached ? undefined : stopPoint.step) ?? held.expected
    const instead = (held.expected ?? step) === step ? '' : ` where the run has recorded ${held.expected},`
    if (!scheduler.failReplay(undefined, step, { change: change + instead })) return outcome
    return { kind: 'waits', untilMs: scheduler.nowMs(), for: [] }
  }

  #changeOf(outcome: Outcome): string | undefined {
    const { held, isInPast } = this.#scheduler
    switch (outcome.kind) {
      case 'returned':
        if (!isInPast) return held.change
        return held.change ?? (this.#continuation === undefined ? 'returns' : 'calls continueAsNew')
      case 'threw':
        if (this.isCancellation(outcome.error)) return undefined
        return held.change ?? (isInPast ? `fails (${errorText(outcome.error)})` : undefined)
      case 'waits':
        return outcome.isStopped ? undefined : held.change
      case 'lost':
        return undefined
    }
  }

  /** A new step that may not begin, because it is in the run's past. */
  get addedStep(): string | undefined {
    return this.#scheduler.held.first?.name
  }

  get stalledAt(): string | undefined {
    return stalledAt(this.#scheduler)
  }

  get unseenStep(): string | undefined {
    return unseenStep(this.#scheduler)
  }

  refuseOpenQuestions(): Promise<void> {
    return refuseOpenQuestions(this.#scheduler)
  }

  /** See `StopPoint.missingWait`. */
  get missingWait(): string | undefined {
    return this.#scheduler.isInPast ? this.#scheduler.stopPoint.missingWait : undefined
  }

  /** The steps that the function has called after one of these steps, given by `order`, threw. */
  stepsCalledAfter(failed: readonly number[]): string[] {
    const { calledBeforeFailure, compensations, journal } = this.#scheduler
    const counts = [...calledBeforeFailure].flatMap(([name, count]) =>
      failed.includes(journal.steps.get(name)!.order) ? count : [],
    )
    return [...compensations.keys()].slice(Math.min(compensations.size, ...counts))
  }

  /** Applies `ifAbandoned` to the children and jobs that a function which has returned leaves behind. */
  async abandonPending(): Promise<void> {
    for (const call of this.#scheduler.calls.pending) await abandon(this.#scheduler, call)
  }

  /**
   * An added step at which the replay of a losing branch has stopped, with recorded steps of that race still ahead. The
   * function then misses what the rest of the branch did.
   */
  get addedStepOfLoser(): string | undefined {
    const { calls, journal, compensations } = this.#scheduler
    const unreached = [...journal.steps].filter(
      ([name, { inside, end }]) => end && !inside && !compensations.has(name),
    )
    return calls.pending.find(({ name, frame }) => {
      const race = lostBranch(frame.branch)?.race.name
      const { firstOrder = Infinity, order = 0 } = journal.steps.get(race ?? '') ?? {}
      return (
        !journal.steps.has(name) &&
        unreached.some(([, each]) => each.order >= firstOrder && each.order < order)
      )
    })?.name
  }

  /** Gives up a replay that has ended. Its `catch` and `finally` blocks run, but no step does. */
  discard(): void {
    this.stop()
    this.#scheduler.calls.discard()
    this.#scheduler.calls.unwind({ isSuspended: false })
  }

  /**
   * Makes the function return what it holds, once the worker has no more use for it or its compensations. After a
   * shutdown or a lost claim it is left alone, because it was interrupted at an arbitrary point.
   */
  unwind(): void {
    const { calls, isReplayOnly } = this.#scheduler
    const outcome = this.#outcome
    if (outcome?.kind === 'returned' || outcome?.kind === 'threw') calls.unwind({ isSuspended: false })
    else if (isReplayOnly) this.discard()
    else if (outcome?.kind === 'waits' && !outcome.isStopped) calls.unwind({ isSuspended: true })
  }

  /** Whether the function has yet to get back to where an earlier run was. */
  get isBehind(): boolean {
    return this.#scheduler.isBehind
  }

  /** The steps that threw, after which the function went on to another step. */
  get handledFailures(): ReadonlySet<string> {
    return this.#scheduler.handledFailures
  }

  isAsleep(step: string): boolean {
    const { journal, calls } = this.#scheduler
    return journal.steps.get(step)?.kind === 'sleep' && calls.pendingNames.has(step)
  }

  /** Resolves when the compensations that its mode needs are ready to run. */
  get replayed(): Promise<void> {
    return this.#scheduler.replayed
  }

  /** Decodes the input. `start` has validated it, so a failure means that this worker has another schema. */
  async readInput(schema: StandardSchema<unknown>, input: unknown): Promise<unknown> {
    try {
      return await readBySchema(schema, input)
    } catch (error) {
      if (this.#scheduler.failReplay(error, undefined)) return never()
      throw error
    }
  }

  /** The frontier of a saga that now waits for these steps. It moves only once the function is back at the previous one. */
  frontierAt(waits: readonly string[]): RunRecord['frontier'] {
    const { journal, stopPoint, nextOrder } = this.#scheduler
    if (this.addedStep !== undefined || !(stopPoint.isReached || stopPoint.isWaived))
      return journal.run.frontier
    // A worker that stops may find the function between two steps, before it has continued from the previous point.
    if (waits.length === 0 && !stopPoint.isPassed) return journal.run.frontier
    const next = waits.filter((name) => !journal.steps.has(name)).slice(0, NEXT_STEPS_MAX)
    return {
      generation: journal.run.generation,
      orders: waits.flatMap((name) => journal.steps.get(name)?.order ?? []),
      next: next.length > 0 ? next : undefined,
      nextOrder,
    }
  }

  /** Checks again whether the run may stay in memory. */
  reconsider(): void {
    this.#scheduler.inFlight.settle()
  }

  /** Makes the run wait for a write of its worker. If that fails, the run ends as `lost`. */
  track(write: () => Promise<void>): Promise<void> {
    return this.#scheduler.inFlight.track(write)
  }

  /** Prepares to mark the run as stuck. An aborted attempt may have had its effect, so its step needs a record to keep its key and its order. */
  async recordAborted(): Promise<void> {
    const { journal, aborted } = this.#scheduler
    for (const [name, record] of aborted) {
      const stored = journal.steps.get(name)
      if (stored === undefined || stored.keyUsedAt !== record.keyUsedAt)
        await journal.write(name, withKeyUsedAt(stored ?? record, record.keyUsedAt))
    }
  }

  /** The failed steps that a retry reopens, by `order`: those that caused the error, and those that the function has not handled. */
  stepsToReopen(error: unknown): number[] {
    const { journal, handledFailures } = this.#scheduler
    const causes = new Set(failedStepsIn(error))
    const failed = [...journal.steps].filter(([, record]) => hasFailed(record))
    // If a timeout or a business error was not handled after all, it fails the run by itself once the cause is gone.
    const isUnhandled = (name: string, record: StepRecord): boolean =>
      !handledFailures.has(name) && !(causes.size > 0 && isAnswer(record))
    const open = new Set(
      failed
        .filter(([name, record]) => causes.has(name) || isUnhandled(name, record))
        .map(([, record]) => record),
    )
    return failed.flatMap(([, record]) => {
      const root = rootOf(journal.steps, record)
      return open.has(root) || root.end === undefined ? [record.order] : []
    })
  }

  /** The races that this error of the function has decided by failing a branch. */
  racesToReopen(error: unknown): string[] {
    const { journal, failedRaces, handledFailures } = this.#scheduler
    const { steps } = journal
    // A losing branch cannot resume once another step has taken over its message.
    const taken = [...steps.values()].flatMap(({ takenFrom = [] }) => takenFrom)
    const closed = taken.flatMap((name) => steps.get(name)?.received?.branches.map(([race]) => race) ?? [])
    return [...failedRaces].flatMap(([name, thrown]) => {
      const isCause = thrown === error && !handledFailures.has(name)
      return isCause && !closed.includes(name) ? name : []
    })
  }

  /** Whether the failure of the run has aborted the handler of a step with `attempts`. */
  get hasAbortedLimitedStep(): boolean {
    return this.#scheduler.hasAbortedLimitedStep
  }

  /** When to offer the messages that this run has refused to another worker's schema. */
  get reofferAtMs(): number {
    return this.#scheduler.mailbox.reofferAtMs
  }

  /** When to offer the messages that a waiting loop does not list to another worker's code. */
  get reofferUnlistedAtMs(): number {
    const { calls, mailbox } = this.#scheduler
    const isAtTurn = calls.pending.some(({ isTurn, frame }) => isTurn && !hasLost(frame.branch))
    const sentAt = isAtTurn ? mailbox.waiting.at(-1)?.sentAt : undefined
    return sentAt === undefined ? NEVER : mailbox.nextOfferMs(sentAt)
  }

  /** Whether the run ended with this error because of `run.cancel`, which is not a failure. */
  isCancellation(error: unknown): boolean {
    return error !== undefined && error === this.#scheduler.cancellation
  }

  /** The time since a step handler last ran or anything was written to the store. */
  get idleMs(): number {
    // A run with held calls gives up its slot by itself.
    return this.addedStep === undefined ? this.#scheduler.inFlight.idleMs : 0
  }

  /** Whether the saga function waits for a lock, or runs code other than steps while it holds one. */
  get isInLock(): boolean {
    return this.#scheduler.calls.locks.isBusy
  }

  /** Stops this run of the saga from starting further steps. The run ends as soon as nothing is in flight. */
  stop(): void {
    this.#scheduler.inFlight.stop()
  }

  /** Reads the inbox again, after a message or a cancellation may have arrived. */
  onMessage(reported?: Version): Promise<void> {
    return this.#scheduler.onMessage(reported)
  }

  step<Result>(
    name: string,
    run: (step: Step) => Result | Promise<Result>,
    options?: StepOptions<Result>,
  ): Promise<Result> {
    return runStep(this.#scheduler, name, run, options)
  }

  sleep(name: string, delayMs: number): Promise<void> {
    return this.#scheduler.track(name, (call) =>
      sleepStep(this.#scheduler, call, () => ({
        untilMs: Math.ceil(this.#scheduler.nowMs() + checkDelay(delayMs)),
        ...this.#scheduler.lagOf(call),
      })),
    )
  }

  sleepUntil(name: string, time: Parameters<Steps['sleepUntil']>[1]): Promise<void> {
    return this.#scheduler.track(name, (call) =>
      sleepStep(this.#scheduler, call, () => ({ untilMs: timeOf(time) })),
    )
  }

  receive<Message>(name: string, options?: ReceiveOptions<Message>): Promise<Message> {
    return receiveStep(this.#scheduler, name, options)
  }

  // The messages are typed `never` here, because `Steps` gives them their real types.
  messages(name: string, names: readonly string[], options?: object): AsyncIterable<never> {
    return messagesStep(this.#scheduler, name, names, options) as AsyncIterable<never>
  }

  report(progress: unknown): Promise<void> {
    return report(this.#scheduler, progress)
  }

  call<Input, Result>(name: string, saga: unknown, input: Input, options?: ChildOptions): Promise<Result> {
    return callChild(this.#scheduler, name, saga, input, options)
  }

  race<const Branches extends Readonly<Record<string, () => unknown>>>(
    name: string,
    functions: Branches,
  ): Promise<Winner<Branches>> {
    return raceStep(this.#scheduler, name, functions)
  }

  // Implements `steps.jobs`. The result is typed `never` here, because the overloads in `Steps` give it its real type.
  jobs(name: string, queue: unknown, inputs: readonly unknown[], options: JobsOptions = {}): Promise<never> {
    return jobsStep(this.#scheduler, { name, queue, inputs, options }) as Promise<never>
  }

  patched(name: string): Promise<boolean> {
    return this.#patches.isPatched(name)
  }

  continueAsNew(input?: unknown): Promise<never> {
    return continueAsNew(
      this.#scheduler,
      () => this.#encodeInput(input),
      (continuation) => (this.#continuation ??= continuation),
    )
  }
}
