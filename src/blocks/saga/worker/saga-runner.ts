import { text, utf8 } from '../../../foundation/bytes.ts'
import { errorDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import type { BackgroundTask } from '../../core/background-task.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { reportTrouble } from '../../core/monitor.ts'
import { healthIdOf } from '../attempt/call-handler.ts'
import { compensateSteps, findUncalledStep, isRewinding, recordAddedUndos } from '../attempt/compensation.ts'
import type { Returned } from '../attempt/step-result.ts'
import type { Outcome, Suspension } from '../execution/in-flight.ts'
import { describeReplayFailure, originOf } from '../execution/replay-failure.ts'
import type { Continuation } from '../step/continue-as-new.ts'
import { requestHalt } from '../storage/cancel-run.ts'
import { type ClaimedSaga, LOSS_CAUSES } from '../storage/claimed-saga.ts'
import { failingOf, firstFailing, stuckCompensation, stuckStep } from '../storage/failing-steps.ts'
import { deliverIncoming } from '../storage/incoming.ts'
import { Journal } from '../storage/journal.ts'
import { JournalCache } from '../storage/journal-cache.ts'
import { markStuck } from '../storage/mark-stuck.ts'
import { startNextGeneration } from '../storage/next-generation.ts'
import { NEVER, type RunRecord, rowKey, WAITS_SHOWN_MAX } from '../storage/saga-rows.ts'
import { logUnreceived } from '../unreceived.ts'
import type { EagerStart } from './eager-start.ts'
import { EndedSagas } from './ended-sagas.ts'
import type { Execution } from './execution.ts'
import { FailedRuns } from './failed-runs.ts'
import { freeSlotIfIdle } from './free-idle-slot.ts'
import { findUnusedResult } from './kept-results.ts'
import { findNondeterminism } from './nondeterminism.ts'
import { repairJournal } from './repair.ts'
import { findCompensations, REPLAY_MS, type Replayer, replayerOf } from './replay.ts'
import { type ResidentRun, ResidentRuns } from './resident-runs.ts'
import type { SagaDefinition } from './saga-definition.ts'
import { StuckSagas } from './stuck-sagas.ts'
import { keepUnpackingOverflows } from './unpack-overflows.ts'

/**
 * How many workers in a row may lose their claim on a saga before it is marked as stuck. The saga itself may be what
 * crashes them.
 */
const LOST_CLAIMS_MAX = 20
/** How often a retry checks whether the jobs of its failed step have ended. */
const JOBS_POLL_MS = 1_000

/** Tells the worker's health that no step of this run is being retried any more. */
function endFailures({ claimed, steps }: Journal): void {
  claimed.health.ended(claimed.id)
  for (const [name, { error }] of steps)
    if (error !== undefined) claimed.health.ended(healthIdOf(claimed, name))
}

/** Runs each claimed saga until the saga ends or has nothing to do but wait, and then releases the claim. */
export class SagaRunner {
  /** The current executions, by saga id. */
  readonly running: Map<string, Execution> = new Map()
  readonly #context: BlockContext
  readonly #definition: SagaDefinition
  readonly #eagerStarts: ReadonlyMap<string, EagerStart>
  readonly #ended: EndedSagas
  readonly #code: Replayer
  readonly #stuck: StuckSagas
  readonly #failed: FailedRuns
  readonly #residents: ResidentRuns
  readonly #journals = new JournalCache()
  /** The journals of the claimed sagas, by id. */
  readonly #open = new Map<string, Journal>()
  /** The sagas that are being resumed, by id, with the last change of the inbox that no execution was told of. */
  readonly #resuming = new Map<string, { missed?: { readonly reported: Version | undefined } | undefined }>()
  /** The executions whose compensations may still be needed. */
  readonly #executions = new WeakMap<Journal, Execution[]>()
  #isStopped = false

  /** It also processes the sagas that have ended, until `closed` fires. */
  constructor(
    context: BlockContext,
    definition: SagaDefinition,
    eagerStarts: ReadonlyMap<string, EagerStart>,
    closed: AbortSignal,
    health: BackgroundTask,
  ) {
    this.#context = context
    this.#definition = definition
    this.#eagerStarts = eagerStarts
    this.#stuck = new StuckSagas(context, definition, health)
    this.#code = replayerOf(context, definition)
    this.#failed = new FailedRuns(context, definition, this.#stuck)
    this.#residents = new ResidentRuns(context, definition)
    closed.addEventListener('abort', () => this.#stuck.clearHealth())
    this.#ended = new EndedSagas(context, definition)
    void this.#ended.run(closed)
    void keepUnpackingOverflows(context, definition, closed)
  }

  /** Reports ended children to their parents, resumes the stuck sagas that are due, and removes expired ones. */
  async processDue(): Promise<void> {
    await this.#ended.processDue()
  }

  /** Processes the ended sagas now. */
  wake(): void {
    this.#ended.wake()
  }

  /** The ids of the sagas that this runner has, including those whose journals it is still reading. */
  get ids(): Iterable<string> {
    return this.#resuming.keys()
  }

  /** Tells a saga that its inbox may have changed. A saga that has no execution yet is told once it has one. */
  onMessage(id: string, reported?: Version): void {
    const execution = this.running.get(id)
    if (execution !== undefined) {
      void execution.onMessage(reported)
      return
    }
    const resuming = this.#resuming.get(id)
    if (resuming !== undefined) resuming.missed = { reported }
    // This aborts a compensation if the saga is to be stopped. After an error, the compensation runs to its end.
    void Promise.allSettled([this.#open.get(id)?.readInbox(reported)])
  }

  /** Suspends the runs that wait in memory, and lets no other wait there. */
  suspendWaiting(): void {
    this.#residents.close()
  }

  /** Begins no further step. Each saga is suspended, for other workers to resume, once its running steps have ended. */
  stop(): void {
    this.#isStopped = true
    for (const execution of this.running.values()) execution.stop()
  }

  /**
   * Opens the saga's journal, and runs the saga from there. Errors of the store are rethrown for a retry; any other
   * error marks the saga as stuck. If `moveToKey` resolves with true, it has ended the claim, and the saga does not run.
   */
  async resume(
    claimed: ClaimedSaga,
    attempt: number,
    known: Journal | undefined,
    moveToKey?: (journal: Journal) => Promise<boolean>,
  ): Promise<void> {
    let journal = known
    const resuming = {}
    this.#resuming.set(claimed.id, resuming)
    try {
      // A message that was committed while no worker ran must be in the inbox before a deadline is checked.
      if (known === undefined)
        await deliverIncoming(this.#context, claimed.saga, { id: claimed.id, signal: claimed.signal })
      journal ??= await Journal.open(this.#context, claimed, this.#journals.take(claimed.id, attempt))
      if (journal === undefined)
        throw new DureError('corrupt', 'it is enqueued, but the row with its state is missing')
      this.#open.set(claimed.id, journal)
      journal.stopSignal.throwIfAborted()
      if (moveToKey !== undefined && (await moveToKey(journal))) return
      const reason = `${attempt - 1} workers in a row lost their claim while they ran it. ${LOSS_CAUSES}`
      if (attempt > LOST_CLAIMS_MAX) while (!(await this.#stuck.awaitOperator(journal, reason)));
      // `#runOnce` returns false if the inbox changed before the saga could be released. Replay the saga in that case.
      else while (!(await this.#runOnce(journal).finally(() => this.#unwind(journal!))));
    } catch (error) {
      if (journal?.stopSignal.aborted && error === journal.stopSignal.reason) {
        endFailures(journal)
        return await journal.releaseStopped()
      }
      const isStoreError = isTransient(error) || hasCode(error, 'closed') || hasCode(error, 'forbidden')
      if (isStoreError || claimed.signal.aborted) throw error
      await markStuck(this.#context, claimed, error)
      this.#stuck.report(claimed.id, errorText(error), error)
    } finally {
      if (this.#open.get(claimed.id) === journal) this.#open.delete(claimed.id)
      if (this.#resuming.get(claimed.id) === resuming) this.#resuming.delete(claimed.id)
    }
  }

  /** Whether a shutdown or a recall may cut the run short. */
  #stops({ claimed }: Journal): boolean {
    return this.#isStopped || claimed.mustStop === true
  }

  #unwind(journal: Journal): void {
    for (const execution of this.#executions.get(journal)?.splice(0) ?? []) execution.unwind()
  }

  async #runOnce(journal: Journal): Promise<boolean> {
    journal.stopSignal.throwIfAborted()
    if (journal.run.hasStaleSteps) {
      const reason = await findUnusedResult(this.#code, journal)
      if (reason !== undefined) return this.#stuck.awaitCode(journal, reason)
      await journal.deleteStaleSteps()
    }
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
    using resident = this.#residents.admit(journal, () => execution)
    const execution: Execution = this.#code.create(journal, {
      mode: { kind: replaysEachStep ? 'stepwise' : 'live' },
      isRetried: (error) => !replaysEachStep || originOf(error) === 'transient',
      residency: resident,
      onFailingInPlace: (step) => this.#stuck.reportFailing(journal, step),
    })
    let outcome = await this.#execute(execution, journal, resident)
    if (outcome.kind === 'waits' && execution.replayFailure)
      return this.#stuck
        .retryReplay(journal, execution.replayFailure, execution)
        .finally(() => execution.discard())
    if (replaysEachStep) outcome = await this.#checkDeterminism(journal, execution, recorded, outcome)
    journal.claimed.health.ended(journal.claimed.id)
    if (outcome.kind === 'returned' || outcome.kind === 'threw') endFailures(journal)
    switch (outcome.kind) {
      case 'lost':
        throw outcome.error
      case 'waits': {
        const mayContinue = !this.#stops(journal)
        if (replaysEachStep && mayContinue && outcome.untilMs <= this.#context.runtime.clock.wallMs())
          return false
        // A run that a shutdown finds waiting in memory has nothing to do before its time.
        const untilMs = (outcome.isStopped ? resident?.undisturbedUntilMs : undefined) ?? outcome.untilMs
        const waits = {
          ...outcome,
          failing: firstFailing(journal.steps, outcome.for),
          untilMs: Math.min(untilMs, execution.reofferAtMs, execution.reofferUnlistedAtMs),
        }
        return this.#suspend(journal, waits, execution.frontierAt(outcome.for))
      }
      case 'returned':
        return this.#complete(journal, execution, outcome.result as Returned | Continuation)
      case 'threw': {
        journal.stopSignal.throwIfAborted()
        await resident?.resume()
        const isCancelled = execution.isCancellation(outcome.error)
        if (!isCancelled && (await this.#failed.markStuck(journal, execution, outcome.error))) return true
        await this.#beginCompensation(journal, execution, outcome.error)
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

  async #beginCompensation(journal: Journal, execution: Execution, error: unknown): Promise<void> {
    const isCancelled = execution.isCancellation(error)
    const details = isCancelled ? undefined : errorDetails(error, this.#context.runtime)
    const { saga, id } = journal.claimed
    const undoing: RunRecord = {
      ...journal.run,
      phase: 'undoing',
      stoppedAt: journal.inbox.cancelledAt ?? this.#context.runtime.clock.wallMs(),
      scopesUndo: true,
      error: errorText(error),
      isCancelled,
      errorDetails: details,
      listedAs: execution.undoOn.match(error, journal.steps),
      replayFailures: undefined,
    }
    await journal.writeRun(undoing, requestHalt(saga, id, journal.steps))
    if (isCancelled) return
    reportTrouble(this.#context, this.#definition.onTrouble, {
      kind: 'handler-error',
      where: `saga ${saga}/${id}`,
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
      const again = this.#code.create(journal, { mode: { kind: 'compensation', needed: [] } })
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
    // A replay that a shutdown has cut short also lacks steps.
    return error === undefined || this.#stops(journal) ? outcome : { kind: 'threw', error: new Error(error) }
  }

  /** Runs the function as the current execution of its saga, which receives its messages and is stopped with the worker. */
  async #execute(execution: Execution, journal: Journal, resident?: ResidentRun): Promise<Outcome> {
    const { id } = journal.claimed
    this.running.set(id, execution)
    this.#executions.set(journal, [...(this.#executions.get(journal) ?? []), execution])
    if (this.#isStopped) execution.stop()
    const stopWatching = freeSlotIfIdle(this.#context, execution, journal, () => resident?.isWaiting === true)
    try {
      const outcome = this.#code.execute(execution, journal)
      const resuming = this.#resuming.get(id)
      // Only a suspension compares the inbox, so a run that stays in memory would not find that message.
      if (resuming?.missed !== undefined) {
        void execution.onMessage(resuming.missed.reported)
        resuming.missed = undefined
      }
      return await outcome
    } finally {
      stopWatching()
      if (this.running.get(id) === execution) this.running.delete(id)
    }
  }

  async #complete(
    journal: Journal,
    execution: Execution,
    returned: Returned | Continuation,
  ): Promise<boolean> {
    const forgotten = findUncalledStep(journal, execution.compensations)
    if (forgotten !== undefined) return this.#stuck.awaitCode(journal, forgotten.reason)
    if ('error' in returned)
      return this.#stuck.awaitOperator(journal, errorText(returned.error), returned.error)
    await execution.abandonPending()
    if (!('nextInput' in returned)) return this.#end(journal, 'done', utf8(returned.json))
    await execution.refuseOpenQuestions()
    return startNextGeneration(this.#context, journal, returned.nextInput)
  }

  /** Compensates the saga. `execution` is the one that has just failed, if its compensations may be used. */
  async #compensate(journal: Journal, execution: Execution | undefined): Promise<boolean> {
    if (journal.inbox.isHalted) return this.#suspend(journal, { untilMs: NEVER, for: ['undo by parent'] })
    const { interrupted } = journal.run
    if (interrupted !== undefined && interrupted.untilMs > this.#context.runtime.clock.wallMs())
      return this.#suspend(journal, { untilMs: interrupted.untilMs, for: [interrupted.step] })
    const replayer: Replayer = { ...this.#code, execute: (each) => this.#execute(each, journal) }
    const replayed = await findCompensations(replayer, journal, execution)
    // A stop cuts a replay short, so what it has not reached says nothing about the code.
    if (this.#stops(journal) && replayed !== execution) return this.#suspend(journal, { untilMs: 0, for: [] })
    const { compensations, failed, stall } = replayed
    // A recorded undo that is missing stops the compensation by itself, once it is the next one.
    if (stall !== undefined && journal.steps.get(stall.step)!.undo === undefined)
      return this.#stuck.awaitCode(journal, stall.reason)
    await recordAddedUndos(journal, compensations)
    const undone = await compensateSteps(this.#context, journal, compensations)
    if (
      undone.kind === 'stuck' &&
      !compensations.get(undone.step) &&
      !journal.steps.get(undone.step)!.inside
    ) {
      if (failed === undefined || compensations.has(undone.step) || originOf(failed.error) === 'step')
        return this.#stuck.awaitCode(journal, stall?.reason ?? undone.reason)
      const failure = { error: failed.error, step: undone.step }
      return originOf(failed.error) === 'transient'
        ? this.#stuck.retryReplay(journal, failure)
        : this.#stuck.awaitCode(journal, describeReplayFailure(failure), failed.error)
    }
    if (undone.kind === 'stuck') return this.#stuck.awaitOperator(journal, undone.reason, undone.error)
    if (undone.kind === 'waits') {
      const { untilMs, step } = undone
      // A parent that waits for the compensation of its child is not failing.
      const failing = journal.steps.get(step)!.child ? undefined : failingOf(journal.steps, step)
      return this.#suspend(journal, { untilMs, for: [`undo ${step}`], failing })
    }
    if (isRewinding(journal)) return this.#repair(journal)
    const { error, errorDetails: details, listedAs } = journal.run
    return this.#end(journal, 'undone', utf8(JSON.stringify({ error, errorDetails: details, listedAs })))
  }

  async #suspend(
    journal: Journal,
    waits: Pick<Suspension, 'for' | 'untilMs'> & Pick<RunRecord, 'failing'>,
    frontier = journal.run.frontier,
  ): Promise<boolean> {
    const nowMs = this.#context.runtime.clock.wallMs()
    // The queue rounds the current time up, and would hand the run back before its wait has ended.
    const earliestMs = waits.untilMs > nowMs ? nowMs + 1 : 0
    const dueAt = Math.ceil(Math.min(Math.max(waits.untilMs, earliestMs), NEVER))
    const waitsFor = waits.for.slice(0, WAITS_SHOWN_MAX)
    const run = {
      ...journal.run,
      dueAt,
      waitsFor,
      frontier,
      failing: waits.failing,
      replayFailures: undefined,
    }
    const stuck =
      stuckCompensation(journal.steps, waits.failing) ??
      (run.phase === 'running' ? stuckStep(journal.steps, waits.for) : undefined)
    if (stuck !== undefined)
      return this.#stuck.awaitRetry(journal, run, stuck).finally(() => this.#ended.wakeAt(dueAt))
    const isReleased = await journal.release(run)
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
    endFailures(journal)
    const eager = this.#eagerStarts.get(claimed.id)
    eager?.ending()
    const isReleased = await journal.release(
      { ...run, phase, endedAt, dueAt, isHeld: undefined, failing: undefined, replayFailures: undefined },
      [put],
    )
    if (isReleased && !this.#definition.isInternal)
      logUnreceived(this.#context, claimed.saga, claimed.id, journal)
    if (isReleased) eager?.ended(end)
    if (isReleased && run.parent !== undefined) this.#ended.wake()
    return isReleased
  }
}
