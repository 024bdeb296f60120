import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import type { Job } from '../../../blocks/queue/job-handler.ts'
import { Queue } from '../../../blocks/queue/queue.ts'
import { Transactions } from '../../../blocks/transaction/transact.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import type { WorkerContext } from '../workload.ts'

export const EVERY_MS = 500
/** The maximum lag between a schedule's next firing and the current time for the schedule to count as caught up. */
const LAG_MS_MAX = 3 * EVERY_MS

/**
 * A process that creates or updates schedules, and runs a worker for their queue. Each job records which firing it
 * belongs to, in the transaction that completes the job.
 */
export class ScheduleProcess {
  readonly #context: WorkerContext
  readonly #session: ClaimSession
  readonly #transactions: Transactions
  readonly #queue: Queue<string, void>
  /** How often each job has run, by its id. */
  readonly #runs: Keyspace<number>
  #worker: Promise<AsyncDisposable> | undefined

  constructor(context: WorkerContext, name: string) {
    this.#context = context
    this.#session = new ClaimSession(context)
    this.#transactions = new Transactions(context)
    this.#queue = new Queue(context, this.#session, name)
    this.#runs = new Keyspace(context.store, name)
  }

  work(): void {
    this.#worker ??= this.#queue.work((job) => this.#record(job), {
      concurrency: 4,
      attempts: 1_000,
      backoffMs: 200,
    })
  }

  put(id: string, inTransaction: boolean, timeoutMs: number): Promise<void> {
    // Pick a random priority, so that some calls change the definition of a schedule that is currently firing.
    const options = {
      catchUp: 'all',
      spreadMs: 100,
      priority: this.#context.runtime.random.integer(0, 1),
    } as const
    const { schedules } = this.#queue
    const when = { everyMs: EVERY_MS }
    if (!inTransaction) return schedules.put(id, when, id, { ...options, timeoutMs })
    return this.#transactions.run((tx) => schedules.put(id, when, id, { ...options, tx }), { timeoutMs })
  }

  /**
   * Simulates a crash by closing the session, so that the process loses its claims. It does not notice yet, and keeps
   * firing schedules.
   */
  die(): Promise<void> {
    return this.#session.close()
  }

  async close(): Promise<void> {
    await (await this.#worker)?.[Symbol.asyncDispose]()
    await this.#session.close()
  }

  /**
   * Pauses the schedules and returns a list for each one. The first entry is the schedule's firing count. The rest are
   * the scheduled times of the jobs that ran, one entry per run.
   */
  async drain(timeoutMs: number): Promise<Map<string, number[]>> {
    const { schedules } = this.#queue
    const call = { timeoutMs }
    const found = new Map<string, number[]>()
    for await (const { id, nextAt } of schedules.list(call)) {
      const lagMs = nextAt === undefined ? 0 : this.#context.runtime.clock.wallMs() - nextAt.getTime()
      if (lagMs > LAG_MS_MAX)
        throw new UnfinishedWork({ [`occurrences of the schedule ${id}`]: Math.ceil(lagMs / EVERY_MS) })
      await schedules.pause(id, call)
      found.set(id, [(await schedules.get(id, call))!.fired])
    }
    const { waiting, delayed, running } = await this.#queue.count(call)
    const jobs = waiting + delayed + running
    if (jobs > 0) throw new UnfinishedWork({ jobs })
    for await (const { key, value } of this.#runs.list(call)) {
      const [id, time] = key.split('/')
      found.get(id!)?.push(...Array<number>(value).fill(new Date(time!).getTime()))
    }
    return found
  }

  #record(job: Job<string>): Promise<void> {
    return this.#transactions.run(async (tx) => {
      tx.put(this.#runs, job.id, ((await tx.get(this.#runs, job.id)).value ?? 0) + 1)
      tx.confirm(job)
    })
  }
}
