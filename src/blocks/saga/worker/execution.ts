import type { BlockContext } from '../../core/block-context.ts'
import { readBySchema } from '../../keyspace/read-by-schema.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'
import type { Compensation } from '../attempt/compensation.ts'
import { failedStepsIn } from '../attempt/step-result.ts'
import { never, type Outcome } from '../execution/in-flight.ts'
import { frontierOf, type ReplayFailure } from '../execution/replay-failure.ts'
import { type ExecutionOptions, StepScheduler } from '../execution/step-scheduler.ts'
import { callChild } from '../step/call-child.ts'
import { checkDelay, timeOf } from '../step/check-steps.ts'
import { type Continuation, continueAsNew } from '../step/continue-as-new.ts'
import { jobsStep } from '../step/jobs-step.ts'
import { raceStep } from '../step/race-step.ts'
import { receiveStep } from '../step/receive-step.ts'
import { runStep } from '../step/run-step.ts'
import { sleepStep } from '../step/sleep-step.ts'
import type { JobsOptions, ReceiveOptions, Step, StepOptions, Steps, Winner } from '../steps.ts'
import type { Journal } from '../storage/journal.ts'
import { hasFailed, type RunRecord, rootOf } from '../storage/saga-rows.ts'

const METHODS = ['step', 'sleep', 'sleepUntil', 'receive', 'call', 'race', 'jobs', 'continueAsNew'] as const

/**
 * One run of a saga function, from its beginning. Recorded steps return their stored results, and the others are
 * executed. A step that is waiting when the saga is suspended never returns: the next run calls it again.
 */
export class Execution implements Steps {
  readonly id: string
  readonly #scheduler: StepScheduler
  readonly #encodeInput: ExecutionOptions['encodeInput']
  #continuation: Continuation | undefined

  constructor(context: BlockContext, journal: Journal, options: ExecutionOptions) {
    this.id = journal.claimed.id
    this.#encodeInput = options.encodeInput
    this.#scheduler = new StepScheduler(context, journal, options)
    // Bound, so that a saga function may destructure its `steps`.
    for (const name of METHODS) this[name] = this[name].bind(this) as never
  }

  /** The compensation, if any, of each step that this run has called, by step name. */
  get compensations(): ReadonlyMap<string, Compensation | undefined> {
    return this.#scheduler.compensations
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
    const outcome = await this.#scheduler.inFlight.outcome
    this.#scheduler.timeline.close()
    if (outcome.kind === 'threw' && !this.#scheduler.isReplayOnly)
      await this.#scheduler.calls.interrupt(outcome.error)
    if (outcome.kind === 'returned' && !this.#scheduler.isReplayOnly)
      this.#scheduler.calls.returned((step) => this.isAsleep(step))
    this.#scheduler.calls.end()
    if (outcome.kind !== 'returned' || this.#continuation === undefined) return outcome
    return { kind: 'returned', result: this.#continuation }
  }

  /** Whether the function has yet to get back to where an earlier run was. */
  get isBehind(): boolean {
    return this.#scheduler.isBehind
  }

  /** Whether the step threw, and the function then went on to another step. */
  hasHandledFailure(step: string): boolean {
    return this.#scheduler.handledFailures.has(step)
  }

  isAsleep(step: string): boolean {
    const { journal, calls } = this.#scheduler
    return journal.steps.get(step)?.kind === 'sleep' && calls.pendingNames.has(step)
  }

  /** Resolves when the compensations of the steps in the option `replayed` are ready to run. */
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

  /** The frontier of a saga that now waits for these steps. It moves only once the function is past the previous one. */
  nextFrontier(waits: readonly string[]): RunRecord['frontier'] {
    const { journal } = this.#scheduler
    const previous = frontierOf(journal)
    if (previous.length > 0 && !previous.some(this.#scheduler.returnedSteps())) return journal.run.frontier
    return {
      generation: journal.run.generation,
      orders: waits.flatMap((name) => journal.steps.get(name)?.order ?? []),
    }
  }

  /**
   * Prepares to hold the run after this error. Returns the failed steps that a retry reopens, by `order`: those that
   * caused the error, and those that the function has not handled.
   */
  async prepareHold(error: unknown): Promise<number[]> {
    const { journal, aborted, handledFailures } = this.#scheduler
    // An aborted attempt may have had its effect, so its step needs a record to keep its key and its order.
    for (const [name, record] of aborted) {
      const stored = journal.steps.get(name)
      if (stored === undefined || stored.keyUsedAt !== record.keyUsedAt)
        await journal.write(name, { ...(stored ?? record), keyUsedAt: record.keyUsedAt })
    }
    const causes = new Set(failedStepsIn(error))
    const failed = [...journal.steps].filter(([, record]) => hasFailed(record))
    const open = new Set(
      failed.filter(([name]) => causes.has(name) || !handledFailures.has(name)).map(([, record]) => record),
    )
    return failed.flatMap(([, record]) => {
      const root = rootOf(journal.steps, record)
      return open.has(root) || root.end === undefined ? [record.order] : []
    })
  }

  /** When to offer the messages that this run has refused to another worker's schema. */
  get reofferAtMs(): number {
    return this.#scheduler.mailbox.reofferAtMs
  }

  /** Whether the run ended with this error because of `run.cancel`, which is not a failure. */
  isCancellation(error: unknown): boolean {
    return error !== undefined && error === this.#scheduler.cancellation
  }

  /** The time since a step handler last ran or anything was written to the store. */
  get idleMs(): number {
    return this.#scheduler.inFlight.idleMs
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
  onMessage(): Promise<void> {
    return this.#scheduler.onMessage()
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

  call<Input, Result>(name: string, saga: unknown, input: Input): Promise<Result> {
    return callChild(this.#scheduler, name, saga, input)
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

  continueAsNew(input?: unknown): Promise<never> {
    return continueAsNew(
      this.#scheduler,
      () => this.#encodeInput(input),
      (continuation) => (this.#continuation ??= continuation),
    )
  }
}
