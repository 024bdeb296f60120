import { sleep } from '../../../blocks/core/block-context.ts'
import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import type { Job } from '../../../blocks/queue/job-handler.ts'
import { partRange } from '../../../blocks/queue/job-rows.ts'
import { Queue } from '../../../blocks/queue/queue.ts'
import { Transactions } from '../../../blocks/transaction/transact.ts'
import type { Tx } from '../../../blocks/transaction/tx.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import { WorkerGroup } from '../worker-group.ts'
import type { WorkerContext } from '../workload.ts'
import { FailingJobs } from './failing-jobs.ts'
import { probeFairness } from './probe-fairness.ts'

/** One job in this many never succeeds. */
const HOPELESS_ONE_IN = 20
/** The probability that `onError` dead-letters an always-failing job after an attempt. */
const DEAD_LETTER_RATE = 0.5
/** The `retryForMs` of some workers. */
const RETRY_FOR_MS = 10_000
/**
 * The fractions of job attempts that fail before applying their effect (`FAILS_BEFORE`) and after applying it
 * (`FAILS_AFTER`).
 */
const FAILS_BEFORE = 0.05
const FAILS_AFTER = 0.05
const WORK_MS_MAX = 40
/**
 * A fraction `LONG_RATE` of job attempts are slow and take up to this long, so they can still be running when another
 * process takes over their job.
 */
const LONG_WORK_MS_MAX = 3_000
const LONG_RATE = 0.1
const DELAY_MS_MAX = 500
/** The timeout of a handler's transaction. If it expires, the job is retried. */
const TRANSACTION_MS = 2_000
const TENANTS = 7
const TENANT = 'tenant '
const UNIQUE_KEYS = 2
/** Jobs with a unique key are retried soon, so that a key passes through many jobs in one run. */
const UNIQUE_BACKOFF_MS = 50

/** The number of jobs that one `sequence` operation adds. They have consecutive values. */
export const SEQUENCE_LENGTH = 3

/** The `perKey.concurrency` of the queue that has this key. */
export const limitOf = (key: string): number => (key.startsWith(TENANT) ? 2 : 1)

/**
 * What occupies a slot of a key: a job with all its retries if there is one slot, and otherwise one attempt. The number
 * of an attempt is the job's value, followed by the last six digits of its token.
 */
const slotHolderOf = (key: string, value: number, token: number): number =>
  limitOf(key) === 1 ? value : value * 1e6 + (token % 1e6)

/** Whether the job is marked complete in the same transaction as its effect. Otherwise the effect may be repeated. */
export const isConfirmed = (value: number): boolean => value % 2 === 0

const isHopeless = (value: number): boolean => value % HOPELESS_ONE_IN === 7

/**
 * A job's payload. To test that the queue copies it, the producer and the handler both add `OVERWRITTEN` to `value` in
 * their own object. If that changed the stored job, the check would report the original job as lost.
 */
interface JobData {
  value: number
  readonly uniqueKey?: string
}

const OVERWRITTEN = 1e9

/** Returns the job's concurrency key, a tenant name. A third of the jobs have none. */
const tenantOf = ({ value }: JobData): string | undefined =>
  value % 3 === 0 ? undefined : `${TENANT}${Math.abs(value) % TENANTS}`

/** The name prefix of each job key's log. */
export const KEY_LOG = 'key '
/** The name prefix of each unique key's log. */
export const UNIQUE_LOG = 'unique '
/** The name prefix of the log of a job with a unique key, by its id. It has several values if later adds have replaced the job. */
export const ID_LOG = 'id '

/**
 * A process that adds jobs, and runs four workers. Handlers write two kinds of logs for the checker. A job's log has
 * the fencing token of each attempt, and the negated token for each effect. A key's log has the slot's holder at the
 * start and at the end of each attempt, written only while the attempt still owns the job. So has the log of a
 * unique key, whose holder is a job.
 */
export class JobProcess {
  readonly #context: WorkerContext
  readonly #session: ClaimSession
  readonly #transactions: Transactions
  readonly #queue: Queue<JobData, void>
  /** A queue whose jobs run one at a time for each key, and therefore in order. */
  readonly #ordered: Queue<JobData, void>
  readonly failing: FailingJobs
  readonly #logs: Keyspace<readonly number[]>
  readonly #changed: Keyspace<boolean>
  readonly #workers: WorkerGroup
  readonly #place: string

  constructor(context: WorkerContext, place: string) {
    const { store } = context
    this.#context = context
    this.#place = place
    this.#session = new ClaimSession(context)
    this.#transactions = new Transactions(context)
    this.#queue = new Queue(context, this.#session, `${place}jobs`, {
      key: tenantOf,
      perKey: { concurrency: limitOf(TENANT) },
    })
    this.#ordered = new Queue(context, this.#session, `${place}ordered`, { perKey: { concurrency: 1 } })
    this.#logs = new Keyspace(store, `${place}stories`)
    this.#changed = new Keyspace(store, `${place}changed`)
    this.failing = new FailingJobs(context, this.#session, place, this.#logs)
    this.#workers = new WorkerGroup(context.runtime, [
      () => this.#work(this.#queue, 7),
      () => this.#work(this.#queue, 1),
      () => this.#work(this.#ordered, 3),
      () => this.failing.work(),
    ])
  }

  work(): void {
    this.#workers.start()
  }

  async add(f: string, value: number, timeoutMs: number): Promise<void> {
    const { random } = this.#context.runtime
    const options = {
      priority: random.integer(-1, 1),
      delayMs: random.next() < 0.3 ? random.integer(0, DELAY_MS_MAX) : 0,
      ...(f === 'once' && { idempotencyKey: `${value}` }),
    }
    if (f !== 'change') {
      const data = { value }
      const added = this.#queue.add(data, { ...options, timeoutMs })
      data.value += OVERWRITTEN
      return void (await added)
    }
    await this.#transactions.run(
      (tx) => {
        tx.put(this.#changed, `${value}`, true)
        const data = { value }
        tx.add(this.#queue, data, options)
        data.value += OVERWRITTEN
      },
      { timeoutMs },
    )
  }

  /**
   * Adds jobs that must start in order. Each client uses its own job key, because concurrent adds have no order.
   */
  async addSequence(first: number, timeoutMs: number): Promise<void> {
    const all = Array.from({ length: SEQUENCE_LENGTH }, (_, at) => ({ value: first + at }))
    await this.#ordered.addMany(all, { key: `client ${this.#context.worker}`, timeoutMs })
  }

  /** Adds a job with one of a few unique keys. It answers `added` or `duplicate` with the id, which a transaction does not report. */
  async addUnique(value: number, timeoutMs: number): Promise<string> {
    const { random } = this.#context.runtime
    const data = { value, uniqueKey: `${random.integer(1, UNIQUE_KEYS)}` }
    const options = { uniqueKey: data.uniqueKey, backoffMs: UNIQUE_BACKOFF_MS }
    if (random.next() < 0.7) {
      const { id, isDuplicate } = await this.#queue.add(data, { ...options, timeoutMs })
      return `${isDuplicate ? 'duplicate' : 'added'} ${id}`
    }
    await this.#transactions.run((tx) => tx.add(this.#queue, data, options), { timeoutMs })
    return 'unreported'
  }

  probeFairness(number: number, timeoutMs: number): Promise<number | undefined> {
    const queue = new Queue<null>(this.#context, this.#session, `${this.#place}flood-${number}`, {
      keepMs: 0,
    })
    return probeFairness(this.#context.runtime, queue, timeoutMs)
  }

  /**
   * Simulates a crash by closing the session. Other processes take over this one's jobs, while its handlers keep
   * running.
   */
  die(): Promise<void> {
    this.#workers.stopStarting()
    return this.#session.close()
  }

  async close(): Promise<void> {
    await this.#workers.close()
    await this.#session.close()
  }

  /** Returns the final state. Throws while jobs are left, unless `isStalled` says that they will never end. */
  async drained(
    timeoutMs: number,
    isStalled: (left: number) => boolean,
  ): Promise<Map<string, readonly number[]>> {
    const queues = [this.#queue, this.#ordered]
    // Read before the counts: if no job is left then, the job of each of these rows has ended.
    const uniqueRows = await this.#uniqueRows(timeoutMs)
    const counts = await Promise.all(queues.map((queue) => queue.count({ timeoutMs })))
    const left = counts.reduce((sum, { waiting, delayed, running }) => sum + waiting + delayed + running, 0)
    // A job that is waiting for a retry is not stalled. In that case NaN is passed to the stall detector, which sees it
    // as a changed count and restarts its timer.
    const isWaiting = counts.some(({ delayed }) => delayed > 0)
    if (left > 0 && !isStalled(isWaiting ? Number.NaN : left)) throw new UnfinishedWork({ jobs: left })
    const found = new Map<string, readonly number[]>()
    for await (const { key, value } of this.#logs.list({ timeoutMs })) found.set(key, value)
    const changed: number[] = []
    for await (const { key } of this.#changed.list({ timeoutMs })) changed.push(Number(key))
    const dead: number[] = []
    for (const queue of queues)
      for await (const { id, data } of queue.deadLetters({ timeoutMs })) {
        dead.push(data.value)
        // Its attempts may have failed before they could log anything.
        if (data.uniqueKey !== undefined)
          found.set(`${ID_LOG}${id}`, [...(found.get(`${ID_LOG}${id}`) ?? []), data.value])
      }
    const taken = (await this.#uniqueRows(timeoutMs)).filter((version) => uniqueRows.includes(version))
    return found.set('changed', changed).set('dead', dead).set('left', [left]).set('taken', taken)
  }

  /** Returns the versions of the rows of unique keys. An add would repair a row that was left behind, and so hide it. */
  async #uniqueRows(timeoutMs: number): Promise<number[]> {
    const rows = this.#context.store.range(partRange(this.#queue.name, 'unique'), { timeoutMs })
    const versions: number[] = []
    for await (const { version } of rows) versions.push(version)
    return versions
  }

  #work(queue: Queue<JobData, void>, concurrency: number): Promise<AsyncDisposable> {
    const { random } = this.#context.runtime
    return queue.work((job) => this.#handle(job), {
      concurrency,
      attempts: 4,
      ...(random.next() < 0.3 && { retryForMs: RETRY_FOR_MS, crashes: 1 }),
      onError: (_, { data }) =>
        isHopeless(data.value - OVERWRITTEN) && random.next() < DEAD_LETTER_RATE ? 'dead-letter' : 'retry',
    })
  }

  async #handle(job: Job<JobData>): Promise<void> {
    const { runtime } = this.#context
    const { token, key } = job
    const { value, uniqueKey } = job.data
    job.data.value += OVERWRITTEN
    const log = (tx: Tx, entry: number) =>
      Promise.all([
        this.#append(tx, `${value}`, entry),
        key !== undefined && this.#append(tx, `${KEY_LOG}${key}`, slotHolderOf(key, value, token)),
        uniqueKey !== undefined && this.#append(tx, `${UNIQUE_LOG}${uniqueKey}`, value),
        uniqueKey !== undefined && this.#append(tx, `${ID_LOG}${job.id}`, value),
      ])
    await this.#transactions.run((tx) => log(tx, token), { holding: job, timeoutMs: TRANSACTION_MS })
    if (isHopeless(value) || runtime.random.next() < FAILS_BEFORE) throw new Error('before the effect')
    const workMs = runtime.random.next() < LONG_RATE ? LONG_WORK_MS_MAX : WORK_MS_MAX
    await sleep(runtime, runtime.random.integer(0, workMs))
    await this.#transactions.run(
      async (tx) => {
        await log(tx, -token)
        if (isConfirmed(value)) tx.confirm(job)
      },
      {
        timeoutMs: TRANSACTION_MS,
        ...((key ?? uniqueKey) !== undefined && !isConfirmed(value) && { holding: job }),
      },
    )
    if (runtime.random.next() < FAILS_AFTER) throw new Error('after the effect')
  }

  async #append(tx: Tx, name: string, entry: number): Promise<void> {
    const { value: before = [] } = await tx.get(this.#logs, name)
    tx.put(this.#logs, name, [...before, entry])
  }
}
