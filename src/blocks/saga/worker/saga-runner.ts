import { utf8 } from '../../../foundation/bytes.ts'
import { errorDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions, Operation } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { reportTrouble } from '../../core/monitor.ts'
import { retry } from '../../core/retry.ts'
import type { OnTrouble } from '../../core/trouble.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'
import type { Job } from '../../queue/job-handler.ts'
import type { Worker } from '../../queue/worker.ts'
import { Execution } from '../execution/execution.ts'
import type { Outcome } from '../execution/in-flight.ts'
import { describeReplayFailure, originOf } from '../execution/replay-failure.ts'
import type { ExecutionOptions } from '../execution/step-scheduler.ts'
import { asJob, type SagaStart } from '../start.ts'
import { compensateSteps, missingCompensation, stepsToCompensate } from '../step/compensation.ts'
import type { Continuation } from '../step/continue-as-new.ts'
import { whenReturned } from '../step/step-attempt.ts'
import { encodeReturned, type Returned } from '../step/step-result.ts'
import type { Steps } from '../steps.ts'
import { idOfInbox } from '../storage/inbox.ts'
import { type ClaimedSaga, Journal } from '../storage/journal.ts'
import { JournalCache } from '../storage/journal-cache.ts'
import { markStuck } from '../storage/mark-stuck.ts'
import { startNextGeneration } from '../storage/next-generation.ts'
import { NEVER, type RunRecord, readRecord, rowKey } from '../storage/saga-rows.ts'
import { EagerStart } from './eager-start.ts'
import { EndedSagas } from './ended-sagas.ts'
import { freeSlotIfIdle } from './free-idle-slot.ts'
import { JobCollector } from './job-collector.ts'
import { findNondeterminism } from './nondeterminism.ts'
import { LOSS_CAUSES, SagaClaim } from './saga-claim.ts'
import { SagaTask } from './saga-task.ts'
import { StuckSagas } from './stuck-sagas.ts'

/**
 * How many workers in a row may lose their claim on a saga before it is marked as stuck. The saga itself may be what
 * crashes them.
 */
const LOST_CLAIMS_MAX = 20
const WAITS_SHOWN_MAX = 5
/** How long a replay may take to reach the steps that need compensation. */
const REPLAY_MS = 10_000

interface Replayed {
  readonly compensations: Execution['compensations']
  readonly failed?: { readonly error: unknown }
}

export interface SagaDefinition {
  readonly name: string
  readonly version: number
  readonly keepMs: number
  /** Whether the function is replayed after each step, to check that it is deterministic. */
  readonly replaysEachStep: boolean
  readonly graceMs: number
  readonly schema: StandardSchema<unknown> | undefined
  readonly body: (steps: Steps, input: unknown) => unknown
  readonly encodeInput: ExecutionOptions['encodeInput']
  readonly onTrouble: OnTrouble | undefined
}

/** Runs each claimed saga until the saga ends or has nothing to do but wait, and then releases the claim. */
export class SagaRunner {
  readonly #context: BlockContext
  readonly #definition: SagaDefinition
  readonly #ended: EndedSagas
  readonly #stuck: StuckSagas
  /** The current executions, by saga id. */
  readonly #running = new Map<string, Execution>()
  readonly #eagerStarts = new Map<string, EagerStart>()
  /** The sagas that this worker has claimed, including idle ones that no longer count towards its concurrency limit. */
  readonly #claims = new Map<ClaimedSaga, SagaClaim>()
  readonly #journals = new JournalCache()
  readonly #writing: SagaTask
  readonly #closing = new AbortController()
  #isStopped = false
  #releaseReason: DureError | undefined

  constructor(context: BlockContext, definition: SagaDefinition) {
    this.#context = context
    this.#definition = definition
    this.#writing = new SagaTask(context, definition, 'store the progress of its sagas')
    this.#stuck = new StuckSagas(context, definition)
    this.#closing.signal.addEventListener('abort', () => this.#stuck.clearHealth())
    this.#ended = new EndedSagas(context, definition)
    void this.#ended.run(this.#closing.signal)
    // `#listen` resolves when the store is closed. At that point, stop the periodic scan for ended sagas too, so that
    // its timer does not keep the process alive.
    void this.#listen().then(() => this.#closing.abort())
  }

  /** Begins no further step. Each saga is suspended, for other workers to resume, once its running steps have ended. */
  stop(): void {
    this.#isStopped = true
    for (const execution of this.#running.values()) execution.stop()
  }

  /** Aborts the running steps, and releases their sagas to other workers. */
  release(reason: DureError): void {
    this.#releaseReason = reason
    for (const claimed of this.#claims.values()) void claimed.release(reason)
  }

  async close(): Promise<void> {
    await Promise.all([...this.#claims.values()].map(({ ended }) => ended))
    this.#closing.abort()
    this.#writing.close()
  }

  /**
   * Starts and claims a saga in one commit. Returns false if nothing was written: the worker has no free slot, other
   * sagas wait in the queue, or the id exists.
   */
  async start(worker: Worker<unknown, void>, start: SagaStart, call: CallOptions): Promise<boolean> {
    const { id, run, input } = start
    if (this.#eagerStarts.has(id)) return false
    const eager = new EagerStart(run, input)
    this.#eagerStarts.set(id, eager)
    let isAdded = false
    try {
      isAdded = await worker.add(asJob(this.#definition.name, start, eager.ticket), call)
      return isAdded
    } finally {
      if (!isAdded) this.#forget(id, eager)
    }
  }

  /**
   * Returns a promise that resolves when this worker releases the saga (see `EagerStart.released`). Undefined unless
   * the saga was claimed by `start` and still runs in this worker.
   */
  released(id: string, run: RunRecord): EagerStart['released'] {
    const eager = this.#eagerStarts.get(id)
    return eager?.run === run ? eager.released : undefined
  }

  #forget(id: string, eager: EagerStart): void {
    if (this.#eagerStarts.get(id) === eager) this.#eagerStarts.delete(id)
    eager.release()
  }

  /**
   * Watches the inboxes, and notifies the sagas that are running in this worker of new messages. Suspended sagas need
   * no notification, because the sender of a message makes them due in the queue.
   */
  #listen(): Promise<void> {
    const { signal } = this.#closing
    const task = new SagaTask(this.#context, this.#definition, 'watch for messages')
    const collector = new JobCollector(this.#context, this.#definition, signal)
    return task.loop(signal, async () => {
      const watch = this.#context.store.watch(prefixRange(rowKey(this.#definition.name, 'in')), { signal })
      await watch.ready
      task.succeeded()
      // Make the running sagas reread their inboxes, because messages may have arrived before the watch was ready. A
      // saga that is claimed later reads its inbox anyway.
      for (const id of new Set([...this.#running.keys(), ...this.#eagerStarts.keys()])) this.#notify(id)
      const read = async (): Promise<void> => {
        for await (const { key } of watch) {
          const id = idOfInbox(key)
          if (id === '') collector.addSource(key)
          else this.#notify(id)
        }
      }
      await Promise.all([read(), task.retryUntilStopped(signal, () => collector.discover())])
    })
  }

  #notify(id: string): void {
    const eager = this.#eagerStarts.get(id)
    if (eager !== undefined) eager.mayHaveMessages = true
    void this.#running.get(id)?.onMessage()
  }

  /** Runs a claimed saga. This is the handler of the job worker, which frees the concurrency slot when it resolves. */
  run(job: Job<unknown>): Promise<void> {
    const claimed = new SagaClaim(this.#context, this.#definition, job, this.#writing)
    this.#claims.set(claimed, claimed)
    void claimed.ended.then(() => this.#claims.delete(claimed))
    if (this.#releaseReason !== undefined) void claimed.release(this.#releaseReason)
    void this.#work(claimed, job).finally(() => claimed.end())
    return claimed.slotFreed
  }

  /**
   * Runs a claimed saga until it is released. After an error of the store, it reads the journal again and restarts, for
   * as long as this worker holds the claim. Never rejects.
   */
  async #work(claimed: SagaClaim, job: Job<unknown>): Promise<void> {
    const found = this.#eagerStarts.get(job.id)
    const eager = found?.ticket === job.data ? found : undefined
    let known =
      eager?.mayHaveMessages === false
        ? Journal.ofNew(this.#context, claimed, eager.run, eager.input)
        : undefined
    const { signal } = claimed
    const isLost = (error: unknown): boolean =>
      hasCode(error, 'closed') || hasCode(error, 'lease-lost') || signal.aborted
    try {
      await retry(
        this.#context.runtime,
        () => (signal.aborted ? undefined : this.#resume(claimed, job.attempt, known)),
        {
          signal,
          onFailure: (error) => {
            // Give up only if the claim is lost, or if a permanent error would block this worker's shutdown. Otherwise
            // keep retrying, because no other worker can run the saga while this one holds the claim.
            if (isLost(error) || (this.#isStopped && !isTransient(error))) throw error
            known = undefined
            return this.#writing.failed(error)
          },
        },
      )
    } catch (error) {
      // Only a lost claim is logged here. A permanent error is reported by the next worker that claims the saga.
      if (isLost(error)) claimed.logLoss(error)
    }
    if (eager !== undefined) this.#forget(job.id, eager)
  }

  /**
   * Opens the saga's journal, and runs the saga from there. Errors of the store are rethrown for a retry; any other
   * error marks the saga as stuck.
   */
  async #resume(claimed: ClaimedSaga, attempt: number, known: Journal | undefined): Promise<void> {
    let journal = known
    try {
      journal ??= await Journal.open(this.#context, claimed, this.#journals.take(claimed.id, attempt))
      if (journal === undefined)
        throw new DureError('corrupt', 'it is enqueued, but the row with its state is missing')
      const reason = `${attempt - 1} workers in a row lost their claim while they ran it. ${LOSS_CAUSES}`
      if (attempt > LOST_CLAIMS_MAX) while (!(await this.#stuck.awaitOperator(journal, reason)));
      // `#runOnce` returns false if the inbox changed before the saga could be released. Replay the saga in that case.
      else while (!(await this.#runOnce(journal)));
    } catch (error) {
      const isStoreError = isTransient(error) || hasCode(error, 'closed') || hasCode(error, 'forbidden')
      if (isStoreError || claimed.signal.aborted) throw error
      await markStuck(this.#context, claimed, error)
      this.#stuck.report(claimed.id, errorText(error), error)
    }
  }

  async #runOnce(journal: Journal): Promise<boolean> {
    if (journal.run.phase === 'undoing') return this.#compensate(journal, undefined)
    const { replaysEachStep } = this.#definition
    // The recorded steps that a deterministic replay must call again. Nested steps are left out: once the outer step is
    // recorded, its handler does not run, so it does not call them.
    const recorded = [...journal.steps].filter(([, { inside }]) => inside === undefined).map(([name]) => name)
    const execution = this.#newExecution(journal, {
      isStepwise: replaysEachStep,
      isRetried: (error) => !replaysEachStep || originOf(error) === 'transient',
    })
    let outcome = await this.#execute(execution, journal)
    if (outcome.kind === 'waits' && execution.replayFailure)
      return this.#stuck.retryReplay(journal, execution.replayFailure)
    if (replaysEachStep) outcome = await this.#checkDeterminism(journal, execution, recorded, outcome)
    switch (outcome.kind) {
      case 'lost':
        throw outcome.error
      case 'waits':
        if (replaysEachStep && !this.#isStopped && outcome.untilMs <= this.#context.runtime.clock.wallMs())
          return false
        // A worker that is stopping suspends the function wherever it is, which says nothing about where it must wait.
        return this.#suspend(
          journal,
          { ...outcome, untilMs: Math.min(outcome.untilMs, execution.reofferAtMs) },
          this.#isStopped ? journal.run.frontier : execution.nextFrontier(outcome.for),
        )
      case 'returned':
        return this.#complete(journal, execution, outcome.result as Returned | Continuation)
      case 'threw':
        await this.#beginCompensation(journal, outcome.error, execution.isCancellation(outcome.error))
        return this.#compensate(journal, execution)
    }
  }

  async #beginCompensation(journal: Journal, error: unknown, isCancelled: boolean): Promise<void> {
    const details = isCancelled ? undefined : errorDetails(error, this.#context.runtime)
    await journal.writeRun({
      ...journal.run,
      phase: 'undoing',
      scopesUndo: true,
      error: errorText(error),
      errorDetails: details,
      replayFailures: undefined,
    })
    if (isCancelled) return
    const { name, onTrouble } = this.#definition
    const where = `saga ${name}/${journal.claimed.id}`
    reportTrouble(this.#context, onTrouble, {
      kind: 'handler-error',
      where,
      error,
      summary: 'failed, and is being compensated',
    })
  }

  /**
   * Checks that the saga function is deterministic: it must call all recorded steps again, and a replay of the complete
   * journal must return the same result.
   */
  async #checkDeterminism(
    journal: Journal,
    execution: Execution,
    recorded: readonly string[],
    outcome: Outcome,
  ): Promise<Outcome> {
    const called = [...execution.compensations.keys()].filter(
      (name) => journal.steps.get(name)?.inside === undefined,
    )
    let error = outcome.kind === 'waits' ? findNondeterminism({ recorded, called }) : undefined
    if (outcome.kind === 'returned') {
      const again = this.#newExecution(journal, { replayed: [] })
      const second = await Promise.race([
        this.#execute(again, journal),
        pause(this.#context.runtime, REPLAY_MS),
      ])
      again.stop()
      const results = [outcome, second].map((each) =>
        each?.kind === 'returned' ? (each.result as { readonly result?: unknown }).result : undefined,
      )
      error = findNondeterminism({
        recorded: [...recorded, ...called],
        called: [...again.compensations.keys()],
        results,
      })
    }
    return error === undefined ? outcome : { kind: 'threw', error: new Error(error) }
  }

  #newExecution(journal: Journal, options: Omit<ExecutionOptions, 'encodeInput'>): Execution {
    return new Execution(this.#context, journal, { ...options, encodeInput: this.#definition.encodeInput })
  }

  async #execute(execution: Execution, journal: Journal): Promise<Outcome> {
    const { saga, id } = journal.claimed
    const { input } = readRecord<{ readonly input?: unknown }>(
      { value: journal.input },
      `the input of ${saga}/${id}`,
    )
    this.#running.set(id, execution)
    if (this.#isStopped) execution.stop()
    const stopWatching = freeSlotIfIdle(this.#context, execution, journal, () =>
      this.#claims.get(journal.claimed)?.freeSlot(),
    )
    const { body, schema } = this.#definition
    const run = (steps: Steps): unknown =>
      schema === undefined
        ? body(steps, input)
        : execution.readInput(schema, input).then((read) => body(steps, read))
    const outcome = await execution.run((steps) =>
      whenReturned(run(steps), (result) => encodeReturned(this.#context, saga, result)),
    )
    stopWatching()
    if (this.#running.get(id) === execution) this.#running.delete(id)
    return outcome
  }

  /**
   * Replays the saga function until it has registered every compensation that is needed, and returns them. If an error
   * stops the replay before that, it is returned as `failed`. If it stalls at a step that new code has added, a second
   * replay skips such steps.
   */
  async #replay(journal: Journal, skipsAdded = false): Promise<Replayed> {
    const needed = stepsToCompensate(journal)
      .filter(([, { inside }]) => inside === undefined)
      .map(([name]) => name)
    const execution = this.#newExecution(journal, {
      replayed: needed,
      skipsAdded,
      isRetried: (error) => originOf(error) === 'transient',
    })
    if (needed.length === 0) return { compensations: execution.compensations }
    const isEnough = new AbortController()
    const outcome = await Promise.race([
      this.#execute(execution, journal),
      execution.replayed,
      pause(this.#context.runtime, REPLAY_MS, isEnough.signal),
    ])
    isEnough.abort()
    // Stopping the replay releases the locks that the saga function has taken, which the compensations may need.
    execution.stop()
    const { compensations } = execution
    const failed = execution.replayFailure ?? (outcome?.kind === 'threw' ? outcome : undefined)
    if (failed !== undefined) return { compensations, failed }
    if (!execution.isInLock) {
      const isAtAddedStep =
        needed.some((name) => !compensations.has(name)) &&
        [...compensations.keys()].some((name) => !journal.steps.has(name))
      return isAtAddedStep && !skipsAdded ? this.#replay(journal, true) : { compensations }
    }
    return {
      compensations,
      failed: { error: new DureError('timeout', `it waited for ${REPLAY_MS} ms in dure.lock`) },
    }
  }

  async #complete(
    journal: Journal,
    execution: Execution,
    returned: Returned | Continuation,
  ): Promise<boolean> {
    const forgotten = stepsToCompensate(journal).find(
      ([name, { inside }]) => inside === undefined && execution.compensations.get(name) === undefined,
    )
    if (forgotten !== undefined) return this.#stuck.awaitCode(journal, missingCompensation(...forgotten))
    if ('error' in returned)
      return this.#stuck.awaitOperator(journal, errorText(returned.error), returned.error)
    if ('nextInput' in returned) return startNextGeneration(this.#context, journal, returned.nextInput)
    return this.#end(journal, 'done', utf8(returned.json))
  }

  /**
   * Compensates the saga. It uses the compensations of `execution` if that run registered all of them, and otherwise
   * replays.
   */
  async #compensate(journal: Journal, execution: Execution | undefined): Promise<boolean> {
    const { interrupted } = journal.run
    if (interrupted !== undefined && interrupted.untilMs > this.#context.runtime.clock.wallMs())
      return this.#suspend(journal, { untilMs: interrupted.untilMs, for: [interrupted.step] })
    const isEnough = stepsToCompensate(journal).every(
      ([name]) => execution?.compensations.get(name) !== undefined,
    )
    const { compensations, failed }: Replayed =
      isEnough && execution !== undefined ? execution : await this.#replay(journal)
    const undone = await compensateSteps(this.#context, journal, compensations)
    if (
      undone.kind === 'stuck' &&
      !compensations.get(undone.step) &&
      !journal.steps.get(undone.step)!.inside
    ) {
      if (failed === undefined || compensations.has(undone.step) || originOf(failed.error) === 'step')
        return this.#stuck.awaitCode(journal, undone.reason)
      const failure = { error: failed.error, step: undone.step }
      return originOf(failed.error) === 'transient'
        ? this.#stuck.retryReplay(journal, failure)
        : this.#stuck.awaitCode(journal, describeReplayFailure(failure), failed.error)
    }
    if (undone.kind === 'stuck') return this.#stuck.awaitOperator(journal, undone.reason, undone.error)
    if (undone.kind === 'waits') return this.#suspend(journal, undone)
    const { error, errorDetails: details } = journal.run
    return this.#end(journal, 'undone', utf8(JSON.stringify({ error, errorDetails: details })))
  }

  async #suspend(
    journal: Journal,
    waits: { readonly untilMs: number; readonly for: readonly string[] },
    frontier = journal.run.frontier,
  ): Promise<boolean> {
    const dueAt = Math.ceil(Math.min(waits.untilMs, NEVER))
    const waitsFor = waits.for.slice(0, WAITS_SHOWN_MAX)
    const isReleased = await journal.release({
      ...journal.run,
      dueAt,
      waitsFor,
      frontier,
      replayFailures: undefined,
    })
    // Cache the journal only if the saga has a due time. A saga without one can be woken only by a write of its state
    // row, which would invalidate the cached journal anyway.
    if (isReleased && dueAt !== NEVER) this.#journals.keep(journal.claimed.id, journal.snapshot())
    return isReleased
  }

  async #end(journal: Journal, phase: 'done' | 'undone', end: Uint8Array): Promise<boolean> {
    const { run, claimed } = journal
    const endedAt = Math.ceil(this.#context.runtime.clock.wallMs())
    // `dueAt` is when `EndedSagas` next processes this saga. A top-level saga is due for removal when its retention
    // expires. A child saga is due immediately, so that its parent is notified.
    const dueAt = run.parent === undefined ? endedAt + this.#definition.keepMs : endedAt
    const put: Operation = { kind: 'put', key: rowKey(claimed.saga, 'end', claimed.id), value: end }
    const eager = this.#eagerStarts.get(claimed.id)
    eager?.ending()
    const isReleased = await journal.release(
      { ...run, phase, endedAt, dueAt, isHeld: undefined, replayFailures: undefined },
      [put],
    )
    if (isReleased) eager?.ended(end)
    if (isReleased && run.parent !== undefined) this.#ended.wake()
    return isReleased
  }
}
