import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import { described } from '../../../foundation/text/described.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import { unlessAborted } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import type { ClaimLoop } from '../claim/claim-loop.ts'
import type { ClaimedJob } from '../claim/claim-writer.ts'
import type { Completion } from '../claim/job-completer.ts'
import { expiryOf } from '../claim/prepare-job.ts'
import { markClaimed } from '../claim/suspects.ts'
import type { QueueReader } from '../handle/job-state.ts'
import type { WorkOptions } from '../job-handler.ts'
import { unclaim } from '../job-moves.ts'
import { attemptName } from '../job-rows.ts'
import { QuotaLine } from './quota-line.ts'
import type { RunningJobs } from './running-jobs.ts'

type Definition<Data> = QueueReader<Data> & { readonly options: WorkOptions<Data> }

interface Admission {
  /** The job, with its current fencing token. */
  readonly job: ClaimedJob
  /** Why the job has no valid cost. */
  readonly refusal?: DureError
  /** The writes that end the claim, if the job must not start. */
  readonly dismissal?: Completion
}

/** Applies `limiter` and `cost` between the claim of a job and its attempt. */
export class JobQuota<Data> {
  readonly line: QuotaLine
  readonly #definition: Definition<Data>
  readonly #loop: ClaimLoop
  readonly #running: RunningJobs
  readonly #marking: BackgroundTask
  readonly #stops = new Set<() => void>()

  constructor(definition: Definition<Data>, loop: ClaimLoop, running: RunningJobs) {
    const { context, queue } = definition
    const { limiter, perSecond, onTrouble } = definition.options
    const reporting = { where: `queue ${queue}`, parent: loop.background, onTrouble }
    const task = new BackgroundTask(context, { ...reporting, action: `use the limiter ${limiter!.name}` })
    const quota = limiter![internal]
    this.line = new QuotaLine({ context, queue, quota, perSecond, task, closing: loop.closing })
    this.#definition = definition
    this.#loop = loop
    this.#running = running
    this.#marking = new BackgroundTask(context, { ...reporting, action: 'record that jobs wait' })
    loop.closing.addEventListener('abort', () => {
      for (const stop of this.#stops) stop()
    })
  }

  /** Waits until the job's cost is taken from the limiter, or the job must not start. Never rejects. */
  async admit(claimed: ClaimedJob): Promise<Admission> {
    const { context, queue } = this.#definition
    const stopped = new AbortController()
    const { signal } = stopped
    const stop = (): void => stopped.abort()
    this.#stops.add(stop)
    claimed.lease.signal.addEventListener('abort', stop)
    if (claimed.lease.signal.aborted || this.#loop.closing.aborted) stop()
    const unstarted = { ...claimed, begun: claimed.begun - 1 }
    let job = claimed
    const watch = (): void =>
      this.#running.add(attemptName(job.id, job.version), { run: { interrupt: stop } })
    const unwatch = (): void => this.#running.delete(attemptName(job.id, job.version))
    const mark = async (state: 'waiting' | 'running'): Promise<void> => {
      const marked = await this.#marking.retryUntilStopped(job.lease.signal, () =>
        markClaimed(context, queue, job, state),
      )
      if (marked === undefined) return stop()
      unwatch()
      job = marked
      watch()
    }
    const requeue = (): Admission => ({ job, dismissal: { operations: unclaim(queue, claimed) } })
    watch()
    try {
      // Only the signal rejects.
      const cost = await unlessAborted(this.#costOf(claimed), signal).catch(() => undefined)
      if (cost === undefined || signal.aborted) return requeue()
      if (cost instanceof DureError) return { job, refusal: cost }
      using _hold = this.#loop.hold()
      let marking: Promise<void> | undefined
      const onWait = (): void => void (marking ??= mark('waiting'))
      const verdict = await this.line.enter({ job: unstarted, cost, onWait }, signal)
      await marking
      if (verdict === 'expire') return { job, dismissal: expiryOf(this.#definition, unstarted) }
      if (verdict === 'start' && marking !== undefined) await mark('running')
      return verdict === 'start' && !signal.aborted ? { job } : requeue()
    } finally {
      unwatch()
      this.#stops.delete(stop)
      claimed.lease.signal.removeEventListener('abort', stop)
    }
  }

  async #costOf({ id, data }: ClaimedJob): Promise<number | DureError> {
    const { read, options } = this.#definition
    const { name, [internal]: quota } = options.limiter!
    const { count } = quota.rate
    const refusal = (problem: string, cause?: unknown): DureError =>
      new DureError('invalid', `the cost of job ${id} ${problem}`, { cause })
    try {
      const cost = options.cost ? await options.cost(await read(data)) : 1
      if (!Number.isInteger(cost) || cost < 0)
        return refusal(`is ${described(cost)}: cost must return an integer from 0`)
      if (cost <= count) return cost
      return refusal(
        `is ${cost}, which can never fit into the count of ${count} of the limiter ${name}: split the job, or raise count`,
      )
    } catch (error) {
      return refusal(`cannot be computed: ${errorText(error)}`, error)
    }
  }
}
