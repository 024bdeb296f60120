import { equalBytes, text } from '../../../foundation/bytes.ts'
import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { COMMIT_BYTES_MAX } from '../../core/rows/commit-size.ts'
import { afterMicrotasks } from '../../core/scheduling.ts'
import { putRunning } from '../job-moves.ts'
import { kindOf, type StoredJob } from '../job-rows.ts'
import { hashOf, slotKey } from '../keys/group-rows.ts'
import {
  type ClaimAttempt,
  type ClaimedJob,
  type ClaimWriter,
  hasFailed,
  type Tenure,
} from './claim-writer.ts'
import type { ClaimerOptions } from './claimer-options.ts'
import type { CommitOrder } from './commit-order.ts'
import type { WriteOutcome } from './job-completer.ts'
import { asStarted } from './plan-turns.ts'
import { dismissalOf } from './prepare-job.ts'
import { readGroup } from './read-group.ts'

/**
 * A hand-over has no more comparisons than operations, so this leaves room to compare the session, the pause flag and the
 * per-key limits.
 */
const OPERATIONS_MAX = limits.commitOperationsMax - 3

interface Dependencies extends ClaimerOptions {
  readonly writer: ClaimWriter
  readonly order: CommitOrder
}

export interface HandOverOutcome {
  /** Unless it is `written`, the caller stores the completion as usual. */
  readonly stored: WriteOutcome
  /** The key's next job, which this worker has claimed. */
  readonly next?: ClaimedJob | undefined
}

/** A hand-over that waits for its commit. */
interface Pending {
  readonly ended: ClaimedJob
  readonly limitsRow: Comparison
  readonly next: StoredJob & { readonly tenure: Tenure | undefined }
  /** The completion of `ended`, without the release of its key's slot. */
  readonly completion: readonly Operation[]
  readonly resolve: (outcome: HandOverOutcome) => void
}

/** A hand-over with all its operations. */
type Planned = Pending & { readonly operations: readonly Operation[] }

const REFUSED: HandOverOutcome = { stored: 'refused' }

/**
 * Completes a job and claims the next job of its key in one commit, in which the key's only slot passes from one to the
 * other. Otherwise that takes three commits: one writes the key's turn, one claims the turn, and one starts the job.
 *
 * A hand-over is tried once. Whatever is unusual is left to the `JobCompleter` and the `KeyScheduler`.
 */
export class KeyHandOver {
  readonly #context: BlockContext
  readonly #dependencies: Dependencies
  readonly #task: BackgroundTask
  #pending: Pending[] = []
  /** When the backoff after an error ends, on the monotonic clock. */
  #resumeAtMs = Number.NEGATIVE_INFINITY

  constructor(dependencies: Dependencies) {
    const { context, where } = dependencies
    this.#context = context
    this.#dependencies = dependencies
    // The task has no parent, because the worker is healthy as long as it can complete and claim jobs separately.
    this.#task = new BackgroundTask(context, { where, action: 'hand keys to their next jobs' })
  }

  /** Whether the key of this job may start another one without waiting for its turn. */
  allows({ tenure, lease }: ClaimedJob): boolean {
    if (tenure === undefined || lease.signal.aborted) return false
    const { writer } = this.#dependencies
    const nowMs = this.#context.runtime.clock.monotonicMs()
    return nowMs < tenure.untilMs && nowMs >= this.#resumeAtMs && !writer.isPaused
  }

  /** `isAllowed` is asked once the next job is known, because the worker may have changed meanwhile. Never rejects. */
  async complete(
    ended: ClaimedJob,
    operations: readonly Operation[],
    isAllowed: () => boolean,
  ): Promise<HandOverOutcome> {
    const hash = hashOf(ended.group!)
    const next = await this.#readNext(ended, hash).catch((error: unknown) => this.#failed(error))
    if (next === undefined || !isAllowed()) return REFUSED
    const slot = slotKey(this.#dependencies.queue, hash, ended.slot!)
    const completion = operations.filter(({ key }) => !equalBytes(key, slot) && kindOf(key) !== 'next')
    return new Promise((resolve) => {
      const count = this.#pending.push({
        ended,
        limitsRow: ended.tenure!.limitsRow,
        next,
        completion,
        resolve,
      })
      if (count === 1) void this.#commitPending()
    })
  }

  /** Returns the job that the `KeyScheduler` would start after `ended`, if starting it is all there is to do. */
  async #readNext(ended: ClaimedJob, hash: string): Promise<Pending['next'] | undefined> {
    const { queue, order } = this.#dependencies
    const group = await readGroup(this.#context, {
      queue,
      hash,
      order,
      concurrency: 1,
      count: 1,
      freedSlot: ended.slot,
      holdsBack: () => false,
      // Only the scheduler counts such jobs, so the key must wait for its turn.
      countSlotless: async () => 1,
      dismissalOf: (job) => dismissalOf(this.#dependencies, job),
    })
    const [next] = group.startable
    // The key had its turn at one priority, which its state records.
    if (next?.priority !== ended.priority || next.slot !== undefined) return undefined
    if (group.dismissed.length + group.malformed.length > 0) return undefined
    return { ...asStarted(next, { concurrency: 1 }), slot: ended.slot, tenure: group.next && ended.tenure }
  }

  /** The hand-overs of one event-loop tick share their commits. */
  async #commitPending(): Promise<void> {
    await afterMicrotasks(this.#context.runtime)
    const {
      session: { current: session },
      writer,
    } = this.#dependencies
    const pending = this.#pending
    this.#pending = []
    while (pending.length > 0) {
      const attempt = session && writer.begin(session)
      const batch = attempt === undefined ? [] : this.#firstBatch(attempt, pending)
      if (batch.length === 0) pending.shift()!.resolve(REFUSED)
      else void this.#commit(attempt!, batch)
      pending.splice(0, batch.length)
    }
  }

  /**
   * Returns the first hand-overs that can share a commit, which may write each row only once. There are none if the first
   * does not fit even alone, for example because both its result and its next job are large.
   */
  #firstBatch({ holder }: ClaimAttempt, pending: readonly Pending[]): Planned[] {
    const batch: Planned[] = []
    const written = new Set<string>()
    let sizeBytes = 0
    for (const each of pending) {
      const operations: Operation[] = [
        ...each.completion,
        { kind: 'delete', key: each.next.key },
        putRunning(this.#dependencies.queue, each.next, holder),
      ]
      const distinctCount = written.size + operations.length
      for (const { key } of operations) written.add(text(key))
      for (const operation of operations) if (operation.kind === 'put') sizeBytes += operation.value.length
      if (written.size < distinctCount || written.size > OPERATIONS_MAX || sizeBytes > COMMIT_BYTES_MAX) break
      if (each.limitsRow.version !== pending[0]!.limitsRow.version) break
      batch.push({ ...each, operations })
    }
    return batch
  }

  async #commit(attempt: ClaimAttempt, batch: readonly Planned[]): Promise<void> {
    const { writer } = this.#dependencies
    const rows = batch.flatMap(({ ended, next }) => [ended, next])
    const comparisons = [
      ...attempt.preconditions,
      batch[0]!.limitsRow,
      ...batch.map(({ ended }) => ended.tenure!.controlRow),
      ...rows.map(({ key, version }) => ({ key, version })),
    ]
    const operations = batch.flatMap((each) => each.operations)
    try {
      const result = await this.#context.store.commit({ comparisons, operations })
      this.#task.succeeded()
      if (!result.committed) await writer.refused(attempt, result.found).catch((error) => this.#failed(error))
      for (const { next, resolve } of batch)
        resolve(
          result.committed
            ? { stored: 'written', next: writer.claimed(attempt, next, result.version) }
            : REFUSED,
        )
    } catch (error) {
      this.#failed(error)
      if (hasFailed(error)) for (const { resolve } of batch) resolve(REFUSED)
      else await this.#resolveUnknown(attempt, batch)
    }
  }

  /**
   * Finds out what a commit without a response has done. Any job that it claimed proves that it was applied. Without
   * one, it may have been applied all the same, because the jobs may have been cancelled, or the session may have ended.
   */
  async #resolveUnknown(attempt: ClaimAttempt, batch: readonly Planned[]): Promise<void> {
    const { writer } = this.#dependencies
    const written = await writer.findWritten(attempt)
    for (const { next, resolve } of batch) {
      const job = written[0] && writer.claimed(attempt, next, written[0].version)
      const isClaimed = written.some(({ key }) => equalBytes(key, job!.key))
      resolve({ stored: job === undefined ? 'unknown' : 'written', next: isClaimed ? job : undefined })
    }
  }

  #failed(error: unknown): undefined {
    this.#resumeAtMs = this.#context.runtime.clock.monotonicMs() + this.#task.failed(error)
  }
}
