import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import type { JobSettings } from '../../core/job-settings.ts'

/** The occurrence that a job stands for. */
export interface JobOccurrence {
  /** In milliseconds since 1970. */
  readonly scheduledFor: number
  /** The time from this occurrence to the next. It limits the retries of a job that has no `attempts`. */
  readonly intervalMs: number
}

export interface JobRequest extends JobSettings {
  readonly data: Uint8Array
  readonly key: string | undefined
  readonly priority: number
  readonly expiresInMs: number | undefined
  readonly idempotencyKey: string | undefined
  /** Whether `isActive` must also see a handler that still runs after the job has ended. */
  readonly isExclusive: boolean
  readonly occurrence: JobOccurrence | undefined
}

export interface JobRows {
  readonly id: string
  readonly operations: readonly Operation[]
  /** The commit condition that the idempotency key is unused. */
  readonly unused: Comparison | undefined
}

/** What stored schedules need from their queue. The queue implements it, so that schedules do not import the queue. */
export interface ScheduledQueue {
  readonly name: string
  /** Builds the key of a row among the queue's own. */
  rowKey(kind: 'cron' | 'cron-state' | 'cron-timer', rest?: string): Uint8Array
  /** Validates a job and builds its rows. */
  newJob(request: JobRequest): JobRows
  /** Whether a job has not ended, or its handler may still run. */
  isActive(jobId: string): Promise<boolean>
}
