import { AsyncResource } from 'node:async_hooks'
import { text } from '../../foundation/bytes.ts'
import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { CircuitBreaker } from '../core/circuit-breaker.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { checkFailureOptions, DEFAULT_ATTEMPTS } from '../core/failure-policy.ts'
import { logOf, reportTrouble } from '../core/monitor.ts'
import { afterMicrotasks } from '../core/scheduling.ts'
import { Places } from './concurrency-slots.ts'
import { deadLetterOfMalformed } from './dead-letters.ts'
import { foreignWorkOptions } from './foreign-options.ts'
import { type Addition, type HeldJob, Line } from './job-claimer.ts'
import { JobExecutor } from './job-executor.ts'
import type { Task, WorkOptions } from './job-handler.ts'
import type { Holder } from './job-rows.ts'
import type { Seen } from './job-scanner.ts'
import type { NewJob } from './new-jobs.ts'

const workNames: Names<WorkOptions> = {
  concurrency: true,
  attempts: true,
  outageMs: true,
  perSecond: true,
  onError: true,
  onTrouble: true,
}
const CONCURRENCY_MAX = 10_000

/** Takes jobs and runs them, some at a time. */
export class Worker<Data, Result> implements AsyncDisposable {
  readonly #context: BlockContext
  readonly #task: Task<Data, Result>
  readonly #options: WorkOptions<Data>
  readonly #line: Line
  readonly #where: string
  readonly #background: BackgroundTask
  readonly #executor: JobExecutor<Data, Result>
  readonly #breaker: CircuitBreaker
  readonly #closing = new AbortController()
  /** Ends the claimer's wait for a change. */
  #waiting = new AbortController()
  readonly #running = new Set<Promise<void>>()
  readonly #ended: Promise<void>
  readonly #places: Places
  /** Functions are called from here, whoever adds their job: not inside a lock, or another job. */
  readonly #scope = new AsyncResource('dure-worker')
  /** Resolves when the caller of the latest `add` has resumed, and the handler of its job may start. */
  #callerResumed: Promise<void> | undefined
  #isProbing = false
  /** Keys of malformed rows that were reported, and stay where they are. */
  readonly #reported = new Set<string>()

  constructor(
    context: BlockContext,
    session: ClaimSession,
    task: Task<Data, Result>,
    options: WorkOptions<Data>,
  ) {
    checkWorkOptions(context, options)
    const { queue, block = { kind: 'queue', name: queue } } = task
    const { concurrency = 1, attempts = DEFAULT_ATTEMPTS, outageMs, perSecond, onTrouble } = options
    const where = `${block.kind} ${block.name}`
    const breaker = new CircuitBreaker(context.runtime.clock, { attempts, outageMs })
    this.#context = context
    this.#task = task
    this.#options = options
    this.#where = where
    this.#breaker = breaker
    this.#background = new BackgroundTask(context, { where, action: 'claim work', worker: block, onTrouble })
    this.#line = new Line(context, session, {
      ...{ queue, where, perSecond, breaker },
      mayProbe: () => !this.#isProbing && breaker.probeInMs === 0,
      onMalformed: (rows) => this.#setAside(rows),
    })
    const onBreakerChange = (error?: unknown): void => this.#breakerChanged(error)
    this.#executor = new JobExecutor(context, {
      task,
      options,
      where,
      background: this.#background,
      breaker,
      onBreakerChange,
    })
    this.#places = new Places(() => concurrency)
    this.#ended = this.#background.loop(this.#closing.signal, () => this.#claim())
  }

  /** Waits for the jobs that are under way. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort()
    this.#waiting.abort()
    this.#places.wake()
    await this.#ended
    await Promise.all(this.#running)
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted
  }

  /** Adds a job and begins it, by one commit. Undefined when it has to stand in line: nothing was added. */
  async add(create: (by: Holder) => Promise<NewJob>, options: CallOptions): Promise<NewJob | undefined> {
    if (this.#places.free === 0 && this.#takesNew) {
      // The last action of a handler often causes the next `add`, shortly before its slot is released. Wait for that
      // release, but not for a handler that is waiting for I/O or a timer.
      await this.#callerResumed
      let hasGivenUp = false
      void afterMicrotasks(this.#context.runtime).then(() => {
        hasGivenUp = true
        this.#places.wake()
      })
      while (this.#places.free === 0 && !hasGivenUp) await this.#places.changed()
    }
    if (this.#places.free === 0 || !this.#takesNew) return undefined
    this.#places.take(1)
    const adding = this.#line.add(create, options)
    this.#track(this.#beginAdded(adding))
    const { job, error } = await adding
    if (error !== undefined) throw error
    return job
  }

  /** Whether a new job may begin before all that stand in line. */
  get #takesNew(): boolean {
    const isLimited = this.#options.perSecond !== undefined
    return !this.isClosed && !isLimited && this.#line.isEmpty
  }

  /** Runs the job of `add` in its reserved slot. The caller resumes first, so that it can record the id for the handler. */
  async #beginAdded(adding: Promise<Addition>): Promise<void> {
    const addition = await adding
    if (addition.held !== undefined) await (this.#callerResumed = afterMicrotasks(this.#context.runtime))
    const held = await addition.held
    if (held === undefined) this.#places.giveBack(1)
    else await this.#scope.runInAsyncScope(() => this.#work(held))
  }

  async #claim(): Promise<void> {
    if (this.#places.free === 0) return this.#places.changed()
    if (this.#waiting.signal.aborted) this.#waiting = new AbortController()
    for (const job of await this.#line.take(this.#places, this.#waiting.signal)) this.#track(this.#work(job))
  }

  /** Who disposes of the worker waits for it. */
  #track(work: Promise<void>): void {
    this.#running.add(work)
    void work.finally(() => this.#running.delete(work))
  }

  #work(job: HeldJob): Promise<void> {
    const freeSlot = this.#places.taken()
    if (!this.#breaker.isOpen || !this.#breaker.holdsBack({ ...job, counted: job.begun - 1 }))
      return this.#executor.execute(job, freeSlot)
    this.#breaker.startProbe()
    this.#isProbing = true
    return this.#executor.execute(job, () => {
      this.#isProbing = false
      freeSlot()
    })
  }

  #breakerChanged(error: unknown): void {
    const where = this.#where
    this.#waiting.abort()
    if (!this.#breaker.isOpen) {
      this.#background.restore()
      logOf(this.#context).warn(
        { event: 'breaker-closed', where },
        `${where}: the circuit breaker closed, and retries resume`,
      )
      return
    }
    this.#background.degrade(error)
    const summary = 'one job after another fails, so the circuit breaker holds back retries'
    reportTrouble(this.#context, this.#options.onTrouble, { kind: 'resting', where, error, summary })
  }

  /** A row that is not a job becomes a dead letter. In the queue of a saga it is reported once, and skipped. */
  async #setAside(rows: Seen['malformed']): Promise<void> {
    const { store, runtime } = this.#context
    const { queue, keepsResults } = this.#task
    for (const { row, error } of rows) {
      if (keepsResults) {
        const operations = deadLetterOfMalformed(queue, row, error, Math.ceil(runtime.clock.wallMs()))
        const comparisons = [{ key: row.key, version: row.version }]
        if (!(await store.commit({ comparisons, operations })).committed) continue
      } else if (this.#reported.size === this.#reported.add(text(row.key)).size) continue
      reportTrouble(this.#context, this.#options.onTrouble, {
        kind: keepsResults ? 'dead-letter' : 'failed',
        where: this.#where,
        error,
        summary: `a malformed row was ${keepsResults ? 'dead-lettered' : 'skipped'}`,
      })
    }
  }
}

export function checkWorkOptions<Data>(context: BlockContext, options: WorkOptions<Data>): void {
  checkOptionNames(context, options, { call: 'queue.work', names: workNames, foreign: foreignWorkOptions })
  const { concurrency = 1, attempts = 1, perSecond = 1 } = options
  for (const [name, value] of Object.entries({ concurrency, attempts })) {
    if (Number.isSafeInteger(value) && value > 0 && value <= CONCURRENCY_MAX) continue
    refuseArgument(`${name} is ${described(value)}`, `use a whole number from 1 to ${CONCURRENCY_MAX}`)
  }
  if (!(perSecond > 0 && perSecond < Number.POSITIVE_INFINITY)) {
    refuseArgument(`perSecond is ${described(perSecond)}`, 'use a number above 0')
  }
  checkFailureOptions(options)
}
