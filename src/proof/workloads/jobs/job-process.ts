import { sleep } from '../../../blocks/core/block-context.ts'
import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import type { Job } from '../../../blocks/queue/job-handler.ts'
import { Queue } from '../../../blocks/queue/queue.ts'
import { Transactions } from '../../../blocks/transaction/transact.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { WorkerContext } from '../workload.ts'

/** Of the jobs, how many never succeed: one in so many. */
const HOPELESS_ONE_IN = 20
/**
 * Of their tries, after how many `onError` gives them up. While nothing else is left in line the worker takes it for an outage: it rests, and these tries count for
 * nothing.
 */
const GIVEN_UP_RATE = 0.5
/** Of the tries, how many end with an error before their effect, and how many after it. */
const FAILS_BEFORE = 0.05
const FAILS_AFTER = 0.05
const WORK_MS_MAX = 40
/** Some take so long that another process begins them again when theirs is taken for dead, and they go on. */
const LONG_WORK_MS_MAX = 3_000
const LONG_RATE = 0.1
const DELAY_MS_MAX = 500
/** Of a transaction of a job, which is tried again later. */
const TRY_MS = 2_000

/** Whether the effect of a job stands in one transaction with its confirmation. Else it may happen again. */
export const isConfirmed = (value: number): boolean => value % 2 === 0

const isHopeless = (value: number): boolean => value % HOPELESS_ONE_IN === 7

/** The caller and the handler add `OVERWRITTEN` to their copies. If that reached the stored job, the check would miss the real one. */
interface JobData {
  value: number
}

const OVERWRITTEN = 1e9

/** A process that adds jobs and works on them. What happens to a job is noted in its story: the token of each try, and less than 0 where it had its effect. */
export class JobProcess {
  readonly #context: WorkerContext
  readonly #session: ClaimSession
  readonly #transactions: Transactions
  readonly #queue: Queue<JobData, void>
  readonly #stories: Keyspace<readonly number[]>
  readonly #changed: Keyspace<boolean>
  #worker: Promise<AsyncDisposable> | undefined

  constructor(context: WorkerContext, place: string) {
    const { store } = context
    this.#context = context
    this.#session = new ClaimSession(context)
    this.#transactions = new Transactions(context)
    this.#queue = new Queue(context, this.#session, `${place}jobs`)
    this.#stories = new Keyspace(store, `${place}stories`)
    this.#changed = new Keyspace(store, `${place}changed`)
  }

  work(): void {
    const { random } = this.#context.runtime
    this.#worker ??= this.#queue.work((job) => this.#do(job), {
      concurrency: 8,
      attempts: 4,
      onError: (_, { data }) =>
        isHopeless(data.value - OVERWRITTEN) && random.next() < GIVEN_UP_RATE ? 'dead-letter' : 'retry',
    })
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

  /** What it works on passes to others, and it does not know that yet. */
  die(): Promise<void> {
    return this.#session.close()
  }

  async close(): Promise<void> {
    await (await this.#worker)?.[Symbol.asyncDispose]()
    await this.#session.close()
  }

  /** What is there once nothing is in line any more. */
  async drained(timeoutMs: number): Promise<Map<string, readonly number[]>> {
    const { waiting, delayed, running } = await this.#queue.count({ timeoutMs })
    const left = waiting + delayed + running
    if (left > 0) throw new DureError('unavailable', `${left} jobs are not done yet`)
    const found = new Map<string, readonly number[]>()
    for await (const { key, value } of this.#stories.list({ timeoutMs })) found.set(key, value)
    const changed: number[] = []
    for await (const { key } of this.#changed.list({ timeoutMs })) changed.push(Number(key))
    const dead: number[] = []
    for await (const { data } of this.#queue.deadLetters({ timeoutMs })) dead.push(data.value)
    return found.set('changed', changed).set('dead', dead)
  }

  async #do(job: Job<JobData>): Promise<void> {
    const { runtime } = this.#context
    const { token } = job
    const { value } = job.data
    job.data.value += OVERWRITTEN
    await this.#transactions.run((tx) => this.#note(tx, value, token), { holding: job, timeoutMs: TRY_MS })
    if (isHopeless(value) || runtime.random.next() < FAILS_BEFORE) throw new Error('before the effect')
    const workMs = runtime.random.next() < LONG_RATE ? LONG_WORK_MS_MAX : WORK_MS_MAX
    await sleep(runtime, runtime.random.integer(0, workMs))
    await this.#transactions.run(
      async (tx) => {
        await this.#note(tx, value, -token)
        if (isConfirmed(value)) tx.confirm(job)
      },
      { timeoutMs: TRY_MS },
    )
    if (runtime.random.next() < FAILS_AFTER) throw new Error('after the effect')
  }

  async #note(
    tx: Parameters<Parameters<Transactions['run']>[0]>[0],
    value: number,
    what: number,
  ): Promise<void> {
    const { value: before = [] } = await tx.get(this.#stories, `${value}`)
    tx.put(this.#stories, `${value}`, [...before, what])
  }
}
