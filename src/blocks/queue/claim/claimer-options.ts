import type { ClaimSession } from '../../core/claim/claim-session.ts'
import type { IfDisconnected } from '../../core/claim/hold.ts'
import type { Batches } from '../job-handler.ts'
import type { MalformedRow, QueueRef, StoredJob } from '../job-rows.ts'
import type { PerKey } from '../keys/key-limits.ts'
import type { ClaimedJob } from './claim-writer.ts'
import type { ConcurrencySlots } from './concurrency-slots.ts'
import type { JobsAhead } from './jobs-ahead.ts'
import type { RetryShare } from './retry-share.ts'

export interface OfferedJobs {
  /** Aborts when the worker takes no more jobs. */
  readonly closing: AbortSignal
  /** Acquires a free slot, calls `accept`, and runs the job that it resolves to. */
  readonly start: (accept: () => Promise<ClaimedJob | undefined>) => void
}

/** The options of a `JobClaimer`, which its parts share. */
export interface ClaimerOptions extends QueueRef {
  readonly session: ClaimSession
  readonly where: string
  readonly ifDisconnected?: IfDisconnected | undefined
  readonly perSecond?: number | undefined
  /** The per-key limits that this worker was started with, or `stored` if it does not know the queue's options. */
  readonly perKey: PerKey | 'stored' | undefined
  /** Whether scans read the stored limits, which then decide whether a job without a key may run. */
  readonly scansLimits: boolean
  readonly batches?: Batches | undefined
  /** Whether a due job with a key should stay in the queue for now. Set it only for a worker with a quota. */
  readonly holdsBack?: ((job: StoredJob) => boolean) | undefined
  /** The maximum number of jobs in the next claim, if a quota limits it. */
  readonly claimsMax?: () => number | undefined
  /** Set if the store may claim jobs for the worker, which then has no rate limit, quota or batches. */
  readonly offers?: OfferedJobs | undefined
  /** Set if the worker may claim more jobs than it has free slots. */
  readonly ahead?: JobsAhead | undefined
  readonly retryShare?: RetryShare | undefined
  readonly slots: ConcurrencySlots
  /** Receives the rows that cannot be decoded as jobs. The claimer skips them. */
  readonly onMalformed: (rows: readonly MalformedRow[]) => Promise<void>
  /**
   * Lets the caller ask for confirmation that the queue has no claimable job. It is called before each scan. Returning
   * a callback forces a full scan, including the jobs of dead workers, and the callback runs if that scan finds nothing. Its
   * argument says whether due jobs wait only for the rate limit of their key, for their batch to fill, or for their worker to reconnect.
   */
  readonly beginCheck?: () => ((hasWorkSoon: boolean) => void) | undefined
  /** Runs a claimed job in a concurrency slot that was acquired for it. */
  readonly start: (job: ClaimedJob) => void
}
