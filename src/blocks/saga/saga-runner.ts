import { text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { toJson } from '../../foundation/to-json.ts'
import type { CallOptions, Operation } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { type BlockContext, sleep } from '../block-context.ts'
import { comparisonsOf, confirmationOf } from '../claim/claim.ts'
import { isTransient } from '../core/retry-policy.ts'
import type { NewJob } from '../queue/new-jobs.ts'
import type { Job, Worker } from '../queue/worker.ts'
import { failureOf } from './call-step.ts'
import { EndedSagas } from './ended-sagas.ts'
import { Execution } from './execution.ts'
import { idOfInbox } from './inbox.ts'
import { checkDataSize, type HeldSaga, Journal } from './journal.ts'
import { differenceOf } from './replay-difference.ts'
import { moveInLine, NEVER, putInLine, rowKey } from './saga-rows.ts'
import { asTakenJob, type SagaStart } from './start.ts'
import { StartedHere } from './started-here.ts'
import type { Steps } from './steps.ts'
import type { Outcome } from './under-way.ts'
import { missing, stepsToUndo, undoSteps } from './undo.ts'

/** A saga whose processes died so often while they had it may be the reason. */
const DEATHS_MAX = 20
const AGAIN_MS = 500
const WAITS_SHOWN_MAX = 5
/** How long the function may take to get to the steps that are to be undone. */
const REPLAY_MS = 10_000

export interface SagaForm {
  readonly name: string
  readonly version: number
  readonly keepMs: number
  /** Whether the function runs from its top after each step, and is judged by that. */
  readonly isReplayed: boolean
  /** Given the input as JSON. */
  readonly body: (steps: Steps, input: unknown) => unknown
  readonly onStuck: (id: string, reason: string) => void
}

/** Takes a saga that is due as far as it gets, and puts it away. */
export class SagaRunner {
  readonly #context: BlockContext
  readonly #form: SagaForm
  readonly #ended: EndedSagas
  /** By the ids of their sagas. */
  readonly #running = new Map<string, Execution>()
  readonly #started = new Map<string, StartedHere>()
  readonly #closing = new AbortController()
  #isStopped = false

  constructor(context: BlockContext, form: SagaForm) {
    this.#context = context
    this.#form = form
    this.#ended = new EndedSagas(context, form.name, form.keepMs)
    void this.#ended.run(this.#closing.signal)
    void this.#listen()
  }

  /** No step begins any more; sagas are put away for others once their steps have ended. */
  stop(): void {
    this.#isStopped = true
    for (const execution of this.#running.values()) execution.stop()
  }

  close(): void {
    this.#closing.abort()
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
  async #listen(): Promise<void> {
    const { signal } = this.#closing
    const { store, runtime } = this.#context
    while (!signal.aborted) {
      try {
        const watch = store.watch(prefixRange(rowKey(this.#form.name, 'in')), { signal })
        await watch.ready
        // What came before is read when a saga is taken, but for those that run already.
        for (const id of new Set([...this.#running.keys(), ...this.#started.keys()])) this.#tell(id)
        for await (const { key } of watch) this.#tell(idOfInbox(key))
      } catch (error) {
        if (error instanceof DureError && error.code === 'closed') return
        await sleep(runtime, AGAIN_MS, signal).catch(() => undefined)
      }
    }
  }

  #tell(id: string): void {
    const started = this.#started.get(id)
    if (started !== undefined) started.isTold = true
    void this.#running.get(id)?.heard()
  }

  /** The worker writes nothing of its own: the journal has moved the row of the saga, or another process has it. */
  async run(job: Job<unknown>): Promise<void> {
    const { store } = this.#context
    const [claim] = comparisonsOf(job, store)
    const held: HeldSaga = { saga: this.#form.name, id: job.id, claim: claim!, signal: job.signal }
    const found = this.#started.get(job.id)
    const started = found?.ticket === job.data ? found : undefined
    let known =
      started?.isTold === false ? Journal.ofNew(this.#context, held, started.run, started.input) : undefined
    while (!(await this.#goOn(held, job.attempt, known))) {
      known = undefined
      await sleep(this.#context.runtime, AGAIN_MS)
    }
    confirmationOf(job, store).confirmed()
    if (started !== undefined) this.#forget(job.id, started)
  }

  /** False when the store does not answer, and this process still has the saga: then it begins again with what the journal has. */
  async #goOn(held: HeldSaga, begun: number, known: Journal | undefined): Promise<boolean> {
    let journal = known
    try {
      journal ??= await Journal.open(this.#context, held)
      if (journal === undefined) return true
      const reason = `${begun - 1} processes ended, one after another, while they worked on it`
      if (begun > DEATHS_MAX) await this.#stick(journal, reason)
      // When it was told something before it could be put away, it runs again from its top.
      else while (!(await this.#runOnce(journal)));
      return true
    } catch (error) {
      const isLost = error instanceof DureError && (error.code === 'lease-lost' || error.code === 'closed')
      if (isLost || held.signal.aborted) return true
      if (isTransient(error)) return false
      // What cannot be read or written stays so, until a person has seen it.
      await (journal === undefined
        ? this.#setAside(held, failureOf(error).message)
        : this.#stick(journal, failureOf(error).message)
      ).catch(() => undefined)
      return true
    }
  }

  /** Nothing can be told of a saga whose rows cannot be read: it only stops coming back. */
  async #setAside({ id, claim }: HeldSaga, reason: string): Promise<void> {
    const { name, version } = this.#form
    const place = { version, phase: 'stuck', dueAt: NEVER } as const
    const put = putInLine(name, id, place, this.#context.runtime.clock.wallMs())
    await this.#context.store.commit({ comparisons: [claim], operations: moveInLine(claim.key, put) })
    this.#form.onStuck(id, reason)
  }

  async #runOnce(journal: Journal): Promise<boolean> {
    if (journal.run.phase === 'undoing') return this.#undo(journal, undefined)
    const { isReplayed } = this.#form
    const kept = [...journal.steps.keys()]
    const execution = new Execution(this.#context, journal, { isStepwise: isReplayed })
    let outcome = await this.#execute(execution, journal)
    if (isReplayed) outcome = await this.#judge(journal, execution, kept, outcome)
    switch (outcome.kind) {
      case 'lost':
        throw outcome.error
      case 'waits':
        if (isReplayed && !this.#isStopped && outcome.untilMs <= this.#context.runtime.clock.wallMs())
          return false
        return this.#putAway(journal, outcome)
      case 'returned':
        return this.#done(journal, execution, outcome.result)
      case 'threw':
        await journal.writeRun({ ...journal.run, phase: 'undoing', error: failureOf(outcome.error).message })
        return this.#undo(journal, execution)
    }
  }

  /** The function must ask again for what was kept before, and return the same when it runs once more with all that is kept. */
  async #judge(
    journal: Journal,
    execution: Execution,
    kept: readonly string[],
    outcome: Outcome,
  ): Promise<Outcome> {
    const asked = [...execution.undos.keys()]
    let error = outcome.kind === 'waits' ? differenceOf({ kept, asked }) : undefined
    if (outcome.kind === 'returned') {
      const again = new Execution(this.#context, journal, { replayed: [] })
      const second = await Promise.race([
        this.#execute(again, journal),
        sleep(this.#context.runtime, REPLAY_MS),
      ])
      const results = [outcome, second].map((each) => (each?.kind === 'returned' ? each.result : undefined))
      error = differenceOf({ kept: [...kept, ...asked], asked: [...again.undos.keys()], results })
    }
    return error === undefined ? outcome : { kind: 'threw', error: new Error(error) }
  }

  async #execute(execution: Execution, journal: Journal): Promise<Outcome> {
    const { id } = journal.held
    this.#running.set(id, execution)
    if (this.#isStopped) execution.stop()
    const { input } = JSON.parse(text(journal.input)) as { readonly input?: unknown }
    const outcome = await execution.run((steps) => this.#form.body(steps, input))
    if (this.#running.get(id) === execution) this.#running.delete(id)
    return outcome
  }

  /** Runs the function until it has told how each step is undone that has to be. */
  async #replay(journal: Journal): Promise<Execution> {
    const needed = stepsToUndo(journal).map(([name]) => name)
    const execution = new Execution(this.#context, journal, { replayed: needed })
    const isEnough = new AbortController()
    const late = sleep(this.#context.runtime, REPLAY_MS, isEnough.signal).catch(() => undefined)
    if (needed.length > 0) await Promise.race([this.#execute(execution, journal), execution.replayed, late])
    isEnough.abort()
    return execution
  }

  async #done(journal: Journal, execution: Execution, result: unknown): Promise<boolean> {
    const forgotten = stepsToUndo(journal).find(([name]) => execution.undos.get(name) === undefined)
    if (forgotten !== undefined) return this.#stick(journal, missing(forgotten[0]))
    let value: Uint8Array
    try {
      const json = toJson(result === undefined ? {} : { result })
      checkDataSize(json, 'the result of the saga')
      value = utf8(json)
    } catch (error) {
      return this.#stick(journal, failureOf(error).message)
    }
    return this.#end(journal, 'done', value)
  }

  /** `execution` has told how the steps are undone, if it got to all of them. */
  async #undo(journal: Journal, execution: Execution | undefined): Promise<boolean> {
    const isEnough = stepsToUndo(journal).every(([name]) => execution?.undos.get(name) !== undefined)
    const { undos } = isEnough && execution !== undefined ? execution : await this.#replay(journal)
    const undone = await undoSteps(this.#context, journal, undos)
    if (undone.kind === 'stuck') return this.#stick(journal, undone.reason)
    if (undone.kind === 'waits') return this.#putAway(journal, undone)
    return this.#end(journal, 'undone', utf8(JSON.stringify({ error: journal.run.error })))
  }

  #putAway(
    journal: Journal,
    waits: { readonly untilMs: number; readonly for: readonly string[] },
  ): Promise<boolean> {
    const dueAt = Math.ceil(Math.min(waits.untilMs, NEVER))
    return journal.leave({ ...journal.run, dueAt, waitsFor: waits.for.slice(0, WAITS_SHOWN_MAX) })
  }

  async #stick(journal: Journal, reason: string): Promise<boolean> {
    const { run, held } = journal
    const phase = run.phase === 'undoing' ? 'undoing' : 'running'
    const hasLeft = await journal.leave({
      ...run,
      phase: 'stuck',
      stuck: { phase, reason },
      dueAt: NEVER,
    })
    if (hasLeft) this.#form.onStuck(held.id, reason)
    return hasLeft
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
    // Where that fails another look finds it.
    if (hasLeft && run.parent !== undefined) void this.#ended.look().catch(() => undefined)
    return hasLeft
  }
}
