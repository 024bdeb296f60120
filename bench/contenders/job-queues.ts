import type pg from 'pg'

export const JOB = { to: 'user@example.com', template: 'welcome' }
/** The queue of the clients that add or complete one job for each call. */
export const SINGLE_JOBS_QUEUE = 'single'

export type JobLibrary =
  'Dure' | 'graphile-worker' | 'pg-boss' | 'Dure on a cluster' | 'BullMQ' | 'BullMQ on PostgreSQL'

export interface JobTarget {
  readonly library: JobLibrary
  /** The URL of PostgreSQL or Redis, or the addresses of a cluster, separated by commas. */
  readonly url: string
  /** The HTTP addresses of the nodes of a cluster. */
  readonly httpAddresses?: readonly string[]
}

/** The key of a job, if it has one. */
export const tenantOf = (data: object): string | undefined => Reflect.get(data, 'tenant')

/**
 * What a queue is tuned for, where a library has to choose. With `ordered`, one job of each key runs at a time. With
 * `defaults`, neither the queue nor its worker gets an option.
 */
export type Tuning = 'defaults' | 'throughput' | 'latency' | 'ordered' | FixedTuning

/** The jobs that a worker process fetches or runs at once, with the tuning `ordered`. */
export const ORDERED_BATCH_SIZE = 100

/** The same number of jobs in flight per process for every library. */
export interface FixedTuning {
  /** The jobs in flight for each queue. */
  readonly concurrency: number
  /** How long the handler waits. A library that prefetches jobs does so only if this is undefined. */
  readonly jobMs?: number
  /** If false, a peer sets only its concurrency. If true, it fetches and completes jobs in batches, even with `jobMs`. */
  readonly isBatched?: boolean
  /** Dure's option of the same name. */
  readonly keepMs?: number | undefined
  /** Whether one job of each key runs at a time. */
  readonly isOrdered?: boolean
  /** Whether pg-boss waits for notifications instead of polling. */
  readonly isNotified?: boolean | undefined
  /** Whether Dure's workers use the HTTP API of a cluster instead of the library. */
  readonly overHttp?: boolean
}

export type JobHandler = (data: object) => void | Promise<void>

/** One process's client of a job library. */
export interface JobQueues extends AsyncDisposable {
  create(queue: string, tuning: Tuning): Promise<void>
  add(queue: string, data: object): Promise<unknown>
  addMany(queue: string, all: readonly object[]): Promise<unknown>
  /** Adds a job in the open transaction of `client`. BullMQ has no such call. */
  addInTransaction(client: pg.Client, queue: string, data: object): Promise<unknown>
  /** Disposing of the worker waits until the completions of its jobs are stored. */
  work(queue: string, tuning: Tuning, handler: JobHandler): Promise<AsyncDisposable>
  /** For a library in which one pool of workers serves several queues. The others run `work` for each queue. */
  workAll?(queues: readonly string[], tuning: FixedTuning, handler: JobHandler): Promise<AsyncDisposable>
}
