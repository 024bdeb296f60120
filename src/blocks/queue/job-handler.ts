import type { Claim } from '../core/claim/claim.ts'
import type { AfterError, BackoffMs } from '../core/failure-policy.ts'
import type { OnTrouble } from '../core/trouble.ts'
import type { WorkerHealth } from '../core/worker-health.ts'
import type { StoredJob } from './job-rows.ts'
import type { PerKey } from './keys/key-limits.ts'

/** The job that a handler receives. This process holds a claim on it. */
export interface Job<Data> extends Claim {
  /** The job's id. It is the same in every attempt, so it can serve as an idempotency key for external effects. */
  readonly id: string
  readonly data: Data
  /** The key that the job was added with, if any. */
  readonly key?: string | undefined
  /** The number of this attempt, starting at 1. An attempt whose worker died counts too. */
  readonly attempt: number
  /** The latest progress that an earlier attempt reported, so that this one can resume from there. */
  readonly progress?: unknown
  /**
   * Publishes progress, any JSON value of up to 64 KiB, for `queue.get(id)`. Reports are stored at most every 100 ms, and
   * when the attempt ends; a crash may lose the latest. Rejects with `lease-lost` once the claim is known to have ended.
   */
  report(progress: unknown): Promise<void>
  /** Ends the handler by throwing, and runs the job again after `delayMs`, without using an attempt. */
  snooze(delayMs: number): never
}

export interface WorkOptions<Data = unknown> {
  /** Maximum number of jobs that run at a time (default 1). */
  readonly concurrency?: number
  /** Maximum attempts before the job is dead-lettered (default 5). */
  readonly attempts?: number
  /** The delay before a retry. The default is exponential backoff with jitter, from 1 second up to 60. */
  readonly backoffMs?: BackoffMs | undefined
  /**
   * Maximum duration of an attempt (no limit by default). After it, `job.signal` is aborted, and the attempt fails with
   * `timeout`. The store refuses a later `tx.confirm`.
   */
  readonly timeoutMs?: number | undefined
  /**
   * How long a handler that was cancelled or has timed out may take to return (default 30 seconds). Until then it keeps
   * its concurrency slots, and holds back the compensation of its saga.
   */
  readonly graceMs?: number | undefined
  /**
   * How long the circuit breaker protects a job, counted from the job's first failure (default one hour). The breaker
   * opens when several different jobs fail in a row. While it is open, failures do not count toward `attempts`, and
   * retries are delayed. Setting this to 0, or `attempts` to 1, disables the breaker.
   */
  readonly outageMs?: number
  /** Rate limit in jobs per second, shared by all workers that set it. */
  readonly perSecond?: number
  /** Called for each failed attempt. It may return `retry` (the default), `dead-letter`, `skip`, `{ retryInMs }` or `{ snoozeMs }`. */
  readonly onError?:
    | ((error: unknown, job: Job<Data>) => AfterError | Promise<AfterError>)
    | ((error: unknown, job: Job<Data>) => void)
  /**
   * Called for dead letters, when the circuit breaker opens, and for permanent errors of the worker. `webhook(url)`
   * notifies an operator.
   */
  readonly onTrouble?: OnTrouble
}

export interface Task<Data, Result> {
  readonly queue: string
  /** The block that the worker belongs to, in logs and in `dure.health()`. By default it is the queue. */
  readonly block?: Pick<WorkerHealth, 'kind' | 'name'>
  /**
   * Whether results and dead letters are stored. True for an application queue, but not for the internal queue of a
   * saga, which stores its outcome itself.
   */
  readonly keepsResults?: boolean
  readonly keepMs?: number | undefined
  readonly perKey?: PerKey | undefined
  readonly read: (bytes: Uint8Array) => Data | Promise<Data>
  /** Set if the handler receives several jobs per call. */
  readonly batches?: Batches | undefined
  /** Calls the handler. */
  readonly run: (job: Job<Data>, control: AttemptControl) => Result | Promise<Result>
}

/** Details and controls of the current attempt, which `run` receives in addition to the job. */
export interface AttemptControl {
  /** The `traceparent` of the span that added the job. */
  readonly trace: string | undefined
  /** The job's place in its batch, if the worker runs batches. */
  readonly member: BatchMember | undefined
  /** Starts the timer that interrupts this attempt after the worker's `timeoutMs`. */
  startTimeout(): void
}

/** What a worker needs to know of its batches, in order to claim only jobs that it can start. */
export interface Batches {
  readonly size: number
  readonly waitMs: number
  /** How many more batches can start now. */
  readonly free: number
  /** How many jobs without a key the free batches will probably take. */
  readonly capacity: number
  /** How many more jobs fit into the open batch of jobs without a key. */
  readonly room: number
  /** The size of the largest batch that may contain this job. */
  sizeFor(job: StoredJob): number
  accepts(job: StoredJob): boolean
  join(job: StoredJob): BatchMember
  /** Keeps the batches open until the result is disposed, so that several claims can fill them. */
  hold(): Disposable
}

export interface BatchMember {
  /** Passes the job to its batch, and settles with the job's outcome. */
  run(job: Job<unknown>, control: AttemptControl): Promise<unknown>
  /** Called when the job no longer occupies the worker, whether or not it has run. */
  leave(): void
}
