import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { compareBytes, text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { CallOptions, Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import type { Change } from '../../ports/key-value/watch.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, pause } from '../core/block-context.ts'
import type { CircuitBreaker } from '../core/circuit-breaker.ts'
import type { ClaimSession, Session } from '../core/claim/claim-session.ts'
import { waitForChange } from '../core/rows/wait-for-change.ts'
import type { Places } from './concurrency-slots.ts'
import {
  decodeJob,
  decodeJobOrError,
  encodeJob,
  type Holder,
  lineRange,
  rowKey,
  type StoredJob,
} from './job-rows.ts'
import { isFull, Lookout, type Seen } from './job-scanner.ts'
import type { NewJob } from './new-jobs.ts'

/** After this, jobs of a higher priority may have come. */
const FRESH_MS = 100
/** Of one commit. */
const TAKE_JOBS_MAX = 100
const TAKE_BYTES_MAX = 1_500_000
/** A watch may end without a change, and clocks differ: then it looks again. */
const LOOK_AGAIN_MS = 5_000
const VAIN_LOOKS = 3
const EMPTY_WAKE_BACKOFF: JitteredBackoff = { firstMs: 1, maxMs: 100, factor: 4, jitter: 'full' }

/** When the next job may begin, where their rate is limited. */
interface Gate extends Comparison {
  readonly count: number
}

/** A job that this process has: the row is at this version for as long as it does. */
export interface HeldJob extends StoredJob {
  readonly lease: Lease
  /** The key of this process's session. `by` names the previous holder, if one lost its claim. */
  readonly session: string
}

interface LineOptions {
  readonly queue: string
  readonly where: string
  readonly perSecond: number | undefined
  readonly breaker: CircuitBreaker
  /** Whether a retry that the breaker holds back may start now. */
  readonly mayProbe: () => boolean
  /** Receives the rows that are not jobs. They are skipped. */
  readonly onMalformed: (rows: Seen['malformed']) => Promise<void>
}

/** What became of a job that was to be added and begun at once. Neither a job nor an error: it has to stand in line. */
export interface Addition {
  readonly job?: NewJob
  readonly error?: unknown
  /** With an error: the store did not say whether it was added, and this tells later. */
  readonly held?: HeldJob | Promise<HeldJob | undefined>
}

/**
 * The jobs in line, as one worker takes them. A job stays where it is and is marked with its holder, in a commit that finds it as it was read.
 * The mark counts for as long as the holder's session is there: so nothing has to be done when a process dies.
 */
export class Line {
  readonly #context: BlockContext
  readonly #session: ClaimSession
  readonly #queue: string
  readonly #perSecond: number | undefined
  readonly #worker: string
  readonly #options: LineOptions
  /** Each remembers where to begin: the second one, used while the breaker is open, after the retries that are held back. */
  readonly #lookouts: readonly [all: Lookout, firstAttempts: Lookout]
  #wasBreakerOpen = false
  /** Finds out what became of a claim whose commit got no response. */
  readonly #resolving: BackgroundTask
  #seen: Seen | undefined
  #seenAtMs = 0
  #isPaused = false
  #additions = 0
  /** Since the last job. */
  #vainLooks = 0
  #isWoken = false
  /** Changes since the last job that woke it for nothing: others were faster. */
  #vainWakes = 0
  /** Whether jobs may wait that were not seen. */
  #mayHaveMore = true
  /** Others took what this one wanted: then it does not begin with the first. */
  #isContested = false

  constructor(context: BlockContext, session: ClaimSession, options: LineOptions) {
    const { queue, where, perSecond, breaker } = options
    this.#options = options
    this.#context = context
    this.#session = session
    this.#queue = queue
    this.#perSecond = perSecond
    this.#worker = context.runtime.random.id().toString(36)
    this.#lookouts = [new Lookout(context, queue), new Lookout(context, queue, breaker)]
    this.#resolving = new BackgroundTask(context, { where, action: 'check the outcome of a claim' })
  }

  /** Whether no job is known to wait: then a new one need not stand in line. */
  get isEmpty(): boolean {
    return !this.#mayHaveMore && !this.#isPaused && this.#seen?.free.length === 0
  }

  /** Adds a job that this worker has from the beginning, so that one commit is enough. */
  async add(create: (by: Holder) => Promise<NewJob>, options: CallOptions): Promise<Addition> {
    const session = this.#session.current
    if (session === undefined) return {}
    const holder = this.#holder(session)
    // Two additions of one id may name the same row: after a lost answer, the mark tells which of them wrote it.
    const by = { ...holder, worker: `${holder.worker}.${this.#additions++}` }
    let job: NewJob
    try {
      job = await create(by)
    } catch (error) {
      return { error }
    }
    const { operations, stored, unused } = job
    const claim = { lease: session.lease, session: holder.session }
    try {
      const comparisons = this.#mayBegin(session)
      if (unused !== undefined) comparisons.push(unused)
      const result = await this.#context.store.commit({ comparisons, operations }, options)
      if (result.committed) return { job, held: { ...stored, version: result.version, ...claim } }
      this.#isPaused = result.found[1] !== absent
      // The next claim finds the same mismatch, and reports an error in repairing it.
      void this.#session.recoverFromMismatch(session, result.found[0]).catch(() => undefined)
      return {}
    } catch (error) {
      if (error instanceof DureError && error.outcome === 'failed') return { error }
      const settled = this.#settle(session, { ...stored, begun: 0 }, by)
      return { error, held: settled.then((version) => version && { ...stored, version, ...claim }) }
    }
  }

  /** Jobs for free places, which are taken. None when it is time to ask again: after something has changed, or somebody else was faster. */
  async take(places: Places, signal: AbortSignal): Promise<readonly HeldJob[]> {
    const { store, runtime } = this.#context
    const isStale = runtime.clock.monotonicMs() - this.#seenAtMs > FRESH_MS
    const hasBreakerChanged = this.#options.breaker.isOpen !== this.#wasBreakerOpen
    if (!this.#seen?.free.length || isStale || hasBreakerChanged || this.#isPaused) {
      // What comes between a look and the cursor would not be seen by the watch: so the cursor is first, when there may be nothing to do.
      // After a change there is something to do, as a rule: so the cursor can wait for another look.
      const wasWoken = this.#isWoken
      const isWoken = wasWoken && this.#vainLooks <= VAIN_LOOKS
      this.#isWoken = false
      const from = this.#vainLooks > 0 && !isWoken ? await store.cursor() : undefined
      if (this.#isPaused) {
        this.#isPaused = (await store.get(rowKey(this.#queue, 'halt'))).exists
        if (!this.#isPaused) for (const lookout of this.#lookouts) lookout.startOver()
      }
      const { free, againInMs } = await this.#look()
      if (free.length === 0 || this.#isPaused) {
        this.#vainLooks++
        if (wasWoken) this.#vainWakes++
        if (from === undefined) return []
        const waitMs = this.#isPaused ? LOOK_AGAIN_MS : Math.min(Math.max(againInMs, 1), LOOK_AGAIN_MS)
        const own = text((await this.#session.open()).fencingRow.key)
        const firstJob = rowKey(this.#queue, 'job')
        const isNews = (change: Change): boolean => isNewsTo(own, firstJob, change)
        const changed = await waitForChange(this.#context, lineRange(this.#queue), {
          from,
          waitMs,
          signal,
          isRelevant: isNews,
        })
        this.#isWoken = changed !== undefined
        if (this.#isWoken) this.#mayHaveMore = true
        if (changed !== undefined) for (const lookout of this.#lookouts) lookout.heard(changed)
        // A change wakes all idle workers, and one of them is enough: those that often came too late let others go first.
        const afterMs = backoffMs(EMPTY_WAKE_BACKOFF, this.#vainWakes, runtime.random.next())
        if (this.#isWoken && this.#vainWakes > 1) await pause(runtime, afterMs, signal)
        return []
      }
    }
    const gate = this.#perSecond === undefined ? undefined : await this.#gate(this.#perSecond, signal)
    const count = Math.min(places.free, gate?.count ?? Number.POSITIVE_INFINITY)
    if (count === 0) return []
    const jobs = this.#choose(this.#seen!.free, count)
    places.take(jobs.length)
    let held: readonly HeldJob[] = []
    try {
      held = await this.#hold(jobs, gate)
      return held
    } finally {
      if (held.length === 0) places.giveBack(jobs.length)
    }
  }

  async #look(): Promise<Seen> {
    const { fencingRow: guard } = await this.#session.open()
    const { breaker, mayProbe, onMalformed } = this.#options
    this.#wasBreakerOpen = breaker.isOpen
    const seen = await this.#lookouts[breaker.isOpen ? 1 : 0].look(text(guard.key))
    if (seen.probe !== undefined && mayProbe()) seen.free.push(seen.probe)
    if (seen.malformed.length > 0) await onMalformed(seen.malformed)
    this.#seen = seen
    this.#mayHaveMore = isFull(this.#seen)
    this.#seenAtMs = this.#context.runtime.clock.monotonicMs()
    return this.#seen
  }

  /** How many may begin now: those of a tenth of a second at once, so that a high rate needs no commit for each. */
  async #gate(perSecond: number, signal: AbortSignal): Promise<Gate> {
    const { store, runtime } = this.#context
    const key = rowKey(this.#queue, 'gate')
    const { value, version } = await store.get(key)
    const closedMs = value === undefined ? 0 : Number(text(value)) - runtime.clock.wallMs()
    if (closedMs > 0) await pause(runtime, closedMs, signal)
    return { key, version, count: closedMs > 0 ? 0 : Math.ceil(perSecond / 10) }
  }

  #choose(free: StoredJob[], count: number): StoredJob[] {
    // Workers avoid each other only among the most urgent jobs.
    const spare = free.findLastIndex(({ priority }) => priority === free[0]!.priority) + 1 - count
    const first = this.#isContested && spare > 0 ? this.#context.runtime.random.integer(0, spare) : 0
    let end = first
    let sizeBytes = 0
    while (end < free.length && end - first < Math.min(count, TAKE_JOBS_MAX)) {
      sizeBytes += free[end]!.data.length
      if (end > first && sizeBytes > TAKE_BYTES_MAX) break
      end++
    }
    return free.splice(first, end - first)
  }

  async #hold(jobs: readonly StoredJob[], gate: Gate | undefined): Promise<readonly HeldJob[]> {
    const session = await this.#session.open()
    const { lease } = session
    const by = this.#holder(session)
    const operations = jobs.map(
      (job): Operation => ({
        kind: 'put',
        key: job.key,
        value: encodeJob({ ...job, begun: job.begun + 1, by }, job.data),
      }),
    )
    const comparisons = this.#mayBegin(session)
    if (gate !== undefined) {
      const opensAt = this.#context.runtime.clock.wallMs() + (jobs.length * 1_000) / this.#perSecond!
      comparisons.push({ key: gate.key, version: gate.version })
      operations.push({ kind: 'put', key: gate.key, value: utf8(String(opensAt)) })
    }
    comparisons.push(...jobs.map(({ key, version }) => ({ key, version })))
    let version: Version | undefined
    try {
      const result = await this.#context.store.commit({ comparisons, operations })
      if (!result.committed) {
        this.#isPaused = result.found[1] !== absent
        this.#isContested = !this.#isPaused
        this.#seen = undefined
        await this.#session.recoverFromMismatch(session, result.found[0])
        return []
      }
      version = result.version
      this.#vainLooks = 0
      this.#vainWakes = 0
      this.#isContested &&= this.#context.runtime.random.next() < 0.9
    } catch (error) {
      if (error instanceof DureError && error.outcome === 'failed') throw error
      version = await this.#settle(session, jobs[0]!, by)
    }
    if (version === undefined) return []
    return jobs.map((job) => ({
      ...job,
      begun: job.begun + 1,
      version: version!,
      lease,
      session: by.session,
    }))
  }

  #holder({ fencingRow: guard }: Session): Holder {
    return { session: text(guard.key), worker: this.#worker }
  }

  /** Hold while this process lives, and the queue is not paused. */
  #mayBegin({ fencingRow: guard }: Session): Comparison[] {
    return [guard, { key: rowKey(this.#queue, 'halt'), version: absent }]
  }

  /** Of a commit that was not answered: the version of its rows if it happened. It cannot happen afterwards. */
  async #settle(
    session: Session,
    job: Pick<StoredJob, 'key' | 'begun'>,
    holder: Holder,
  ): Promise<Version | undefined> {
    const { store } = this.#context
    return await this.#resolving.retryUntilAborted(session.lease.signal, async () => {
      await this.#session.fence(session)
      const found = await store.get(job.key)
      if (!found.exists) return undefined
      const { by, begun } = decodeJob({ key: job.key, ...found })
      return by?.worker === holder.worker && begun === job.begun + 1 ? found.version : undefined
    })
  }
}

/** Whether a worker has to look again. What its own process has needs no look, and what has ended neither. */
function isNewsTo(session: string, firstJob: Uint8Array, change: Change): boolean {
  // The queue was paused, or goes on.
  if (compareBytes(change.key, firstJob) < 0) return true
  if (change.kind !== 'put') return false
  const job = decodeJobOrError(change)
  return job instanceof Error || job.by?.session !== session
}
