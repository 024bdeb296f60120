import { isDeepStrictEqual } from 'node:util'
import { pause, sleep } from '../../../blocks/core/block-context.ts'
import type { Claim } from '../../../blocks/core/claim/claim.ts'
import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import type { Closable } from '../../../blocks/core/graceful-close.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import type { Job } from '../../../blocks/queue/job-handler.ts'
import { partRange } from '../../../blocks/queue/job-rows.ts'
import { Queue } from '../../../blocks/queue/queue.ts'
import type { QueueOptions } from '../../../blocks/queue/queue-options.ts'
import type { RemoteJob } from '../../../blocks/queue/remote/remote-types.ts'
import { Transactions } from '../../../blocks/transaction/transact.ts'
import type { Tx } from '../../../blocks/transaction/tx.ts'
import { text } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { HistoryValue } from '../../verify/history/event.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import { WorkerGroup } from '../worker-group.ts'
import type { WorkerContext } from '../workload.ts'
import { RemoteWorkers } from './remote-workers.ts'

const TIMEOUT_MS = 500
/**
 * The maximum run times of job handlers, which ignore their abort signal. Most handlers are quick. Slow ones can try to
 * complete their job around its timeout, or well after it.
 */
const WORK_MS = { quick: 150, slow: 2 * TIMEOUT_MS } as const
const SLOW_RATE = 0.3
const CLOSE_MS_MAX = 50
const TRANSACTION_MS = 2_000
/**
 * The debounce delay. Adds with one debounce key are about this far apart, so that many arrive just as its job starts.
 */
const DEBOUNCE_MS = 60
const ADDS_PER_DEBOUNCE_KEY = 4
const PROBE_WAIT_MS = 1_000
const JOBS_OPTIONS = { key: () => undefined, perKey: { concurrency: 2 } } as const
const DEBOUNCED_OPTIONS = { keepMs: 0 } as const
/**
 * Worker options with so many attempts that no job is dead-lettered, so every debounced add ends in a completed run.
 */
const WORK_OPTIONS = { timeoutMs: TIMEOUT_MS, attempts: 1_000, backoffMs: 20 } as const

/** Returns the debounce key for an added value. The handlers' log for that key has the same name. */
export const debounceKeyOf = (value: number): string =>
  `debounce ${Math.floor(value / ADDS_PER_DEBOUNCE_KEY)}`
export const jobLogOf = (value: number): string => `job ${value}`

/**
 * An entry in a job handler's log. The handler writes `start` while it still owns the job, and `confirm` in the
 * transaction that completes the job.
 */
export type LogEntry = readonly [event: 'start' | 'confirm', token: number, data: number]

/** The due time of each delayed job when the final reads first saw it. It outlives the process that reads. */
export type FirstDueTimes = Map<string, number | undefined>

/** A process that adds and cancels jobs, and runs workers for them. */
export class ControlProcess {
  readonly #context: WorkerContext
  readonly #place: string
  readonly #session: ClaimSession
  readonly #transactions: Transactions
  readonly #jobs: Queue<number>
  readonly #debounced: Queue<number>
  readonly #logs: Keyspace<readonly LogEntry[]>
  readonly #closing: Promise<void>[] = []
  readonly #hasRemoteWorkers: boolean
  #workers: WorkerGroup

  constructor(context: WorkerContext, place: string, hasRemoteWorkers: boolean) {
    this.#hasRemoteWorkers = hasRemoteWorkers
    this.#context = context
    this.#place = place
    this.#session = new ClaimSession(context)
    this.#transactions = new Transactions(context)
    this.#jobs = new Queue(context, this.#session, `${place}jobs`, JOBS_OPTIONS)
    this.#debounced = new Queue(context, this.#session, `${place}debounced`, DEBOUNCED_OPTIONS)
    this.#logs = new Keyspace(context.store, `${place}logs`)
    this.#workers = this.#newWorkers()
  }

  work(): void {
    this.#workers.start()
  }

  /** Replaces the workers. The old workers wait briefly, and then return their unfinished jobs to the queue. */
  restart(): void {
    this.#closing.push(this.#workers.close())
    this.#workers = this.#newWorkers()
    this.work()
  }

  async add(value: number, timeoutMs: number): Promise<void> {
    const key = value % 2 === 0 ? undefined : `tenant ${value % 14}`
    await this.#jobs.add(value, { idempotencyKey: `${value}`, key, timeoutMs })
  }

  /** Returns true if this call cancelled the job, and otherwise the job's state just afterwards. */
  async cancel(value: number, timeoutMs: number): Promise<true | string> {
    const job = this.#jobs.get(`${value}`)
    if (await job.cancel('a test', { timeoutMs })) return true
    return (await job.state({ timeoutMs }))?.state ?? 'absent'
  }

  async debounce(value: number, timeoutMs: number): Promise<void> {
    const debounce = { key: debounceKeyOf(value), delayMs: DEBOUNCE_MS, delayMsMax: 2 * DEBOUNCE_MS }
    // Derive the job `key` from the debounce key, because debounced adds are merged only if their job keys match too.
    const hasKey = Math.floor(value / ADDS_PER_DEBOUNCE_KEY) % 3 === 0
    const options = { debounce, key: hasKey ? debounce.key : undefined }
    if (this.#context.runtime.random.next() < 0.5) await this.#debounced.add(value, { ...options, timeoutMs })
    else await this.#transactions.run((tx) => tx.add(this.#debounced, value, options), { timeoutMs })
  }

  /**
   * Tests that a worker shutdown does not use up a job's attempt. Closes the only worker of a new queue while its
   * handler hangs, and returns the job's state and attempt count. Returns undefined if a fault interfered, because
   * losing the job's claim legitimately uses up an attempt.
   */
  async probeShutdown(number: number, timeoutMs: number): Promise<readonly [string, number] | undefined> {
    const { runtime } = this.#context
    const queue = new Queue<null>(this.#context, this.#session, `${this.#place}shutdown-${number}`)
    const variants = [{}, { key: 'tenant' }, { debounce: { key: 'only', delayMs: 0 } }]
    const { id } = await queue.add(null, { ...variants[number % variants.length], timeoutMs })
    const before = this.#session.current
    const started = new AbortController()
    const worker = await queue.work(() => new Promise(() => started.abort()))
    await pause(runtime, PROBE_WAIT_MS, started.signal)
    const closed = new AbortController()
    this.#closing.push(worker.close().finally(() => closed.abort()))
    await worker.close({ timeoutMs: 0 })
    await pause(runtime, PROBE_WAIT_MS, closed.signal)
    if (!started.signal.aborted || !closed.signal.aborted || before?.lease.signal.aborted !== false)
      return undefined
    const job = await queue.get(id).state({ timeoutMs })
    return [job?.state ?? 'absent', job?.attempts ?? 0]
  }

  /**
   * Simulates a crash by closing the session. Other processes take over this one's jobs, while its handlers keep
   * running.
   */
  die(): Promise<void> {
    this.#workers.stopStarting()
    // Close the remote workers without waiting, as the process is meant to be dead. This aborts their polls, while
    // their handlers keep running.
    if (this.#hasRemoteWorkers) void this.#workers.close()
    return this.#session.close()
  }

  async close(): Promise<void> {
    await Promise.all([...this.#closing, this.#workers.close()])
    await this.#session.close()
  }

  /**
   * Returns the final state: the logs by name, each job's state by id, and the number of unfinished items as `left`.
   * Throws while jobs or debounce rows remain, unless `isStalled` reports that no progress is being made.
   */
  async drained(
    timeoutMs: number,
    dueTimes: FirstDueTimes,
    isStalled: (left: number) => boolean,
  ): Promise<Map<string, HistoryValue>> {
    const call = { timeoutMs }
    let left = 0
    const notDue: string[] = []
    for (const queue of [this.#jobs, this.#debounced]) {
      const { waiting, delayed, running } = await queue.count(call)
      left += waiting + delayed + running
      if (delayed > 0) notDue.push(...(await this.#notDue(queue, dueTimes, timeoutMs)))
    }
    let due = left - notDue.length
    for await (const { key } of this.#context.store.range(
      partRange(this.#debounced.name, 'debounce'),
      call,
    )) {
      left++
      if (
        !text(key)
          .split('\0')
          .some((part) => notDue.includes(part))
      )
        due++
    }
    if (left > 0 && !(isStalled(due) && due > 0)) throw new UnfinishedWork({ 'jobs and debounce rows': left })
    const readStates = async (): Promise<Map<string, HistoryValue>> => {
      const states = new Map<string, HistoryValue>()
      for await (const { id, state } of this.#jobs.list(call)) states.set(id, state)
      return states
    }
    const states = await readStates()
    const found = new Map(states).set('left', left)
    for await (const { key, value } of this.#logs.list(call)) found.set(key, value)
    // An earlier add with an unknown outcome can commit during these reads. If so, throw so that the caller retries.
    const isLate = [...states.values()].some(
      (state) => state === 'waiting' || state === 'running' || state === 'delayed',
    )
    if (left === 0 && (isLate || !isDeepStrictEqual(states, await readStates())))
      throw new DureError('unavailable', 'a job changed during the final reads')
    return found
  }

  /**
   * Returns the key (or id) of each job that is delayed, as by a clock that was ahead, or that shares its key with such a
   * job. A delay counts only until its due time changes, because a job that is postponed repeatedly may be stalled.
   */
  async #notDue(queue: Queue<number>, dueTimes: FirstDueTimes, timeoutMs: number): Promise<string[]> {
    const keys: string[] = []
    const delayedKeys = new Set<string>()
    for (const state of ['delayed', 'waiting'] as const) {
      for await (const { id, key = id, data, dueAtMs } of queue.list({ state, timeoutMs })) {
        const shared = queue === this.#debounced ? debounceKeyOf(data!) : key
        keys.push(shared)
        if (state === 'waiting') continue
        if (!dueTimes.has(id)) dueTimes.set(id, dueAtMs)
        if (dueTimes.get(id) === dueAtMs) delayedKeys.add(shared)
      }
    }
    return keys.filter((key) => delayedKeys.has(key))
  }

  #newWorkers(): WorkerGroup {
    const { random } = this.#context.runtime
    const impatient = async (starting: Promise<Closable>): Promise<AsyncDisposable> => {
      const worker = await starting
      return { [Symbol.asyncDispose]: () => worker.close({ timeoutMs: random.integer(0, CLOSE_MS_MAX) }) }
    }
    const work = (queue: Queue<number>, logOf: (value: number) => string) => () =>
      impatient(
        queue.work((job) => this.#handle(job, job, logOf(job.data)), {
          ...WORK_OPTIONS,
          concurrency: this.#hasRemoteWorkers ? 1 : 4,
        }),
      )
    return new WorkerGroup(this.#context.runtime, [
      work(this.#jobs, jobLogOf),
      work(this.#debounced, debounceKeyOf),
      ...(this.#hasRemoteWorkers ? [async () => this.#startRemoteWorkers()] : []),
    ])
  }

  #startRemoteWorkers(): RemoteWorkers {
    const workers = new RemoteWorkers(this.#context)
    const work = (
      { name }: Queue<number>,
      options: QueueOptions<number>,
      logOf: (value: number) => string,
    ): void =>
      workers.work(new Queue(workers.context, this.#session, name, options), (job, claim) =>
        this.#handle(job, claim, logOf(job.data)),
      )
    work(this.#jobs, JOBS_OPTIONS, jobLogOf)
    work(this.#debounced, DEBOUNCED_OPTIONS, debounceKeyOf)
    return workers
  }

  async #handle(job: Job<number> | RemoteJob<number>, claim: Claim, log: string): Promise<void> {
    const { runtime } = this.#context
    const append = async (tx: Tx, event: LogEntry[0]): Promise<void> => {
      const { value: before = [] } = await tx.get(this.#logs, log)
      tx.put(this.#logs, log, [...before, [event, job.token, job.data]])
    }
    await this.#transactions.run((tx) => append(tx, 'start'), { holding: claim, timeoutMs: TRANSACTION_MS })
    if ('report' in job) void job.report(job.attempt)
    await sleep(
      runtime,
      runtime.random.integer(0, WORK_MS[runtime.random.next() < SLOW_RATE ? 'slow' : 'quick']),
    )
    await this.#transactions.run(
      async (tx) => {
        await append(tx, 'confirm')
        tx.confirm(claim)
      },
      { timeoutMs: TRANSACTION_MS },
    )
  }
}
