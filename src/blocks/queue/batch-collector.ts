import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { type Resolvers, withResolvers } from '../../foundation/with-resolvers.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext } from '../core/block-context.ts'
import { comparisonsOf, confirmationOf } from '../core/claim/claim.ts'
import { hasCode } from '../core/classify-error.ts'
import { checkDelay } from '../core/failure-policy.ts'
import { afterMicrotasks } from '../core/scheduling.ts'
import { Snooze } from './job-failures.ts'
import type { AttemptControl, Job, WorkOptions } from './job-handler.ts'

/**
 * Maximum number of store operations needed to complete all jobs of a batch. `tx.confirm` must fit them into one
 * commit, with room left for a few of the application's writes.
 */
const CONFIRM_OPERATIONS_MAX = limits.commitOperationsMax - 8
const SIZE_MAX = CONFIRM_OPERATIONS_MAX / 2

export interface WorkManyOptions<Data = unknown> extends WorkOptions<Data> {
  /** Maximum number of jobs in a batch, from 1 to 60. */
  readonly size: number
  /**
   * How long to wait for a batch to fill after its first job arrives. With the default of 0, a batch contains only the
   * jobs that are already waiting.
   */
  readonly waitMs?: number | undefined
  /** Maximum number of batches that run at a time (default 1). */
  readonly concurrency?: number
}

/** The handler's result: undefined if all jobs are done, or one outcome per job, as from `Promise.allSettled`. */
// biome-ignore lint/suspicious/noConfusingVoidType: a handler without a return statement has the type void.
export type BatchOutcomes<Result> = readonly PromiseSettledResult<Result>[] | void

export type BatchHandler<Data, Result> = (
  jobs: readonly Job<Data>[],
) => BatchOutcomes<Result> | Promise<BatchOutcomes<Result>>

interface Member<Data, Result> {
  readonly job: Job<Data>
  readonly control: AttemptControl
  readonly outcome: Resolvers<Result>
}

interface Batch<Data, Result> {
  readonly key: string | undefined
  readonly members: Member<Data, Result>[]
  operations: number
  /**
   * Whether the batch has stopped waiting for more jobs. A ready batch starts as soon as fewer than `concurrency`
   * batches are running.
   */
  isReady: boolean
  timer?: { cancel(): void }
}

/** Groups the jobs that a worker has claimed into batches. Each job keeps its own claim, attempts and outcome. */
export class BatchCollector<Data, Result> {
  readonly #context: BlockContext
  readonly #handler: BatchHandler<Data, Result>
  readonly #options: { readonly size: number; readonly waitMs: number; readonly concurrency: number }
  /** The batches that have not started, the oldest first. */
  readonly #batches = new Set<Batch<Data, Result>>()
  /** For each job key, the batch that still accepts more jobs. */
  readonly #open = new Map<string | undefined, Batch<Data, Result>>()
  /**
   * The batch size for jobs that have a key. It is capped at the per-key concurrency limit, so that a batch does not
   * wait for jobs that cannot start.
   */
  readonly #keyedSize: number
  #running = 0
  #isFlushing = false

  constructor(
    context: BlockContext,
    handler: BatchHandler<Data, Result>,
    { size, waitMs = 0, concurrency = 1 }: WorkManyOptions<Data>,
    perKeyConcurrency = size,
  ) {
    if (!(Number.isInteger(size) && size >= 1 && size <= SIZE_MAX))
      refuseArgument(
        `size is ${described(size)}`,
        `use an integer from 1 to ${SIZE_MAX}, so that a batch can be confirmed in one commit`,
      )
    checkDelay('waitMs', waitMs)
    this.#context = context
    this.#handler = handler
    this.#options = { size, waitMs, concurrency }
    this.#keyedSize = Math.min(size, perKeyConcurrency)
  }

  /**
   * Adds a job to a batch, and returns a promise of that job's outcome. A retried job runs in a batch of its own, so
   * that one bad job cannot fail the others again.
   */
  add(job: Job<Data>, control: AttemptControl): Promise<Result> {
    const operations = confirmationOf(job, this.#context.store).operations.length
    const open = control.isRetry ? undefined : this.#open.get(job.key)
    const fits = open !== undefined && open.operations + operations <= CONFIRM_OPERATIONS_MAX
    if (open !== undefined && !fits) this.#close(open)
    const batch = fits ? open : this.#begin(job.key, control.isRetry)
    const outcome = withResolvers<Result>()
    batch.members.push({ job, control, outcome })
    batch.operations += operations
    const size = job.key === undefined ? this.#options.size : this.#keyedSize
    if (control.isRetry || batch.members.length === size) this.#close(batch)
    return outcome.promise
  }

  /** Stops waiting for batches to fill: current and future batches start with the jobs that they have. */
  flush(): void {
    this.#isFlushing = true
    for (const batch of this.#batches) this.#ready(batch)
  }

  #begin(key: string | undefined, isAlone: boolean): Batch<Data, Result> {
    const { runtime } = this.#context
    const { waitMs } = this.#options
    const batch: Batch<Data, Result> = { key, members: [], operations: 0, isReady: false }
    this.#batches.add(batch)
    if (isAlone) return batch
    this.#open.set(key, batch)
    if (waitMs === 0 || this.#isFlushing) void afterMicrotasks(runtime).then(() => this.#ready(batch))
    else batch.timer = runtime.timer(waitMs, () => this.#ready(batch))
    return batch
  }

  #close(batch: Batch<Data, Result>): void {
    if (this.#open.get(batch.key) === batch) this.#open.delete(batch.key)
    this.#ready(batch)
  }

  #ready(batch: Batch<Data, Result>): void {
    batch.timer?.cancel()
    batch.isReady = true
    this.#startReady()
  }

  #startReady(): void {
    for (const batch of this.#batches) {
      if (this.#running >= this.#options.concurrency) return
      if (!batch.isReady) continue
      this.#batches.delete(batch)
      if (this.#open.get(batch.key) === batch) this.#open.delete(batch.key)
      this.#running++
      void this.#run(batch.members).then(() => {
        this.#running--
        this.#startReady()
      })
    }
  }

  /**
   * Runs the handler for one batch. Resolves when the handler has ended, or when all its jobs have timed out or were
   * cancelled. Never rejects.
   */
  async #run(all: readonly Member<Data, Result>[]): Promise<void> {
    for (const { job, outcome } of all) if (job.signal.aborted) outcome.reject(job.signal.reason)
    const members = all.filter(({ job }) => !job.signal.aborted)
    if (members.length === 0) return
    const interrupted = members.map(
      ({ job }) => new Promise((resolve) => job.signal.addEventListener('abort', resolve, { once: true })),
    )
    for (const { control } of members) control.startTimeout()
    await Promise.race([this.#call(members), Promise.all(interrupted)])
  }

  async #call(members: readonly Member<Data, Result>[]): Promise<void> {
    try {
      const outcomes = await this.#handler(members.map(({ job }) => job))
      const settled = outcomes === undefined ? undefined : checkOutcomes(outcomes, members.length)
      for (const [at, { outcome }] of members.entries()) {
        const own = settled?.[at]
        if (own?.status === 'rejected') outcome.reject(own.reason)
        else outcome.resolve(own?.value as Result)
      }
    } catch (error) {
      const spared = await this.#sparedBy(error, members)
      for (const [at, { outcome }] of members.entries()) outcome.reject(spared[at] ? new Snooze(0) : error)
    }
  }

  /**
   * Returns, for each job of a failed batch, whether the failure is exempt from that job's retry limit. One cancelled
   * job can make the whole batch fail, through its abort signal or a failed `tx.confirm`. The other jobs are not at
   * fault, so they are exempt.
   */
  async #sparedBy(error: unknown, members: readonly Member<Data, Result>[]): Promise<boolean[]> {
    const { store } = this.#context
    const jobs = members.map(({ job }) => job)
    const hasCancelled = jobs.some(({ signal }) => hasCode(signal.reason, 'job-cancelled'))
    if (!hasCancelled && !hasCode(error, 'lease-lost')) return []
    const comparisons = comparisonsOf(jobs, store)
    // Use a commit without writes to find out which jobs are still claimed. If the store returns an error, the
    // handler's failure counts against every job.
    const result = await store.commit({ comparisons, operations: [] }).catch(() => undefined)
    if (result === undefined || result.committed) return []
    return comparisons.map(({ version }, at) => result.found[at] === version)
  }
}

function checkOutcomes<Result>(
  outcomes: readonly PromiseSettledResult<Result>[],
  count: number,
): typeof outcomes {
  const isSettled = (each: PromiseSettledResult<Result> | undefined): boolean =>
    each?.status === 'fulfilled' || each?.status === 'rejected'
  if (Array.isArray(outcomes) && outcomes.length === count && outcomes.every(isSettled)) return outcomes
  throw new DureError(
    'invalid',
    `the handler of a batch of ${count} returned ${described(outcomes)}, which is not an outcome for each job: return nothing if all jobs are done, or the result of Promise.allSettled (not Promise.all) with one element for each job`,
  )
}
