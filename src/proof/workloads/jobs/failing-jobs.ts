import type { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import type { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import type { Job } from '../../../blocks/queue/job-handler.ts'
import { Queue } from '../../../blocks/queue/queue.ts'
import { Transactions } from '../../../blocks/transaction/transact.ts'
import type { WorkerContext } from '../workload.ts'

/** The number of jobs that one `fail` operation adds. */
export const FAILING_JOBS = 8
/** The name prefix of the log that has the fencing token of each last attempt of a job. */
export const LAST_ATTEMPT_LOG = 'last '

const WORK_OPTIONS = { concurrency: FAILING_JOBS, backoffMs: 50 } as const
const TRANSACTION_MS = 2_000

/** A queue in which every job fails, so that jobs reach their last attempt. */
export class FailingJobs {
  readonly #queue: Queue<number, void>
  readonly #transactions: Transactions
  readonly #logs: Keyspace<readonly number[]>

  constructor(
    context: WorkerContext,
    session: ClaimSession,
    place: string,
    logs: Keyspace<readonly number[]>,
  ) {
    this.#queue = new Queue(context, session, `${place}failing`, { keepMs: 0 })
    this.#transactions = new Transactions(context)
    this.#logs = logs
  }

  async add(first: number, timeoutMs: number): Promise<void> {
    const all = Array.from({ length: FAILING_JOBS }, (_, at) => first + at)
    await this.#queue.addMany(all, { attempts: (value) => 1 + (value % 3), timeoutMs })
  }

  work(): Promise<AsyncDisposable> {
    return this.#queue.work((job) => this.#handle(job), WORK_OPTIONS)
  }

  async #handle(job: Job<number>): Promise<void> {
    const name = `${LAST_ATTEMPT_LOG}${job.data}`
    if (job.isLastAttempt) {
      await this.#transactions.run(
        async (tx) =>
          tx.put(this.#logs, name, [...((await tx.get(this.#logs, name)).value ?? []), job.token]),
        { holding: job, timeoutMs: TRANSACTION_MS },
      )
    }
    throw new Error('as planned')
  }
}
