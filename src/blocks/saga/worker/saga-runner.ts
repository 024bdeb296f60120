import { utf8 } from '../../../foundation/bytes.ts'
import { errorDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { toJson } from '../../../foundation/to-json.ts'
import { withResolvers } from '../../../foundation/with-resolvers.ts'
import type { CallOptions, Operation } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { comparisonsOf, confirmationOf } from '../../core/claim/claim.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf, reportTrouble } from '../../core/monitor.ts'
import { retry } from '../../core/retry.ts'
import type { OnTrouble } from '../../core/trouble.ts'
import type { Job } from '../../queue/job-handler.ts'
import type { NewJob } from '../../queue/new-jobs.ts'
import type { Worker } from '../../queue/worker.ts'
import { EndedSagas } from './ended-sagas.ts'
import { Execution } from '../execution/execution.ts'
import { idOfInbox } from '../storage/inbox.ts'
import { checkDataSize, type HeldSaga, Journal } from '../storage/journal.ts'
import { differenceOf } from './nondeterminism.ts'
import { isRetried, originOf, type ReplayFailure, replayFailureText, retryReplay } from '../execution/replay-failure.ts'
import { NEVER, readNote, rowKey } from '../storage/saga-rows.ts'
import { SagaTask } from './saga-task.ts'
import { setAside } from '../storage/mark-stuck.ts'
import { asTakenJob, type SagaStart } from '../start.ts'
import { StartedHere } from './eager-start.ts'
import { whenReturned } from '../step/step-attempt.ts'
import { warnIfTypeChanges } from '../step/step-result.ts'
import type { Steps } from '../steps.ts'
import type { Outcome } from '../execution/in-flight.ts'
import { missing, stepsToUndo, undoSteps } from '../step/compensation.ts'

/** A saga whose processes died so often while they had it may be the reason. */
const DEATHS_MAX = 20
const LOSS_CAUSES =
  'The process died, could not reach the store, or blocked its event loop for longer than livenessTimeoutMs'
const WAITS_SHOWN_MAX = 5
/** How long the function may take to get to the steps that are to be undone. */
const REPLAY_MS = 10_000
/** A function that waits for this long outside any step gives up its concurrency slot. */
const IDLE_MS = 5_000
/** The same for a function that is replayed to find its compensations. It waits for `REPLAY_MS` if the code has lost one. */
const REPLAY_IDLE_MS = 100

/** What a saga function returned: the value of its row `end`, or why that cannot be stored. */
type Returned = { readonly json: string; readonly result: unknown } | { readonly error: unknown }

interface Replayed {
  readonly undos: Execution['undos']
  readonly failed?: { readonly error: unknown }
}

export interface SagaForm {
  readonly name: string
  readonly version: number
  readonly keepMs: number
  /** Whether the function runs from its top after each step, and is judged by that. */
  readonly isReplayed: boolean
  /** Given the input as JSON. */
  readonly body: (steps: Steps, input: unknown) => unknown
  readonly onTrouble: OnTrouble | undefined
}

/** Takes a saga that is due as far as it gets, and puts it away. */
export class SagaRunner {
  readonly #context: BlockContext
  readonly #form: SagaForm
  readonly #ended: EndedSagas
  /** By the ids of their sagas. */
  readonly #running = new Map<string, Execution>()
  readonly #started = new Map<string, StartedHere>()
  /** Sagas that this worker has claimed, by their claims. A saga that has freed its slot is still among them. */
  readonly #claimed = new Map<HeldSaga, { readonly freeSlot: () => void; ended?: Promise<void> }>()
  readonly #writing: SagaTask
  readonly #closing = new AbortController()
  #isStopped = false

  constructor(context: BlockContext, form: SagaForm) {
    this.#context = context
    this.#form = form
    this.#writing = new SagaTask(context, form, 'store the progress of its sagas')
    this.#ended = new EndedSagas(context, form)
    void this.#ended.run(this.#closing.signal)
    // The watch ends when the store is closed. The other loop must not keep the process alive with its timer then.
    void this.#listen().then(() => this.#closing.abort())
  }

  /** No step begins any more; sagas are put away for others once their steps have ended. */
  stop(): void {
    this.#isStopped = true
    for (const execution of this.#running.values()) execution.stop()
  }

  async close(): Promise<void> {
    await Promise.all([...this.#claimed.values()].map(({ ended }) => ended))
    this.#closing.abort()
    this.#writing.close()
  }

  /** Starts a saga and takes it, in one commit. False when nothing was written: the worker is full, other sagas wait in line, or the id is used. */
  async start(worker: Worker<unknown, void>, start: SagaStart, call: CallOptions): Promise<boolean> {
    const { id, run, input } = start
    if (this.#started.has(id)) return false
    const started = new StartedHere(run, input)
    this.#started.set(id, started)
    let job: NewJob | undefined
    try {
      job = await worker.add(async (by) => asTakenJob(this.#form.name, start, by, started.ticket), call)
      return job !== undefined
    } finally {
      if (job === undefined) this.#forget(id, started)
    }
  }

  /** For a saga that `start` has taken, and that still runs here. */
  left(id: string): StartedHere['left'] {
    return this.#started.get(id)?.left
  }

  #forget(id: string, started: StartedHere): void {
    if (this.#started.get(id) === started) this.#started.delete(id)
    started.leave()
  }

  /** Tells sagas that run here of their messages. Those that are put away are moved in line by who tells them. */
  #listen(): Promise<void> {
    const { signal } = this.#closing
    const task = new SagaTask(this.#context, this.#form, 'watch for messages')
    return task.loop(signal, async () => {
      const watch = this.#context.store.watch(prefixRange(rowKey(this.#form.name, 'in')), { signal })
      await watch.ready
      task.succeeded()
      // What came before is read when a saga is taken, but for those that run already.
      for (const id of new Set([...this.#running.keys(), ...this.#started.keys()])) this.#tell(id)
      for await (const { key } of watch) this.#tell(idOfInbox(key))
    })
  }

  #tell(id: string): void {
    const started = this.#started.get(id)
    if (started !== undefined) started.isTold = true
    void this.#running.get(id)?.heard()
  }

  /** The worker writes nothing of its own: the journal has moved the row of the saga, or another process has it. */
  run(job: Job<unknown>): Promise<void> {
    const { store } = this.#context
    const [claim] = comparisonsOf(job, store)
    const held: HeldSaga = {
      saga: this.#form.name,
      id: job.id,
      claim: claim!,
      signal: job.signal,
      task: this.#writing,
    }
    confirmationOf(job, store).confirmed()
    // The worker frees the concurrency slot when this resolves.
    const slot = withResolvers<void>()
    const claimed: { readonly freeSlot: () => void; ended?: Promise<void> } = { freeSlot: slot.resolve }
    this.#claimed.set(held, claimed)
    claimed.ended = this.#work(held, job).finally(() => {
      this.#claimed.delete(held)
      slot.resolve()
    })
    return slot.promise
  }

  /** Never rejects. After a failure of the store it starts again from the journal, for as long as this process has the saga. */
  async #work(held: HeldSaga, job: Job<unknown>): Promise<void> {
    const found = this.#started.get(job.id)
    const started = found?.ticket === job.data ? found : undefined
    let known =
      started?.isTold === false ? Journal.ofNew(this.#context, held, started.run, started.input) : undefined
    const { signal } = held
    const isLost = (error: unknown): boolean =>
      hasCode(error, 'closed') || hasCode(error, 'lease-lost') || signal.aborted
    try {
      await retry(
        this.#context.runtime,
        () => (signal.aborted ? undefined : this.#goOn(held, job.attempt, known)),
        {
          signal,
          onFailure: (error) => {
            // The claim would block other workers, but a worker that is disposed must not wait for a permanent error to be fixed.
            if (isLost(error) || (this.#isStopped && !isTransient(error))) throw error
            known = undefined
            return this.#writing.failed(error)
          },
        },
      )
    } catch (error) {
      // After a permanent error, the next worker that claims the saga reports it.
      if (isLost(error)) this.#logLoss(held, error)
    }
    if (started !== undefined) this.#forget(job.id, started)
  }

  #logLoss({ saga, id }: HeldSaga, err: unknown): void {
    if (hasCode(err, 'closed')) return
    const where = `saga ${saga}/${id}`
    logOf(this.#context).warn(
      { event: 'claim-lost', where, err },
      `${where}: this worker lost its claim, so the step that was running may run again elsewhere. ${LOSS_CAUSES}`,
    )
  }

  /** Throws the errors of the store. Any other error makes the saga stuck. */
  async #goOn(held: HeldSaga, begun: number, known: Journal | undefined): Promise<void> {
    let journal = known
    try {
      journal ??= await Journal.open(this.#context, held)
      if (journal === undefined)
        throw new DureError('corrupt', 'it is enqueued, but the row with its state is missing')
      const reason = `${begun - 1} workers in a row lost their claim while they ran it. ${LOSS_CAUSES}`
      if (begun > DEATHS_MAX) while (!(await this.#stick(journal, reason)));
      // When it was told something before it could be put away, it runs again from its top.
      else while (!(await this.#runOnce(journal)));
    } catch (error) {
      const isOfStore = isTransient(error) || hasCode(error, 'closed') || hasCode(error, 'forbidden')
      if (isOfStore || held.signal.aborted) throw error
      await setAside(this.#context, held, error)
      this.#reportStuck(held.id, errorText(error), error)
    }
  }

  async #runOnce(journal: Journal): Promise<boolean> {
    if (journal.run.phase === 'undoing') return this.#undo(journal, undefined)
    const { isReplayed } = this.#form
    // A nested step is not called again once its outer step is recorded.
    const kept = [...journal.steps].filter(([, { inside }]) => inside === undefined).map(([name]) => name)
    const execution = new Execution(this.#context, journal, {
      isStepwise: isReplayed,
      isRetried: (error) => isRetried(error, journal.run, isReplayed),
    })
    let outcome = await this.#execute(execution, journal)
    if (outcome.kind === 'waits' && execution.replayFailure)
      return this.#retry(journal, execution.replayFailure)
    if (isReplayed) outcome = await this.#judge(journal, execution, kept, outcome)
    switch (outcome.kind) {
      case 'lost':
        throw outcome.error
      case 'waits':
        if (isReplayed && !this.#isStopped && outcome.untilMs <= this.#context.runtime.clock.wallMs())
          return false
        return this.#putAway(journal, outcome)
      case 'returned':
        return this.#done(journal, execution, outcome.result as Returned)
      case 'threw':
        await this.#beginUndoing(journal, outcome.error, execution.isCancellation(outcome.error))
        return this.#undo(journal, execution)
    }
  }

  #retry(journal: Journal, failure: ReplayFailure): Promise<boolean> {
    const run = retryReplay(this.#context, journal, failure)
    return run === undefined
      ? this.#stick(journal, replayFailureText(failure), failure.error)
      : journal.leave(run)
  }

  async #beginUndoing(journal: Journal, error: unknown, isCancelled: boolean): Promise<void> {
    const details = isCancelled ? undefined : errorDetails(error, this.#context.runtime)
    await journal.writeRun({
      ...journal.run,
      phase: 'undoing',
      error: errorText(error),
      errorDetails: details,
      replayFailures: undefined,
    })
    if (isCancelled) return
    const { name, onTrouble } = this.#form
    const where = `saga ${name}/${journal.held.id}`
    reportTrouble(this.#context, onTrouble, {
      kind: 'handler-error',
      where,
      error,
      summary: 'failed, and is being compensated',
    })
  }

  /** The function must ask again for what was kept before, and return the same when it runs once more with all that is kept. */
  async #judge(
    journal: Journal,
    execution: Execution,
    kept: readonly string[],
    outcome: Outcome,
  ): Promise<Outcome> {
    const asked = [...execution.undos.keys()].filter((name) => journal.steps.get(name)?.inside === undefined)
    let error = outcome.kind === 'waits' ? differenceOf({ kept, asked }) : undefined
    if (outcome.kind === 'returned') {
      const again = new Execution(this.#context, journal, { replayed: [] })
      const second = await Promise.race([
        this.#execute(again, journal),
        pause(this.#context.runtime, REPLAY_MS),
      ])
      again.stop()
      const results = [outcome, second].map((each) =>
        each?.kind === 'returned' ? (each.result as { readonly result?: unknown }).result : undefined,
      )
      error = differenceOf({ kept: [...kept, ...asked], asked: [...again.undos.keys()], results })
    }
    return error === undefined ? outcome : { kind: 'threw', error: new Error(error) }
  }

  async #execute(execution: Execution, journal: Journal): Promise<Outcome> {
    const { saga, id } = journal.held
    const { input } = readNote<{ readonly input?: unknown }>(
      { value: journal.input },
      `the input of ${saga}/${id}`,
    )
    this.#running.set(id, execution)
    if (this.#isStopped) execution.stop()
    const stopWatching = this.#freeSlotIfIdle(execution, journal)
    const outcome = await execution.run((steps) =>
      whenReturned(this.#form.body(steps, input), (result) => this.#encode(result)),
    )
    stopWatching()
    if (this.#running.get(id) === execution) this.#running.delete(id)
    return outcome
  }

  #encode(returned: unknown): Returned {
    try {
      const json = toJson(returned === undefined ? {} : { result: returned })
      checkDataSize(json, 'the result of the saga')
      const { result } = JSON.parse(json) as { readonly result?: unknown }
      warnIfTypeChanges(this.#context, { saga: this.#form.name, returned, decoded: result })
      return { json, result }
    } catch (error) {
      return { error }
    }
  }

  /** A function that hangs outside its steps has no timeout, and must not keep other sagas from running. */
  #freeSlotIfIdle(execution: Execution, { held, run }: Journal): () => void {
    const { runtime } = this.#context
    const idleMs = run.phase === 'undoing' ? REPLAY_IDLE_MS : IDLE_MS
    const check = (): void => {
      if (held.signal.aborted) return execution.stop()
      if (execution.idleMs < idleMs) {
        timer = runtime.timer(idleMs - execution.idleMs, check)
        return
      }
      this.#claimed.get(held)?.freeSlot()
      if (run.phase === 'undoing') return
      const where = `saga ${held.saga}/${held.id}`
      logOf(this.#context).warnOnce(
        { event: 'saga-idle', where },
        `${where}: has waited for ${idleMs} ms in a lock or outside any step, and cannot be suspended there. It no longer counts towards concurrency`,
        `saga-idle ${held.saga}`,
      )
    }
    let timer = runtime.timer(idleMs, check)
    return () => timer.cancel()
  }

  /** Runs the function until it has told how each step is undone that has to be. `failed`: what kept it from getting further. */
  async #replay(journal: Journal): Promise<Replayed> {
    const needed = stepsToUndo(journal)
      .filter(([, { inside }]) => inside === undefined)
      .map(([name]) => name)
    const execution = new Execution(this.#context, journal, {
      replayed: needed,
      isRetried: (error) => originOf(error) === 'transient',
    })
    if (needed.length === 0) return { undos: execution.undos }
    const isEnough = new AbortController()
    const outcome = await Promise.race([
      this.#execute(execution, journal),
      execution.replayed,
      pause(this.#context.runtime, REPLAY_MS, isEnough.signal),
    ])
    isEnough.abort()
    // This releases the locks that the function has taken, which the compensations may need.
    execution.stop()
    const { undos } = execution
    const failed = execution.replayFailure ?? (outcome?.kind === 'threw' ? outcome : undefined)
    if (failed !== undefined) return { undos, failed }
    if (!execution.isInLock) return { undos }
    return {
      undos,
      failed: { error: new DureError('timeout', `it waited for ${REPLAY_MS} ms in dure.lock`) },
    }
  }

  async #done(journal: Journal, execution: Execution, returned: Returned): Promise<boolean> {
    const forgotten = stepsToUndo(journal).find(
      ([name, { inside }]) => inside === undefined && execution.undos.get(name) === undefined,
    )
    if (forgotten !== undefined) return this.#stick(journal, missing(...forgotten))
    if ('error' in returned) return this.#stick(journal, errorText(returned.error), returned.error)
    return this.#end(journal, 'done', utf8(returned.json))
  }

  /** `execution` has told how the steps are undone, if it got to all of them. */
  async #undo(journal: Journal, execution: Execution | undefined): Promise<boolean> {
    const isEnough = stepsToUndo(journal).every(([name]) => execution?.undos.get(name) !== undefined)
    const { undos, failed }: Replayed =
      isEnough && execution !== undefined ? execution : await this.#replay(journal)
    const undone = await undoSteps(this.#context, journal, undos)
    if (undone.kind === 'stuck' && failed !== undefined && !undos.has(undone.step)) {
      const failure = { error: failed.error, step: undone.step }
      const origin = originOf(failure.error)
      const isNested = journal.steps.get(undone.step)?.inside !== undefined
      if (!isNested && origin === 'transient') return this.#retry(journal, failure)
      if (!isNested && origin === 'unknown')
        return this.#stick(journal, replayFailureText(failure), failure.error)
    }
    if (undone.kind === 'stuck') return this.#stick(journal, undone.reason, undone.error)
    if (undone.kind === 'waits') return this.#putAway(journal, undone)
    const { error, errorDetails: details } = journal.run
    return this.#end(journal, 'undone', utf8(JSON.stringify({ error, errorDetails: details })))
  }

  #putAway(
    journal: Journal,
    waits: { readonly untilMs: number; readonly for: readonly string[] },
  ): Promise<boolean> {
    const dueAt = Math.ceil(Math.min(waits.untilMs, NEVER))
    const waitsFor = waits.for.slice(0, WAITS_SHOWN_MAX)
    return journal.leave({ ...journal.run, dueAt, waitsFor, replayFailures: undefined })
  }

  async #stick(journal: Journal, reason: string, cause?: unknown): Promise<boolean> {
    const { run, held } = journal
    const phase = run.phase === 'undoing' ? 'undoing' : 'running'
    const hasLeft = await journal.leave({
      ...run,
      phase: 'stuck',
      stuck: {
        phase,
        reason,
        errorDetails: cause === undefined ? undefined : errorDetails(cause, this.#context.runtime),
      },
      dueAt: NEVER,
    })
    if (hasLeft) this.#reportStuck(held.id, reason, cause)
    return hasLeft
  }

  #reportStuck(id: string, reason: string, cause: unknown): void {
    const { name, onTrouble } = this.#form
    const fields = cause === undefined ? {} : { err: cause }
    const summary = 'is stuck until an operator retries, skips or cancels it'
    reportTrouble(this.#context, onTrouble, {
      kind: 'stuck',
      where: `saga ${name}/${id}`,
      error: reason,
      summary,
      fields,
    })
  }

  async #end(journal: Journal, phase: 'done' | 'undone', end: Uint8Array): Promise<boolean> {
    const { run, held } = journal
    const endedAt = Math.ceil(this.#context.runtime.clock.wallMs())
    // A saga that waits for this one is told at once.
    const dueAt = run.parent === undefined ? endedAt + this.#form.keepMs : endedAt
    const put: Operation = { kind: 'put', key: rowKey(held.saga, 'end', held.id), value: end }
    const started = this.#started.get(held.id)
    started?.ending()
    const hasLeft = await journal.leave({ ...run, phase, endedAt, dueAt }, [put])
    if (hasLeft) started?.ended(end)
    if (hasLeft && run.parent !== undefined) this.#ended.wake()
    return hasLeft
  }
}
