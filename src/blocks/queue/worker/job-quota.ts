import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import { described } from '../../../foundation/text/described.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import { inSpanOf } from '../../../tracing/in-span.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import { unlessAborted } from '../../core/block-context.ts'
import type { ClaimLoop } from '../claim/claim-loop.ts'
import type { ClaimedJob } from '../claim/claim-writer.ts'
import type { Completion } from '../claim/job-completer.ts'
import { expiryOf } from '../claim/prepare-job.ts'
import { markClaimed } from '../claim/suspects.ts'
import type { QueueReader } from '../handle/job-state.ts'
import type { WorkOptions } from '../job-handler.ts'
import { dequeue, enqueue, unclaim } from '../job-moves.ts'
import { QuotaLine } from './quota-line.ts'
import type { RunningJobs } from './running-jobs.ts'

type Definition<Data> = QueueReader<Data> & { readonly options: WorkOptions<Data> }

/** Why a job has no valid cost. Its attempt fails with this error, without a call of the handler. */
export interface Refusal {
  readonly error: unknown
  /** Whether the job is dead-lettered without a retry. */
  readonly isFinal?: boolean
}

interface Admission {
  /** The job, with its current fencing token. */
  readonly job: ClaimedJob
  readonly refusal?: Refusal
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
  #claims = 0

  constructor(definition: Definition<Data>, loop: ClaimLoop, running: RunningJobs) {
    const { context, queue } = definition
    const { limiter, perSecond, onTrouble } = definition.options
    const reporting = { where: `queue ${queue}`, parent: loop.background, onTrouble }
    const task = new BackgroundTask(context, { ...reporting, action: `use the limiter ${limiter!.name}` })
    const quota = limiter![internal]
    this.line = new QuotaLine({ context, queue, quota, perSecond, task, loop })
    this.#definition = definition
    this.#loop = loop
    this.#running = running
    this.#marking = new BackgroundTask(context, { ...reporting, action: 'record that jobs wait' })
    loop.closing.addEventListener('abort', () => this.requeueWaiting())
  }

  /** Returns the jobs that have not been admitted yet to the queue. */
  requeueWaiting(): void {
    for (const stop of this.#stops) stop()
  }

  /** Waits until the job's cost is taken from the limiter, or the job must not start. Never rejects. */
  async admit(claimed: ClaimedJob): Promise<Admission> {
    const { context, queue } = this.#definition
    const claimIndex = this.#claims++
    const stopped = new AbortController()
    const { signal } = stopped
    const stop = (): void => stopped.abort()
    this.#stops.add(stop)
    claimed.lease.signal.addEventListener('abort', stop)
    if (claimed.lease.signal.aborted || this.#loop.closing.aborted) stop()
    const unstarted = { ...claimed, begun: claimed.begun - 1 }
    let job = claimed
    let watched = this.#running.add(job, { interrupt: stop })
    const mark = async (state: 'waiting' | 'running'): Promise<void> => {
      const marked = await this.#marking.retryUntilStopped(job.lease.signal, () =>
        markClaimed(context, queue, job, state),
      )
      if (marked === undefined) return stop()
      this.#running.delete(watched)
      job = marked
      watched = this.#running.add(job, { interrupt: stop })
    }
    const requeue = (): Admission => {
      // Only order requires that a job in the queue keeps the slot of its key.
      const operations = claimed.isUnordered
        ? [...dequeue(context.runtime, queue, claimed), ...enqueue(queue, { ...unstarted, slot: undefined })]
        : unclaim(queue, claimed)
      return { job, dismissal: { operations } }
    }
    try {
      const cost = await this.#costOf(claimed, signal).catch((error: unknown): Refusal => ({ error }))
      if (signal.aborted) return requeue()
      if (typeof cost !== 'number') return { job, refusal: cost }
      // The next job of another key may fit, but jobs without a key would only wait behind this one.
      using _hold = claimed.group === undefined ? this.#loop.hold() : undefined
      let marking: Promise<void> | undefined
      const onWait = (): void => {
        marking ??= mark('waiting')
      }
      const verdict = await this.line.enter({ job: unstarted, cost, claimIndex, onWait }, signal)
      await marking
      if (verdict === 'expire') return { job, dismissal: expiryOf(this.#definition, unstarted) }
      if (verdict === 'start' && marking !== undefined) await mark('running')
      return verdict === 'start' && !signal.aborted ? { job } : requeue()
    } finally {
      this.#running.delete(watched)
      this.#stops.delete(stop)
      claimed.lease.signal.removeEventListener('abort', stop)
    }
  }

  async #costOf({ id, data, trace }: ClaimedJob, signal: AbortSignal): Promise<number | Refusal> {
    const { context, queue, read, options } = this.#definition
    const { limiter, cost: compute, timeoutMs } = options
    if (compute === undefined) return 1
    const { count } = limiter![internal].rate
    const invalid = (problem: string) => new DureError('invalid', `the cost of job ${id} ${problem}`)
    const span = { name: `cost ${queue}` }
    let timer: Timer | undefined
    const computing = new Promise<number>((resolve, reject) => {
      const expire = (): void =>
        reject(new DureError('timeout', `cost did not return within the timeoutMs of ${timeoutMs} ms`))
      if (timeoutMs !== undefined) timer = context.runtime.timer(timeoutMs, expire)
      inSpanOf(context, trace, span, async () => compute(await read(data))).then(resolve, reject)
    })
    const cost = await unlessAborted(computing, signal).finally(() => timer?.cancel())
    if (!Number.isInteger(cost) || cost < 0)
      throw invalid(`is ${described(cost)}: cost must return an integer from 0`)
    if (cost <= count) return cost
    const problem = `is ${cost}, which can never fit into the count of ${count} of the limiter ${limiter!.name}: split the job, or raise count`
    return { error: invalid(problem), isFinal: true }
  }
}
