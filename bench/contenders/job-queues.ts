import type pg from 'pg'

export type JobLibrary = 'Dure' | 'graphile-worker' | 'pg-boss'

export interface JobTarget {
  readonly library: JobLibrary
  readonly url: string
}

/** What a queue is tuned for, where a library has to choose. */
export type Tuning = 'throughput' | 'latency'

/** One process's client of a job library on PostgreSQL. */
export interface JobQueues extends AsyncDisposable {
  create(queue: string, tuning: Tuning): Promise<void>
  add(queue: string, data: object): Promise<unknown>
  addMany(queue: string, all: readonly object[]): Promise<unknown>
  /** Adds a job in the open transaction of `client`. */
  addInTransaction(client: pg.Client, queue: string, data: object): Promise<unknown>
  /** Disposing of the worker waits until the completions of its jobs are stored. */
  work(queue: string, tuning: Tuning, handler: () => void): Promise<AsyncDisposable>
}
