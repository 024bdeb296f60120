import type { Claim } from '../core/claim/claim.ts'
import type { AfterError } from '../core/failure-policy.ts'
import type { OnTrouble } from '../core/trouble.ts'
import type { WorkerHealth } from '../core/worker-health.ts'
import type { PerKey } from './keys/key-limits.ts'

/** The job that a handler receives. This process holds a claim on it. */
export interface Job<Data> extends Claim {
  /** The same in every attempt, so it can serve as an idempotency key for external effects. */
  readonly id: string
  readonly data: Data
  /** The key that the job was added with, if any. */
  readonly key?: string | undefined
  /** The number of this attempt, starting at 1. An attempt whose worker died counts too. */
  readonly attempt: number
}

export interface WorkOptions<Data = unknown> {
  /** Maximum number of jobs that run at a time (default 1). */
  readonly concurrency?: number
  /**
   * Maximum attempts before the job is dead-lettered (default 5). Retries use exponential backoff with jitter, capped
   * at 60 seconds.
   */
  readonly attempts?: number
  /**
   * While one job after another fails, the circuit breaker assumes an outage: failures use no attempts, and retries are
   * held back. This option limits how long that protects a job, from its first failure (default one hour). 0 turns the
   * breaker off, and so does `attempts: 1`.
   */
  readonly outageMs?: number
  /** Rate limit in jobs per second, shared by all workers that set it. */
  readonly perSecond?: number
  /** Called for each failed attempt. It may return `retry` (the default), `dead-letter` or `skip`. */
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
  /** True for an application queue, which stores results and dead letters. A saga stores its own outcome. */
  readonly keepsResults?: boolean
  readonly keepMs?: number | undefined
  readonly perKey?: PerKey | undefined
  readonly read: (bytes: Uint8Array) => Data | Promise<Data>
  /** Calls the handler. `trace` is the `traceparent` of the span that added the job. */
  readonly run: (job: Job<Data>, trace: string | undefined) => Result | Promise<Result>
}
