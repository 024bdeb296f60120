import { setTimeout as sleep } from 'node:timers/promises'
import type { JobQueues, Tuning } from '../contenders/job-queues.ts'
import { StatementCounter } from '../measurement/statement-counter.ts'

/** A monotonic clock that all processes of a machine share. */
export const machineTimeMs = (): number => Number(process.hrtime.bigint()) / 1e6

/** The handler calls of one worker. Times are those of `machineTimeMs`, and 0 before the first call. */
export interface JobProgress {
  readonly count: number
  readonly firstMs: number
  readonly lastMs: number
  /** The time until its handler call, for each job whose data has an `addedMs`. */
  readonly latenciesMs: readonly number[]
  /** The SQL statements that the process has sent since it connected. */
  readonly statements: number
}

/** Runs the workers of one load at a time. Their handler counts its calls, and waits for the tuning's `jobMs`. */
export class CountingWorker {
  readonly #queues: JobQueues
  readonly #statements = new StatementCounter()
  #workers: readonly AsyncDisposable[] = []
  #calls = noCalls()

  constructor(queues: JobQueues) {
    this.#queues = queues
  }

  get progress(): JobProgress {
    return { ...this.#calls, statements: this.#statements.count }
  }

  async start(names: readonly string[], tuning: Tuning): Promise<void> {
    const calls = noCalls()
    this.#calls = calls
    const jobMs = typeof tuning === 'string' ? undefined : tuning.jobMs
    const handler = ({ addedMs }: { readonly addedMs?: number }) => {
      calls.lastMs = machineTimeMs()
      if (calls.count++ === 0) calls.firstMs = calls.lastMs
      if (addedMs !== undefined) calls.latenciesMs.push(calls.lastMs - addedMs)
      return jobMs === undefined ? undefined : sleep(jobMs)
    }
    const queues = this.#queues
    this.#workers =
      names.length > 1 && typeof tuning !== 'string' && queues.workAll !== undefined
        ? [await queues.workAll(names, tuning, handler)]
        : await Promise.all(names.map((name) => queues.work(name, tuning, handler)))
  }

  async stop(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker[Symbol.asyncDispose]()))
    this.#workers = []
  }
}

const noCalls = () => ({ count: 0, firstMs: 0, lastMs: 0, latenciesMs: [] as number[] })
