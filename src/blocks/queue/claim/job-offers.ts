import type { Offer, OfferTaker, Permit } from '../../../ports/key-value/job-offers.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import { holdsBackOthers, unmarkAborted } from '../aborted-handlers.ts'
import { unclaim } from '../job-moves.ts'
import { decodeJobOrError, labelOf, type StoredJob } from '../job-rows.ts'
import type { ClaimAttempt, ClaimedJob, ClaimWriter } from './claim-writer.ts'
import type { ClaimerOptions, OfferedJobs } from './claimer-options.ts'
import { requeue, requeueUnchanged } from './job-recovery.ts'
import type { KeyScheduler } from './key-scheduler.ts'
import type { WorkFinder } from './work-finder.ts'

interface Dependencies extends ClaimerOptions {
  readonly offers: OfferedJobs
  readonly writer: ClaimWriter
  readonly finder: WorkFinder
  readonly keys: KeyScheduler
  readonly claimer: { readonly hasKeysToQueue: boolean; isCaughtUp: boolean }
}

/** Takes the jobs that the store has claimed for this worker in the transactions that added them. */
export class JobOffers implements OfferTaker {
  readonly #dependencies: Dependencies
  readonly #task: BackgroundTask
  #accepting: Promise<unknown> | undefined

  constructor(dependencies: Dependencies) {
    const { context, where } = dependencies
    this.#dependencies = dependencies
    this.#task = new BackgroundTask(context, { where, action: 'accept a job' })
  }

  /** Set while an offered job is about to start. A claim waits for it, so that jobs start in order. */
  get accepting(): Promise<unknown> | undefined {
    return this.#accepting
  }

  get isReady(): boolean {
    const { slots, breaker, session, finder, claimer, offers } = this.#dependencies
    if (slots.free === 0 || breaker.isOpen || offers.closing.aborted || session.current === undefined)
      return false
    return finder.isEmpty && !finder.hasDueJob && !claimer.hasKeysToQueue
  }

  grant(): Permit {
    const session = this.#dependencies.session.current!
    const attempt = this.#dependencies.writer.begin(session)
    return {
      label: labelOf(attempt.holder),
      fencingRow: session.fencingRow,
      limitsVersion: this.#dependencies.keys.simpleLimitsVersion,
      signal: session.lease.signal,
      onOffer: (offer) => this.#take(attempt, offer),
      onLost: (acceptedVersion) => void this.#requeueUnseen(attempt, acceptedVersion),
    }
  }

  #take(attempt: ClaimAttempt, { row, accept }: Offer): boolean {
    const { writer, finder, offers, slots, claimer } = this.#dependencies
    const { signal } = attempt.session.lease
    const job = decodeJobOrError(row)
    if (job instanceof Error || signal.aborted) {
      // Otherwise the worker would stay ready, and get the same offer again.
      finder.expectWork()
      return false
    }
    finder.offered(slots.free === 1)
    claimer.isCaughtUp = slots.free > 1
    // The store has created the key's state in the same commit.
    if (job.group !== undefined) Object.assign(job, { keyStateVersion: job.version })
    offers.start(() => {
      const accepting: Promise<ClaimedJob | undefined> = this.#task
        .retryUntilAborted(signal, () => accept(finder.hints.leftToOthers))
        .then((isAccepted) => {
          if (this.#accepting === accepting) this.#accepting = undefined
          return isAccepted ? writer.adopt(attempt, job) : this.#unmark(job, signal)
        })
      this.#accepting = accepting
      return accepting
    })
    return true
  }

  /** If the offer has ended by a cancellation, the job's key or saga waits for a handler that will never start. */
  async #unmark(job: StoredJob, signal: AbortSignal): Promise<undefined> {
    if (!holdsBackOthers(job)) return
    const { context, queue } = this.#dependencies
    await this.#task.retryUntilAborted(signal, () =>
      unmarkAborted(context, queue, { id: job.id, token: job.version }),
    )
  }

  /** Returns the job of an offer that never arrived. If the session ends first, recovery does. */
  async #requeueUnseen(attempt: ClaimAttempt, acceptedVersion: number): Promise<void> {
    const { context, queue, writer } = this.#dependencies
    const unseen = (await writer.findWritten(attempt)).filter(({ version }) => version > acceptedVersion)
    const requeues = unseen.map((row) => {
      const job = decodeJobOrError(row)
      if (job instanceof Error || job.group === undefined) return requeueUnchanged(queue, row)
      return { row, operations: unclaim(queue, writer.adopt(attempt, job)) }
    })
    await this.#task.retryUntilAborted(attempt.session.lease.signal, () => requeue(context, requeues))
  }
}
