import { detached } from '../../../foundation/detached.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import { aborted, type BlockContext } from '../../core/block-context.ts'
import { checkWriteAccess } from '../../core/check-write-access.ts'
import { ClaimSession } from '../../core/claim/claim-session.ts'
import { isTransient } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { type Closable, closable } from '../../core/graceful-close.ts'
import { logOf } from '../../core/monitor.ts'
import { runSchedules } from '../../schedule/stored/schedule-runner.ts'
import type { ClaimedJob } from '../claim/claim-writer.ts'
import { ConcurrencySlots } from '../claim/concurrency-slots.ts'
import { afterCrashes, isSuspect } from '../claim/crashed-jobs.ts'
import { JobClaimer } from '../claim/job-claimer.ts'
import { deadLetterMalformed } from '../dead-letter/dead-letter-rows.ts'
import { rowKey } from '../job-rows.ts'
import { scheduledQueue } from '../scheduled-queue.ts'
import { isLastAttempt } from '../worker/job-failures.ts'
import { JobHandover, type Offer, type Recipient } from './job-handover.ts'
import { remoteRules } from './remote-failures.ts'
import type { RemoteJob } from './remote-types.ts'

/**
 * How long a dispatcher keeps running after the last poll or heartbeat of a remote worker. Until it stops, it also runs
 * the queue's stored schedules.
 */
export const LINGER_MS = 60_000
/**
 * The default timeout of a poll's final scan. When a remote worker's `waitMs` has passed, the queue is scanned once
 * more before the poll returns empty.
 */
const CHECK_TIMEOUT_MS = 10_000
/**
 * After `waitMs`, a long poll scans the queue once more before returning empty. This is the time limit of that scan on
 * a rate-limited queue. It is short because the rate limiter may block the scan.
 */
const LIMITED_CHECK_MS = 1_000
/**
 * Maximum number of idle dispatchers that keep running. There is one per queue, and callers choose the queue names, so
 * it needs a bound.
 */
const IDLE_DISPATCHERS_MAX = 256

/** One long poll for jobs: a call of `queue.remote.claim`. */
export interface PollRequest extends Recipient {
  readonly max: number
  readonly waitMs: number
  readonly timeoutMs: number | undefined
  readonly signal: AbortSignal | undefined
}

interface Poll extends PollRequest {
  /** Whether claimed jobs are being handed to this poll. */
  isServed: boolean
  /**
   * Whether the poll's `waitMs` has passed. If so, the poll returns empty as soon as a full scan of the queue finds no
   * job.
   */
  isDue: boolean
  readonly end: (outcome: RemoteJob<unknown>[] | { readonly error: unknown }) => void
}

const dispatchers = new WeakMap<BlockContext, Map<string, JobDispatcher>>()

/**
 * Returns the dispatcher that serves all of this client's remote polls for one queue, and starts it if there is none.
 */
export function dispatcherOf(context: BlockContext, queue: string, perSecond?: number): JobDispatcher {
  const running = dispatchers.getOrInsertComputed(context, () => new Map<string, JobDispatcher>())
  const name = `${queue} ${perSecond}`
  const found = running.get(name)
  if (found !== undefined) return found
  const idle = [...running.values()].filter((each) => each.isIdle)
  if (idle.length >= IDLE_DISPATCHERS_MAX) void idle[0]!.close()
  const started = detached(
    () => new JobDispatcher(context, { queue, perSecond, onStop: () => running.delete(name) }),
  )
  running.set(name, started)
  return started
}

interface DispatcherOptions {
  readonly queue: string
  readonly perSecond: number | undefined
  readonly onStop: () => void
}

/**
 * Claims jobs of a queue for remote workers, and hands them to their waiting polls. It claims only as many as those
 * polls ask for.
 */
class JobDispatcher {
  readonly #context: BlockContext
  readonly #options: DispatcherOptions
  readonly #where: string
  /** The dispatcher uses its own session instead of the client's, so that it can release the lease when it stops. */
  readonly #session: ClaimSession
  readonly #slots = new ConcurrencySlots(0)
  readonly #claimer: JobClaimer
  readonly #handover: JobHandover
  readonly #closable: Closable
  readonly #closing = new AbortController()
  /** Aborting this wakes the job claimer while it waits for the queue to change. */
  #waiting = new AbortController()
  /** The waiting polls, in order of arrival. */
  readonly #polls = new Set<Poll>()
  readonly #claimed: ClaimedJob[] = []
  readonly #inFlight = new Set<Promise<unknown>>()
  /** Until the missed occurrences have added their jobs, an empty scan does not show that nothing is due. */
  #hasCheckedSchedules = false
  #linger: Timer | undefined
  /** The error of the latest claim, if it failed. */
  #failure: { readonly error: unknown } | undefined

  constructor(context: BlockContext, options: DispatcherOptions) {
    const { queue, perSecond } = options
    const where = `queue ${queue}`
    const parent = new BackgroundTask(context, { where, action: 'claim jobs for remote workers' })
    this.#context = context
    this.#options = options
    this.#where = where
    this.#session = new ClaimSession(context)
    this.#claimer = new JobClaimer({
      context,
      session: this.#session,
      queue,
      where,
      perSecond,
      perKey: 'stored',
      scansLimits: true,
      slots: this.#slots,
      onMalformed: (rows) => deadLetterMalformed({ context, queue }, rows),
      start: (job) => this.#claimed.push(job),
      beginCheck: () => this.#beginCheck(),
    })
    const onWritten = (key: Uint8Array): void => this.#claimer.noticeWritten(key)
    this.#handover = new JobHandover(context, { queue, where, parent, onWritten, claimer: this.#claimer })
    this.#closable = closable(context, where, { stop: () => this.#stop(), release: () => undefined })
    this.#track(this.#run(parent))
    this.keepRunning()
  }

  get isIdle(): boolean {
    return this.#polls.size === 0
  }

  /** Resolves with the jobs that were handed over, or with none once the wait is over and the queue was found empty. */
  poll(request: PollRequest): Promise<RemoteJob<unknown>[]> {
    const { runtime } = this.#context
    const { signal, waitMs, timeoutMs } = request
    const isLimited = this.#options.perSecond !== undefined
    return new Promise((resolve, reject) => {
      let timer: Timer | undefined
      const onAbort = (): void => poll.end({ error: aborted(signal) })
      const poll: Poll = {
        ...request,
        isServed: false,
        isDue: false,
        end: (outcome) => {
          if (!this.#polls.delete(poll)) return
          timer?.cancel()
          signal?.removeEventListener('abort', onAbort)
          this.#pollsChanged()
          if ('error' in outcome) reject(outcome.error)
          else resolve(outcome)
        },
      }
      const onDue = (): void => {
        poll.isDue = true
        this.#waiting.abort()
        const checkMs = timeoutMs ?? CHECK_TIMEOUT_MS
        const onTimeout = (): void => poll.end(this.#failure ?? { error: this.#unavailable(checkMs) })
        if (!isLimited || checkMs <= LIMITED_CHECK_MS) timer = runtime.timer(checkMs, onTimeout)
        else
          timer = runtime.timer(LIMITED_CHECK_MS, () => {
            if (poll.isServed) timer = runtime.timer(checkMs - LIMITED_CHECK_MS, onTimeout)
            else poll.end(this.#failure ?? [])
          })
      }
      this.#polls.add(poll)
      if (signal?.aborted) return onAbort()
      signal?.addEventListener('abort', onAbort)
      if (waitMs === 0) onDue()
      else timer = runtime.timer(waitMs, onDue)
      this.#pollsChanged()
    })
  }

  /** Resets the idle timer, which stops the dispatcher after `LINGER_MS`. */
  keepRunning(): void {
    this.#linger?.cancel()
    if (this.isIdle && !this.#closing.signal.aborted)
      this.#linger = this.#context.runtime.timer(LINGER_MS, () => void this.close())
  }

  /** Stops the dispatcher. Never rejects. */
  close(): Promise<void> {
    return this.#closable.close()
  }

  /**
   * Runs two loops, one claiming jobs and one firing schedules, and closes the dispatcher when either ends. A loop ends
   * only when the dispatcher is stopped or the store is closed. Never rejects.
   */
  async #run(parent: BackgroundTask): Promise<void> {
    const { queue } = this.#options
    const { signal } = this.#closing
    await checkWriteAccess(this.#context, [rowKey(queue, 'end')]).catch((error: unknown) => this.#fail(error))
    const loops = [
      parent.loop(signal, () => this.#claim()),
      runSchedules(this.#context, {
        queue: scheduledQueue(this.#context, queue),
        parent,
        onTrouble: undefined,
        signal,
        onPass: () => {
          if (!this.#hasCheckedSchedules) this.#waiting.abort()
          this.#hasCheckedSchedules = true
        },
      }),
    ]
    await Promise.race(loops)
    void this.close()
    await Promise.all(loops)
  }

  /** Passes a permanent error, such as a missing role, to the polls. The next poll starts a new dispatcher. */
  #fail(error: unknown): void {
    for (const poll of this.#polls) poll.end({ error })
    void this.close()
  }

  #pollsChanged(): void {
    let wanted = 0
    for (const { isServed, max } of this.#polls) if (!isServed) wanted += max
    this.#slots.resize(wanted)
    this.keepRunning()
  }

  /**
   * Called before each scan of the queue. If any polls have used up their `waitMs`, returns a callback that answers
   * them with no jobs. The claimer calls it if the scan finds nothing.
   */
  #beginCheck(): (() => void) | undefined {
    const due = [...this.#polls].filter(({ isDue, isServed }) => isDue && !isServed)
    if (due.length === 0 || !this.#hasCheckedSchedules) return undefined
    return () => {
      for (const poll of due) poll.end([])
    }
  }

  async #claim(): Promise<void> {
    if (this.#slots.free === 0 && !this.#claimer.hasKeysToQueue) return this.#claimer.waitForSlot()
    if (this.#waiting.signal.aborted) this.#waiting = new AbortController()
    try {
      await this.#claimer.claim(this.#waiting.signal, this.#failure !== undefined)
      this.#failure = undefined
    } catch (error) {
      this.#failure = { error }
      // After a transient error the polls keep waiting. They receive the error only if it persists until their wait
      // ends.
      if (!isTransient(error)) this.#fail(error)
      throw error
    } finally {
      await this.#dispatch(this.#claimed.splice(0))
    }
  }

  /** Divides the jobs among the waiting polls. The next claim may begin while the handovers are being committed. */
  async #dispatch(jobs: ClaimedJob[]): Promise<void> {
    const count = jobs.length
    if (count === 0) return
    const preparing: Promise<unknown>[] = []
    for (const poll of this.#polls) {
      if (poll.isServed || jobs.length === 0) continue
      poll.isServed = true
      // A job that may crash its worker is handed over alone.
      const { policy } = remoteRules(poll.reader, poll.lease)
      const suspectAt = jobs.findIndex((job) => isSuspect(job, policy))
      const share = suspectAt === -1 ? poll.max : Math.min(poll.max, Math.max(1, suspectAt))
      const offers = Promise.all(jobs.splice(0, share).map((job) => this.#handover.prepare(job, poll)))
      preparing.push(offers)
      this.#track(
        offers.then((all) =>
          this.#serve(
            poll,
            all.filter((offer) => offer !== undefined),
          ),
        ),
      )
    }
    this.#pollsChanged()
    this.#slots.release(count)
    await Promise.all([...preparing, ...jobs.map((job) => this.#handover.giveBack(job))])
  }

  async #serve(poll: Poll, offers: readonly Offer[]): Promise<void> {
    const claimedAt = Math.floor(poll.reader.context.runtime.clock.wallMs())
    const handed = this.#polls.has(poll)
      ? await this.#handover.transfer(offers, { ...poll.lease, claimedAt })
      : offers
    if (!this.#polls.has(poll)) {
      await Promise.all(handed.map(({ claimed }) => this.#handover.giveBack(claimed)))
    } else if (handed.length > 0) {
      const { policy } = remoteRules(poll.reader, poll.lease)
      return poll.end(
        handed.map(({ job, claimed }) => ({
          ...job,
          isLastAttempt: isLastAttempt(afterCrashes(claimed, policy), policy, claimedAt),
          token: claimed.version,
        })),
      )
    }
    poll.isServed = false
    this.#pollsChanged()
    this.#waiting.abort()
  }

  #track(work: Promise<unknown>): void {
    this.#inFlight.add(work)
    void work.finally(() => this.#inFlight.delete(work))
  }

  /**
   * Stops the dispatcher. Jobs that remote workers have received stay claimed, and those not handed over yet return to
   * the queue.
   */
  async #stop(): Promise<void> {
    const where = this.#where
    this.#options.onStop()
    this.#closing.abort()
    this.#waiting.abort()
    this.#linger?.cancel()
    const message = `${where}: the client was closed while the call was waiting for jobs`
    for (const poll of this.#polls) poll.end({ error: new DureError('closed', message) })
    this.#slots.wake()
    while (this.#inFlight.size > 0) await Promise.all(this.#inFlight)
    await this.#claimer.close()
    await this.#session.close().catch((err: unknown) => {
      const text = `${where}: a lease could not be released, and will expire instead: ${errorText(err)}`
      logOf(this.#context).warn({ event: 'retrying', where, err }, text)
    })
  }

  #unavailable(timeoutMs: number): DureError {
    const message = `${this.#where}: no job was claimed, because the store did not respond within ${timeoutMs} ms: try again`
    return new DureError('unavailable', message, { retryable: true })
  }
}
