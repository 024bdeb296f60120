import { text, utf8 } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { sessionKey } from '../../core/claim/session-rows.ts'
import { countThatFits } from '../../core/rows/commit-size.ts'
import type { ClaimedJob } from '../claim/claim-writer.ts'
import { afterCrashes, exhaustionOf } from '../claim/crashed-jobs.ts'
import { type Completion, JobCompleter } from '../claim/job-completer.ts'
import { needsPreparation, prepareJob } from '../claim/prepare-job.ts'
import type { QueueReader } from '../handle/job-state.ts'
import { moveToKey, putRunning, unclaim } from '../job-moves.ts'
import { type Holder, withoutLabel, withoutRun } from '../job-rows.ts'
import type { KeyOptions } from '../keys/key-limits.ts'
import { assignsKeys, missingJobKeyOf } from '../keys/missing-key.ts'
import { putLease, REMOTE_WORKER, type RemoteLease, type StoredLease } from '../remote-lease.ts'
import { failureCompletion } from '../worker/job-failures.ts'
import { remoteRules } from './remote-failures.ts'
import type { RemoteJob } from './remote-types.ts'

/** The remote worker that is to receive jobs: how to decode them, and the lease options that it requested. */
export interface Recipient<Data = unknown> {
  readonly reader: QueueReader<Data>
  readonly keys: KeyOptions<never>
  readonly lease: RemoteLease
}

/** A job that is ready to run. */
export interface Offer {
  readonly claimed: ClaimedJob
  readonly job: Omit<RemoteJob<unknown>, 'isLastAttempt' | 'token'>
}

interface Dependencies {
  readonly queue: string
  readonly where: string
  readonly parent: BackgroundTask
  /** Called with the key of each row that a commit has written. */
  readonly onWritten: (key: Uint8Array) => void
  readonly claimer: { readonly hasStoredLimits: boolean }
}

/** Passes jobs that this process has claimed to a remote worker, or back to the queue. None of its methods rejects. */
export class JobHandover {
  readonly #context: BlockContext
  readonly #dependencies: Dependencies
  readonly #completer: JobCompleter
  readonly #task: BackgroundTask

  constructor(context: BlockContext, dependencies: Dependencies) {
    const { where, parent } = dependencies
    this.#context = context
    this.#dependencies = dependencies
    this.#completer = new JobCompleter(context, { where, parent })
    this.#task = new BackgroundTask(context, { where, parent, action: 'hand jobs to remote workers' })
  }

  /**
   * Prepares a claimed job for a remote worker. If it has expired, is postponed, lacks its key or has no attempts left, this stores
   * that outcome and returns undefined.
   */
  async prepare(found: ClaimedJob, { reader, keys, lease }: Recipient): Promise<Offer | undefined> {
    const prepared = needsPreparation(found)
      ? await this.#task.retryUntilStopped(found.lease.signal, () => prepareJob(reader, found))
      : found
    if (prepared === undefined) return undefined
    if (!('key' in prepared)) return this.#store(found, prepared)
    const rules = remoteRules(reader, lease)
    const attempted = afterCrashes(prepared, rules.policy)
    const exhaustion = exhaustionOf(prepared, rules.policy)
    if (exhaustion !== undefined)
      return this.#store(found, failureCompletion(rules, attempted, exhaustion, 'retry'))
    const {
      id,
      name = reader.queue,
      group: key,
      begun: attempt,
      addedAt: addedAtMs,
      trace: traceparent,
    } = attempted
    try {
      const progress: unknown = prepared.progress && JSON.parse(text(prepared.progress))
      const data = await reader.read(prepared.data)
      if (key === undefined && (assignsKeys(keys) || this.#dependencies.claimer.hasStoredLimits)) {
        const assigned = await missingJobKeyOf(reader.queue, keys, { bytes: prepared.data, data })
        if (assigned !== undefined)
          return this.#store(found, { operations: moveToKey(reader.queue, prepared, assigned) })
      }
      const job = { id, name, data, key, attempt, addedAtMs, progress, traceparent }
      const { handlerTimeoutMs } = prepared
      return { claimed: prepared, job: { ...job, ...(handlerTimeoutMs && { handlerTimeoutMs }) } }
    } catch (error) {
      return this.#store(found, failureCompletion(rules, withoutRun(attempted), error, 'retry'))
    }
  }

  /**
   * Transfers the claims on these jobs from this process to the remote worker's lease. Returns the jobs with their new
   * row versions, except those that were cancelled meanwhile.
   */
  async transfer(offers: readonly Offer[], lease: StoredLease): Promise<Offer[]> {
    const commits: Promise<Offer[]>[] = []
    for (let remaining = offers; remaining.length > 0;) {
      const id = this.#context.runtime.random.id().toString(36)
      const holder = { worker: REMOTE_WORKER, session: text(sessionKey(id)) }
      const relabelled = remaining.map((offer) => ({
        offer,
        operations: this.#relabel(offer.claimed, holder),
      }))
      const batch = relabelled.slice(0, countThatFits(relabelled, 1))
      commits.push(this.#commit(batch, holder, lease))
      remaining = remaining.slice(batch.length)
    }
    return (await Promise.all(commits)).flat()
  }

  /** Requeues a job that no remote worker has received. It keeps its queue position and its attempt count. */
  async giveBack(claimed: ClaimedJob): Promise<void> {
    await this.#store(claimed, { operations: unclaim(this.#dependencies.queue, claimed) })
  }

  /** Returns the operations that make the remote worker the holder of a job. */
  #relabel(claimed: ClaimedJob, holder: Holder): Operation[] {
    const job = { ...claimed, begun: claimed.begun - 1, isRecovering: false }
    return [putRunning(this.#dependencies.queue, job, holder)]
  }

  /**
   * Commits the handover of jobs to a remote worker, and retries until the outcome is known. Every retry is conditional
   * on the same row versions, so at most one succeeds. If this process's session ends first, the jobs are recovered
   * like those of any dead worker.
   */
  async #commit(
    all: readonly { readonly offer: Offer; readonly operations: readonly Operation[] }[],
    holder: Holder,
    lease: StoredLease,
  ): Promise<Offer[]> {
    const { store } = this.#context
    const leaseRow = putLease(utf8(holder.session), lease)
    let batch = all
    const transferred = ({ offer: { claimed, job } }: (typeof all)[number], version: Version): Offer => ({
      claimed: { ...claimed, version },
      job,
    })
    const offers = await this.#task.retryUntilStopped(all[0]!.offer.claimed.lease.signal, async () => {
      for (;;) {
        const comparisons = batch.map(({ offer: { claimed } }) => ({
          key: claimed.key,
          version: claimed.version,
        }))
        const operations = [leaseRow, ...batch.flatMap((each) => each.operations)]
        const result = await store.commit({ comparisons, operations })
        if (result.committed) return batch.map((each) => transferred(each, result.version))
        const unchanged = batch.filter((_, at) => result.found[at] === comparisons[at]!.version)
        if (unchanged.length > 0) {
          batch = unchanged
          continue
        }
        // Every row has changed, perhaps by an earlier attempt of this commit whose response was lost. Read the rows to
        // find out.
        const rows = await getMany(
          store,
          comparisons.map(({ key }) => key),
        )
        return batch.flatMap((each, at) => {
          const { value, version } = rows[at]!
          const label = value && withoutLabel({ key: comparisons[at]!.key, value, version })
          return label?.holder.session === holder.session ? [transferred(each, version)] : []
        })
      }
    })
    return offers ?? []
  }

  async #store(
    { key, version, lease }: ClaimedJob,
    { operations, prepare, report }: Completion,
  ): Promise<undefined> {
    const outcome = await this.#completer.write({ claimed: { key, version }, lease, operations, prepare })
    if (outcome === 'refused') return
    report?.()
    for (const operation of operations)
      if (operation.kind === 'put') this.#dependencies.onWritten(operation.key)
  }
}
