import { text } from '../../../foundation/bytes.ts'
import type { ClaimRequest } from '../../../ports/key-value/claim.ts'
import { type KeyStartResult, keyStartsOf, type ServedKeys } from '../../../ports/key-value/key-starts.ts'
import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../../ports/key-value/lease.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { stampOf } from '../../core/elapsed-time.ts'
import { logOf } from '../../core/monitor.ts'
import { countThatFits, withoutRepeats } from '../../core/rows/commit-size.ts'
import { perSecondLimit } from '../../limiter/sliding-window.ts'
import { nextMoment } from '../job-id.ts'
import { putRunning } from '../job-moves.ts'
import { decodeJob, type Holder, positionOf, queuePrefix, rowKey, type StoredJob } from '../job-rows.ts'
import { controlKey, limitsOf } from '../keys/control-rows.ts'
import { hashOf, putNotice, putTurn, runKeyOfGroupJob } from '../keys/group-rows.ts'
import {
  describeLimits,
  type PerKey,
  readLimits,
  type StoredLimits,
  storeLimits,
} from '../keys/key-limits.ts'
import { SlotlessJobs } from '../keys/slotless-jobs.ts'
import { gateWaitMs } from '../rate-gate.ts'
import {
  type ClaimAttempt,
  type ClaimedJob,
  type ClaimWriter,
  hasFailed,
  type Tenure,
} from './claim-writer.ts'
import type { ClaimerOptions } from './claimer-options.ts'
import type { CommitOrder } from './commit-order.ts'
import { ControlCache } from './control-cache.ts'
import { requeue } from './job-recovery.ts'
import { type PlanInput, planTurns, type Visit } from './plan-turns.ts'
import { dismissalOf } from './prepare-job.ts'
import { readGroup } from './read-group.ts'

/** The maximum number of job keys that are read concurrently. */
const KEYS_PER_PASS = 128
/** The maximum number of jobs that are read for one key, unless they form a batch. */
const JOBS_PER_TURN_MAX = 24
/**
 * The number of comparisons that every commit of this scheduler needs: for the session, the pause flag and the per-key
 * limits.
 */
const PRECONDITIONS_MAX = 3
/**
 * How long after its turn a key may pass from job to job (see `KeyHandOver`). This bounds the delay of work that the
 * worker has not noticed, and lets busy keys move to other workers.
 */
const TENURE_MS = 1_000

interface Dependencies extends ClaimerOptions {
  readonly writer: ClaimWriter
  readonly order: CommitOrder
  /** Called with the key of each row that a commit has put. */
  readonly onWritten: (key: Uint8Array) => void
}

/** The changes that result from one claimed scheduling row of a job key. They must be committed atomically. */
interface Unit {
  readonly hash: string
  /** The key of the claimed row (of kind `taken`) that these changes delete. */
  readonly taken: Uint8Array
  readonly started: readonly StoredJob[]
  readonly comparisons: readonly Comparison[]
  readonly operations: readonly Operation[]
}

/**
 * Starts jobs that have a key, within the per-key limits. It serves the job keys whose turn in the round-robin order
 * this worker has claimed.
 */
export class KeyScheduler {
  readonly #context: BlockContext
  readonly #dependencies: Dependencies
  /**
   * The scheduling rows (round-robin turns and new-job notices) that this worker has claimed. Maps the hash of each job
   * key to their row keys.
   */
  readonly #taken = new Map<string, Set<Uint8Array>>()
  readonly #controls: ControlCache
  readonly #slotless: SlotlessJobs
  #lease: Lease | undefined
  #frontier: PlanInput['frontier']
  #limits: StoredLimits | undefined

  constructor(dependencies: Dependencies) {
    this.#context = dependencies.context
    this.#dependencies = dependencies
    this.#controls = new ControlCache(dependencies.context.store, dependencies.queue)
    this.#slotless = new SlotlessJobs(dependencies.context.store, dependencies.queue)
  }

  /**
   * Whether this worker has claimed job keys that `serve` has yet to process. Once the worker's session has ended, this
   * is false, and `JobRecovery` requeues those keys.
   */
  get hasTurns(): boolean {
    if (this.#lease?.signal.aborted) this.#taken.clear()
    return this.#taken.size > 0
  }

  /** The version of the per-key limits, if they are known and so simple that a store can apply them. */
  get simpleLimitsVersion(): Version | undefined {
    const limits = this.#limits
    return limits !== undefined && isSimple(limits) ? limits.row.version : undefined
  }

  /**
   * Sends a claim in which the store also serves the usual keys, and starts their jobs. Returns undefined if the store
   * cannot do that, or if more than a key's one slot decides whether a job starts.
   */
  claimAndStart(request: ClaimRequest, free: number): Promise<KeyStartResult> | undefined {
    const { queue, perSecond, batches, holdsBack } = this.#dependencies
    const limitsVersion = this.simpleLimitsVersion
    if (limitsVersion === undefined) return undefined
    if (perSecond !== undefined || batches !== undefined || holdsBack !== undefined) return undefined
    return keyStartsOf(this.#context.store).claimAndStart?.(request, {
      queuePrefix: queuePrefix(queue),
      limitsVersion,
      free,
      now: nextMoment(this.#context.runtime),
    })
  }

  /** Passes on the jobs that the store has started in `claimAndStart`, and the turns that it has written. */
  adopt(attempt: ClaimAttempt, served: ServedKeys, version: Version, start: (job: ClaimedJob) => void): void {
    const { queue, writer, onWritten } = this.#dependencies
    // Only `serve` changes the limits, and it never runs beside a claim. The store leaves keys with a control row to it.
    const tenureOf = ({ group }: StoredJob): Tenure =>
      this.#tenure(this.#limits!, { key: controlKey(queue, hashOf(group!)), version: absent })
    const runPrefix = rowKey(queue, 'run')
    for (const { key, value, isOnly, hasNext } of served.started) {
      const job = writer.adopt(attempt, decodeJob({ key: runKeyOfGroupJob(runPrefix, key), value, version }))
      if (isOnly) start(Object.assign(job, { keyStateVersion: version }))
      else start(hasNext ? Object.assign(job, { tenure: tenureOf(job) }) : job)
    }
    for (const key of served.turns) onWritten(key)
  }

  /** Remembers the rows of job keys (turns and notices) that a claim has taken, for `serve` to process. */
  hold(keys: readonly Uint8Array[], lease: Lease, frontier: PlanInput['frontier']): void {
    this.#lease = lease
    this.#frontier = frontier
    for (const key of keys) {
      const hash = text(key).split('\0').at(-1)!
      this.#taken.getOrInsert(hash, new Set()).add(key)
    }
  }

  /**
   * Starts up to `free` jobs of the claimed job keys, passes them to `start`, and puts the keys back into the
   * round-robin order. If a commit is refused or fails, its keys stay claimed by this worker for the next call.
   */
  async serve(free: number, start: (job: ClaimedJob) => void): Promise<void> {
    const { queue, writer, batches, holdsBack, onMalformed, onWritten } = this.#dependencies
    const limits = this.#limits ?? (await this.#readLimits())
    if (this.#controls.isStale) await this.#controls.refresh()
    const readAtMs = this.#context.runtime.clock.wallMs()
    const visits = await this.#readVisits(limits, free)
    const malformed = visits.flatMap(({ group }) => group.malformed)
    if (malformed.length > 0) await onMalformed(malformed)
    const dismissed = visits.flatMap(({ group }) => group.dismissed)
    if (dismissed.length > 0) await requeue(this.#context, dismissed)
    for (const { key } of dismissed.flatMap(({ operations }) => operations)) onWritten(key)
    const session = await this.#dependencies.session.open()
    if (!this.hasTurns) return
    const plans = planTurns({
      queue,
      visits,
      batches,
      frontier: this.#frontier,
      stamp: stampOf(this.#context.runtime),
      free: writer.isPaused ? 0 : free,
      nextMoment: () => nextMoment(this.#context.runtime),
    })
    // This worker may have claimed several scheduling rows for one job key. Delete the first one in the commit that
    // starts the key's jobs and reschedules the key, so that a crash cannot leave the key unscheduled. The other rows
    // are redundant, and can be deleted in any commit.
    const units = plans.flatMap(({ hash, ...plan }): Unit[] =>
      [...this.#taken.get(hash)!].map((key, at) => {
        const { started, comparisons, operations } =
          at === 0
            ? { ...plan, comparisons: [this.#controls.get(hash).row, ...plan.comparisons] }
            : { started: [], comparisons: [], operations: [] }
        return {
          hash,
          taken: key,
          started,
          comparisons,
          operations: [{ kind: 'delete', key }, ...restoreIfEarly(queue, key, readAtMs), ...operations],
        }
      }),
    )
    const withTenure = this.#granterOfTenure(visits, limits)
    const keysWithOneJob = new Set(plans.flatMap((plan) => (plan.hasOneJob ? [plan.started[0]!.group] : [])))
    // One commit writes the job's `run` row and the key's state, so they have the same version.
    const onClaimed = (job: ClaimedJob): void => {
      if (this.#controls.hasOwnRate(job.group!)) Object.assign(job, { hasOwnRate: true })
      if (holdsBack !== undefined) {
        const { concurrency = Infinity } = limitsOf(this.#controls.get(hashOf(job.group!)), limits)
        Object.assign(job, { keyConcurrency: concurrency })
      }
      start(
        keysWithOneJob.has(job.group)
          ? Object.assign(job, { keyStateVersion: job.version })
          : withTenure(job),
      )
    }
    const commits: Promise<void>[] = []
    const sized = units.map((unit) => ({
      comparisons: unit.comparisons,
      operations: operationsOf(queue, unit, { session: '', worker: '' }),
    }))
    for (let at = 0; at < units.length;) {
      const batch = units.slice(at, at + countThatFits(sized.slice(at), PRECONDITIONS_MAX))
      commits.push(this.#commit(writer.begin(session), batch, limits, onClaimed))
      at += batch.length
    }
    for (const outcome of await Promise.allSettled(commits))
      if (outcome.status === 'rejected') throw outcome.reason
  }

  /** Reads the first claimed keys, each under the limits that this worker believes it to have. */
  #readVisits(perKey: PerKey, free: number): Promise<Visit[]> {
    const { queue, order, batches, holdsBack = () => false } = this.#dependencies
    const taken = [...this.#taken].slice(0, KEYS_PER_PASS)
    const count = batches?.size ?? Math.min(Math.max(1, Math.ceil(free / taken.length)), JOBS_PER_TURN_MAX)
    return Promise.all(
      taken.map(async ([hash, keys]): Promise<Visit> => {
        const control = this.#controls.get(hash)
        const limits = limitsOf(control, perKey)
        const [group, gate] = await Promise.all([
          readGroup(this.#context, {
            queue,
            hash,
            concurrency: limits.concurrency,
            isPaused: control.isPaused,
            count,
            holdsBack,
            countSlotless: (hash) => this.#slotless.count(hash),
            dismissalOf: (job) => dismissalOf(this.#dependencies, job),
            order,
          }),
          limits.perSecond === undefined ? undefined : this.#readGate(hash, limits.perSecond),
        ])
        const turns = [...keys].flatMap((key) => positionOf(key) ?? [])
        return { group, gate, limits, turns, hasNotice: turns.length < keys.size }
      }),
    )
  }

  /**
   * Gives up the job keys that this worker has claimed. It replaces each claimed row by a notice, which makes another
   * worker serve the key.
   */
  async release(): Promise<void> {
    const { store } = this.#context
    for (const [hash, keys] of this.#taken) {
      for (const key of keys) {
        if (!this.hasTurns) return
        await store.commit({
          operations: [{ kind: 'delete', key }, putNotice(this.#dependencies.queue, hash)],
        })
        this.#forget(hash, key)
      }
    }
  }

  /** Returns a function that gives a started job a tenure if only its key's one slot holds back the next job. */
  #granterOfTenure(visits: readonly Visit[], limits: StoredLimits): (job: ClaimedJob) => ClaimedJob {
    const { perSecond, batches } = this.#dependencies
    if (perSecond !== undefined || batches !== undefined) return (job) => job
    const tenures = new Map<StoredJob['group'], Tenure>()
    for (const { group, limits: own } of visits) {
      if (group.next === undefined || !isSimple(own)) continue
      tenures.set(group.next.job.group, this.#tenure(limits, this.#controls.get(group.hash).row))
    }
    return (job) => (tenures.has(job.group) ? Object.assign(job, { tenure: tenures.get(job.group) }) : job)
  }

  #tenure({ row }: StoredLimits, controlRow: Comparison): Tenure {
    return { limitsRow: row, controlRow, untilMs: this.#context.runtime.clock.monotonicMs() + TENURE_MS }
  }

  async #commit(
    attempt: ClaimAttempt,
    units: readonly Unit[],
    limits: StoredLimits,
    start: (job: ClaimedJob) => void,
  ): Promise<void> {
    const { store } = this.#context
    const { queue, writer, onWritten } = this.#dependencies
    const jobs = units.flatMap(({ started }) => started)
    const preconditions = attempt.preconditions.slice(0, jobs.length > 0 ? 2 : 1)
    const comparisons = [...preconditions, limits.row, ...units.flatMap((unit) => unit.comparisons)]
    const operations = withoutRepeats(units.flatMap((unit) => operationsOf(queue, unit, attempt.holder)))
    try {
      const result = await store.commit({ comparisons, operations })
      if (!result.committed) {
        if (result.found[preconditions.length] !== limits.row.version) this.#limits = undefined
        this.#controls.refused(comparisons, result.found)
        return void (await writer.refused(attempt, result.found.slice(0, preconditions.length)))
      }
      for (const job of jobs) start(writer.claimed(attempt, job, result.version))
    } catch (error) {
      if (hasFailed(error)) throw error
      const [written] = await writer.findWritten(attempt)
      // The commit left no running job: either it failed, or it succeeded without starting one. Treat both cases as a
      // failure, because scheduling the same job keys again is harmless.
      if (written === undefined) throw error
      for (const job of jobs) start(writer.claimed(attempt, job, written.version))
    }
    for (const { kind, key } of operations) if (kind === 'put') onWritten(key)
    for (const { hash, taken } of units) this.#forget(hash, taken)
  }

  #forget(hash: string, key: Uint8Array): void {
    const keys = this.#taken.get(hash)
    keys?.delete(key)
    if (keys?.size === 0) this.#taken.delete(hash)
  }

  async #readGate(hash: string, perSecond: number): Promise<Visit['gate']> {
    const { store, runtime } = this.#context
    const key = rowKey(this.#dependencies.queue, 'gate', hash)
    const { value, version } = await store.get(key)
    const limit = perSecondLimit(perSecond, this.#dependencies.batches?.waitMs)
    return { limit, row: { key, version }, waitMs: value === undefined ? 0 : gateWaitMs(runtime, value) }
  }

  async #readLimits(): Promise<StoredLimits> {
    const { queue, where, perKey } = this.#dependencies
    let limits = await readLimits(this.#context, queue)
    // Store this worker's per-key limits again if they are missing, which happens if the queue was removed while it
    // ran.
    if (typeof perKey === 'object' && limits.row.version === absent) {
      await storeLimits(this.#context, { queue, where }, perKey)
      limits = await readLimits(this.#context, queue)
    }
    const stored = describeLimits(limits)
    if (perKey !== 'stored' && describeLimits(perKey ?? {}) !== stored) {
      logOf(this.#context).warn(
        { event: 'limits-changed', where },
        perKey === undefined
          ? `${where}: this worker has no perKey, but applies the stored limits ${stored}: pass the same perKey, or perKey: {} to remove them`
          : `${where}: this worker was started with perKey ${describeLimits(perKey)}, and now applies ${stored} from a worker that started later`,
      )
    }
    this.#limits = limits
    return limits
  }
}

/** Whether only its one slot decides when a key's next job starts. */
const isSimple = ({ concurrency, perSecond }: PerKey): boolean => concurrency === 1 && perSecond === undefined

/**
 * Returns the operation that restores a turn (a row that schedules a job key) if it belongs to a delayed job and was
 * claimed before its due time. Turns of delayed jobs are recognized by `order === 0`. `planTurns` cannot be relied on
 * to recreate them, because it sees only the first jobs of each key.
 */
function restoreIfEarly(queue: string, taken: Uint8Array, nowMs: number): Operation[] {
  const turn = positionOf(taken)
  return turn?.order === 0 && turn.dueAt > nowMs ? [putTurn(queue, turn, true)] : []
}

/** Returns all operations for one claimed job key, including those that store its started jobs as running. */
const operationsOf = (queue: string, { operations, started }: Unit, holder: Holder): Operation[] => [
  ...operations,
  ...started.map((job) => putRunning(queue, job, holder)),
]
