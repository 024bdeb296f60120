import { text, utf8 } from '../../../foundation/bytes.ts'
import { errorDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { reportTrouble } from '../../core/monitor.ts'
import {
  compensateSteps,
  isRewinding,
  missingCompensation,
  stepsToCompensate,
} from '../attempt/compensation.ts'
import { whenReturned } from '../attempt/step-attempt.ts'
import { encodeReturned, type Returned } from '../attempt/step-result.ts'
import type { Outcome } from '../execution/in-flight.ts'
import { describeReplayFailure, originOf } from '../execution/replay-failure.ts'
import type { ExecutionOptions } from '../execution/step-scheduler.ts'
import type { Continuation } from '../step/continue-as-new.ts'
import type { Steps } from '../steps.ts'
import { deliverIncoming } from '../storage/incoming.ts'
import { type ClaimedSaga, Journal, LOSS_CAUSES } from '../storage/journal.ts'
import { JournalCache } from '../storage/journal-cache.ts'
import { markStuck } from '../storage/mark-stuck.ts'
import { startNextGeneration } from '../storage/next-generation.ts'
import { blocksCompensation, NEVER, readRecord, rowKey } from '../storage/saga-rows.ts'
import type { EagerStart } from './eager-start.ts'
import { EndedSagas } from './ended-sagas.ts'
import { Execution } from './execution.ts'
import { freeSlotIfIdle } from './free-idle-slot.ts'
import { findNondeterminism } from './nondeterminism.ts'
import { repairJournal } from './repair.ts'
import type { SagaDefinition } from './saga-definition.ts'
import { StuckSagas } from './stuck-sagas.ts'
import { keepIndexComplete } from './verify-index.ts'

/**
 * How many workers in a row may lose their claim on a saga before it is marked as stuck. The saga itself may be what
 * crashes them.
 */
const LOST_CLAIMS_MAX = 20
const WAITS_SHOWN_MAX = 5
/** How long a replay may take to reach the steps that need compensation. */
const REPLAY_MS = 10_000
/** How often a retry checks whether the jobs of its failed step have ended. */
const JOBS_POLL_MS = 1_000

interface Replayed {
  readonly compensations: Execution['compensations']
  readonly failed?: { readonly error: unknown } | undefined
}

/** Runs each claimed saga until the saga ends or has nothing to do but wait, and then releases the claim. */
export class SagaRunner {
  /** The current executions, by saga id. */
  readonly running: Map<string, Execution> = new Map()
  readonly #context: BlockContext
  readonly #definition: SagaDefinition
  readonly #eagerStarts: ReadonlyMap<string, EagerStart>
  readonly #ended: EndedSagas
  readonly #stuck: StuckSagas
  readonly #journals = new JournalCache()
  #isStopped = false

  /** It also processes the sagas that have ended, until `closed` fires. */
  constructor(
    context: BlockContext,
    definition: SagaDefinition,
    eagerStarts: ReadonlyMap<string, EagerStart>,
    closed: AbortSignal,
  ) {
    this.#context = context
    this.#definition = definition
    this.#eagerStarts = eagerStarts
    this.#stuck = new StuckSagas(context, definition)
    closed.addEventListener('abort', () => this.#stuck.clearHealth())
    this.#ended = new EndedSagas(context, definition)
    void this.#ended.run(closed)
    void keepIndexComplete(context, definition, closed)
  }

  /** Reports ended children to their parents, resumes the stuck sagas that are due, and removes expired ones. */
  async processDue(): Promise<void> {
    await this.#ended.processDue()
  }

  /** Begins no further step. Each saga is suspended, for other workers to resume, once its running steps have ended. */
  stop(): void {
    this.#isStopped = true
    for (const execution of this.running.values()) execution.stop()
  }

  /**
   * Opens the saga's journal, and runs the saga from there. Errors of the store are rethrown for a retry; any other
   * error marks the saga as stuck.
   */
  async resume(claimed: ClaimedSaga, attempt: number, known: Journal | undefined): Promise<void> {
    let journal = known
    try {
      // A message that was committed while no worker ran must be in the inbox before a deadline is checked.
      if (known === undefined)
        await deliverIncoming(this.#context, claimed.saga, { id: claimed.id, signal: claimed.signal })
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
    if (journal.run.repair !== undefined && journal.inbox.cancel === undefined)
      return isRewinding(journal) ? this.#compensate(journal, undefined) : this.#repair(journal)
    const { replaysEachStep } = this.#definition
    // The recorded steps that a deterministic replay must call again. Nested steps are left out: once the outer step is
    // recorded, its handler does not run, so it does not call them.
    const requiredFrom = journal.run.repaired?.nextOrder ?? 0
    const recorded = [...journal.steps]
      .filter(([, { inside, order }]) => inside === undefined && order >= requiredFrom)
      .map(([name]) => name)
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
      case 'threw': {
        const isCancelled = execution.isCancellation(outcome.error)
        if (!isCancelled && (await this.#stuck.hold(journal, execution, outcome.error))) return true
        await this.#beginCompensation(journal, outcome.error, isCancelled)
        // A cancellation may interrupt the replay before the function has the results that its compensations use.
        return this.#compensate(journal, isCancelled && execution.isBehind ? undefined : execution)
      }
    }
  }

  async #repair(journal: Journal): Promise<boolean> {
    const step = await repairJournal(this.#context, journal)
    if (step === undefined) return this.#runOnce(journal)
    return this.#suspend(journal, {
      untilMs: this.#context.runtime.clock.wallMs() + JOBS_POLL_MS,
      for: [step],
    })
  }

  async #beginCompensation(journal: Journal, error: unknown, isCancelled: boolean): Promise<void> {
    const details = isCancelled ? undefined : errorDetails(error, this.#context.runtime)
    await journal.writeRun({
      ...journal.run,
      phase: 'undoing',
      stoppedAt: journal.inbox.cancelledAt ?? this.#context.runtime.clock.wallMs(),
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
    // A worker whose clock is behind waits again for a sleep that another worker has got past.
    const nowMs = this.#context.runtime.clock.wallMs()
    const isBehind = [...journal.steps.values()].some(({ beganAt }) => beganAt > nowMs)
    let error = outcome.kind === 'waits' && !isBehind ? findNondeterminism({ recorded, called }) : undefined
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
    this.running.set(id, execution)
    if (this.#isStopped) execution.stop()
    const stopWatching = freeSlotIfIdle(this.#context, execution, journal)
    const { body, schema } = this.#definition
    const run = (steps: Steps): unknown =>
      schema === undefined
        ? body(steps, input)
        : execution.readInput(schema, input).then((read) => body(steps, read))
    const outcome = await execution.run((steps) =>
      whenReturned(run(steps), (result) => encodeReturned(this.#context, saga, result)),
    )
    stopWatching()
    if (this.running.get(id) === execution) this.running.delete(id)
    return outcome
  }

  /**
   * Replays the saga function until it has registered every compensation that is needed, and returns them. If an error
   * stops the replay before that, it is returned as `failed`. If it stalls at a step that new code has added, a second
   * replay skips such steps.
   */
  async #replay(journal: Journal, skipped?: readonly string[]): Promise<Replayed> {
    const needed = stepsToCompensate(journal)
      .filter(([, { inside }]) => inside === undefined)
      .map(([name]) => name)
    const execution = this.#newExecution(journal, {
      replayed: needed,
      skipped,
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
    if (failed === undefined && execution.isInLock) {
      const error = new DureError('timeout', `it waited for ${REPLAY_MS} ms in dure.lock`)
      return { compensations, failed: { error } }
    }
    const missing = needed.filter((name) => !compensations.has(name))
    if (skipped || missing.length === 0 || execution.replayFailure) return { compensations, failed }
    const called = [...compensations.keys()]
    // A function that has not thrown has handled the failures of its steps, and must do so again.
    const blocking = called.filter((name) => {
      const record = journal.steps.get(name)
      return blocksCompensation(record) && (failed !== undefined || record?.end === undefined)
    })
    const isAtAddedStep =
      !failed && called.some((name) => !journal.steps.has(name) || execution.isAsleep(name))
    if (blocking.length === 0 && !isAtAddedStep) return { compensations, failed }
    const isUseful = (replayed: Replayed): boolean => missing.some((name) => replayed.compensations.has(name))
    // A handled failure is skipped only as a last resort, because the function then takes the path of a success.
    const unhandled = blocking.filter((name) => !execution.hasHandledFailure(name))
    let second = await this.#replay(journal, unhandled)
    if (unhandled.length < blocking.length && !isUseful(second))
      second = await this.#replay(journal, blocking)
    // Skipping runs code that the saga never reached, which an undo must not see unless that was necessary.
    if (!isUseful(second)) return { compensations, failed: second.failed ?? failed }
    // Only the first replay reaches the steps that handle a skipped failure.
    return { ...second, compensations: new Map([...compensations, ...second.compensations]) }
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
    const needed = stepsToCompensate(journal)
    const isEnough = needed.every(([name]) => execution?.compensations.get(name) !== undefined)
    const { compensations, failed }: Replayed =
      isEnough && execution !== undefined ? execution : await this.#replay(journal)
    const undone = await compensateSteps(this.#context, journal, compensations)
    if (
      undone.kind === 'stuck' &&
      !compensations.get(undone.step) &&
      !journal.steps.get(undone.step)!.inside
    ) {
      // An added step can be skipped now that it is compensated.
      if (needed.some(([name]) => blocksCompensation(journal.steps.get(name))))
        return this.#compensate(journal, undefined)
      if (failed === undefined || compensations.has(undone.step) || originOf(failed.error) === 'step')
        return this.#stuck.awaitCode(journal, undone.reason)
      const failure = { error: failed.error, step: undone.step }
      return originOf(failed.error) === 'transient'
        ? this.#stuck.retryReplay(journal, failure)
        : this.#stuck.awaitCode(journal, describeReplayFailure(failure), failed.error)
    }
    if (undone.kind === 'stuck') return this.#stuck.awaitOperator(journal, undone.reason, undone.error)
    if (undone.kind === 'waits') return this.#suspend(journal, undone)
    if (isRewinding(journal)) return this.#repair(journal)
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
    const keepMs =
      this.#definition.keepMsOf?.(JSON.parse(text(journal.input)).input) ?? this.#definition.keepMs
    // `dueAt` is when `EndedSagas` next processes this saga. A top-level saga is due for removal when its retention
    // expires. A child saga is due immediately, so that its parent is notified.
    const dueAt = run.parent === undefined ? endedAt + keepMs : endedAt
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
