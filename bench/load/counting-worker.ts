import { setTimeout as sleep } from 'node:timers/promises'
import type { JobQueues, Tuning } from '../contenders/job-queues.ts'

/** A monotonic clock that all processes of a machine share. */
export const machineTimeMs = (): number => Number(process.hrtime.bigint()) / 1e6

/** The handler calls of one worker. Times are those of `machineTimeMs`, and 0 before the first call. */
export interface JobProgress {
  readonly count: number
  readonly firstMs: number
  readonly lastMs: number
}

/** Runs one worker at a time, whose handler counts its calls, and waits for the tuning's `jobMs`. */
export class CountingWorker {
  readonly #queues: JobQueues
  #worker: AsyncDisposable | undefined
  #progress = { count: 0, firstMs: 0, lastMs: 0 }

  constructor(queues: JobQueues) {
    this.#queues = queues
  }

  get progress(): JobProgress {
    return this.#progress
  }

  async start(queue: string, tuning: Tuning): Promise<void> {
    const progress = { count: 0, firstMs: 0, lastMs: 0 }
    this.#progress = progress
    const jobMs = typeof tuning === 'string' ? undefined : tuning.jobMs
    this.#worker = await this.#queues.work(queue, tuning, () => {
      progress.lastMs = machineTimeMs()
      if (progress.count++ === 0) progress.firstMs = progress.lastMs
      return jobMs === undefined ? undefined : sleep(jobMs)
    })
  }

  async stop(): Promise<void> {
    await this.#worker?.[Symbol.asyncDispose]()
    this.#worker = undefined
  }
}
