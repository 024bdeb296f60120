import type { Offer, OfferTaker, Permit } from '../../../ports/key-value/job-offers.ts'
import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import { unclaim } from '../job-moves.ts'
import { decodeJobOrError, labelOf } from '../job-rows.ts'
import type { ClaimAttempt, ClaimedJob, ClaimWriter } from './claim-writer.ts'
import type { ClaimerOptions, OfferedJobs } from './claimer-options.ts'
import { type Requeue, requeue, requeueUnchanged } from './job-recovery.ts'
import type { KeyScheduler } from './key-scheduler.ts'
import type { WorkFinder } from './work-finder.ts'

interface Dependencies extends ClaimerOptions {
  readonly offers: OfferedJobs
  readonly writer: ClaimWriter
  readonly finder: WorkFinder
  readonly keys: KeyScheduler
  readonly claimer: { readonly hasKeysToQueue: boolean; isCaughtUp: boolean }
}

/** What a worker knows of one permit. */
interface Grant {
  readonly attempt: ClaimAttempt
  accepting: Promise<unknown> | undefined
  /** Claims with the permit's label and a later version have not started. */
  acceptedVersion: number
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
    const { slots, session, finder, claimer, offers } = this.#dependencies
    if (slots.free === 0 || offers.closing.aborted || session.current === undefined) return false
    return finder.isEmpty && !finder.hasDueJob && !claimer.hasKeysToQueue
  }

  grant(): Permit {
    const session = this.#dependencies.session.current!
    const attempt = this.#dependencies.writer.begin(session)
    const grant: Grant = { attempt, accepting: undefined, acceptedVersion: 0 }
    return {
      label: labelOf(attempt.holder),
      fencingRow: session.fencingRow,
      limitsVersion: this.#dependencies.keys.simpleLimitsVersion,
      signal: session.lease.signal,
      onOffer: (offer) => this.#take(grant, offer),
      onLost: () => void this.#requeueUnseen(grant),
    }
  }

  #take(grant: Grant, { accept }: Offer): boolean {
    const { finder, offers, slots, claimer } = this.#dependencies
    const { signal } = grant.attempt.session.lease
    if (signal.aborted) {
      // Otherwise the worker would stay ready, and get the same offer again.
      finder.expectWork()
      return false
    }
    finder.offered(slots.free === 1)
    claimer.isCaughtUp = slots.free > 1
    offers.start(() => {
      const accepting: Promise<ClaimedJob | undefined> = this.#task
        .retryUntilAborted(signal, () => accept(finder.hints.leftToOthers))
        .then((row) => {
          if (this.#accepting === accepting) this.#accepting = undefined
          return row && this.#adopt(grant, row)
        })
      this.#accepting = accepting
      grant.accepting = accepting
      return accepting
    })
    return true
  }

  #adopt(grant: Grant, row: StoredRow): ClaimedJob | Promise<undefined> {
    grant.acceptedVersion = row.version
    const job = decodeJobOrError(row)
    if (job instanceof Error) return this.#requeueMalformed(grant, row)
    // The store has created the key's state in the same commit.
    if (job.group !== undefined) Object.assign(job, { keyStateVersion: job.version })
    return this.#dependencies.writer.adopt(grant.attempt, job)
  }

  /** An ordinary claim or scan then finds the row, and reports it. */
  async #requeueMalformed({ attempt }: Grant, row: StoredRow): Promise<undefined> {
    const { context, queue, finder } = this.#dependencies
    // This ends the permit, under which the row would be offered again.
    finder.expectWork()
    const requeues = [requeueUnchanged(queue, row)]
    await this.#task.retryUntilAborted(attempt.session.lease.signal, () => requeue(context, requeues))
  }

  /** Returns the job of an offer that the store has forgotten. Recovery would charge it an attempt. */
  async #requeueUnseen(grant: Grant): Promise<void> {
    const { context, writer, offers } = this.#dependencies
    const { attempt } = grant
    const { signal } = attempt.session.lease
    await grant.accepting
    const requeues = this.#requeuesOf(grant, await writer.findWritten(attempt))
    await this.#task.retryUntilAborted(signal, () => requeue(context, requeues))
    if (!signal.aborted) return
    // After an outage, recovery leaves the claims of an ended session to its process for a while.
    await this.#task.retryUntilAborted(offers.closing, async () =>
      requeue(context, this.#requeuesOf(grant, await writer.findLabelled(attempt))),
    )
  }

  #requeuesOf({ attempt, acceptedVersion }: Grant, claims: readonly StoredRow[]): Requeue[] {
    const { queue, writer } = this.#dependencies
    const unseen = claims.filter(({ version }) => version > acceptedVersion)
    return unseen.map((row) => {
      const job = decodeJobOrError(row)
      if (job instanceof Error || job.group === undefined) return requeueUnchanged(queue, row)
      return { row, operations: unclaim(queue, writer.adopt(attempt, job)) }
    })
  }
}
