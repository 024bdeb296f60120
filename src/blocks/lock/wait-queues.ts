import { equalBytes } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Cursor } from '../../ports/key-value/cursor.ts'
import type {
  CallOptions,
  Comparison,
  KeyRange,
  KeyValueStore,
  RangeComparison,
  ReadOptions,
} from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, unlessAborted } from '../core/block-context.ts'
import type { Session, SessionSource } from '../core/claim/claim-session.ts'
import { hasCode, isTransient } from '../core/classify-error.ts'
import { retry } from '../core/retry.ts'
import { cycleId, deadlockError, findCycle, isWithin, selfDeadlockError } from './deadlock.ts'
import { GrantWatches } from './grant-watch.ts'
import { Handovers, type KnownQueue } from './handovers.ts'
import { type Held, type LockRequest, markBlocked, type WaitState } from './lock-request.ts'
import { asGrant, expectGrant, receivedGrant } from './receive-grant.ts'
import { hasHolderLeft, untilDeletion } from './until-deletion.ts'
import {
  decodeWaiter,
  encodeWaiter,
  inQueueOrder,
  type Namespace,
  namespaceRange,
  queueRange,
  singleKeyRange,
  type Waiter,
  type WaiterRecord,
  waiterKey,
} from './waiter.ts'
import { WaiterCommits } from './waiter-commits.ts'
import { WaiterKeys } from './waiter-keys.ts'

/** How often a waiter that holds another lock checks for a deadlock. */
const DEADLOCK_CHECK_MS = 500
/**
 * How long a cycle through a semaphore must last. Its holders may have started further calls without awaiting them, as
 * a crawler does, which looks like a cycle until one holder returns.
 */
const SEMAPHORE_CYCLE_MS = 10_000
const RETRY_DELAY_MS = 500
/**
 * The timeout of each store call made while waiting for a lock. It is short because a stalled call by the first waiter
 * delays the whole queue.
 */
export const CALL = { timeoutMs: 1_000 } satisfies CallOptions
/** The timeout for retrying a release. No caller waits for it, and it should succeed even when the store is slow. */
const RELEASE_RETRY_CALL = { timeoutMs: 5_000 } satisfies CallOptions

/**
 * Fair (FIFO) wait queues in the store, one per lock name. Each waiter is a row attached to the lease of its process.
 *
 * The lock is acquired by a compare-and-set of the waiter's row, made by the waiter or by the releasing holder. A
 * waiter whose lease has expired has no row, and so cannot acquire the lock. The row's new version is the fencing
 * token, so each holder's token is larger than the previous one.
 */
export class WaitQueues {
  readonly #context: BlockContext
  readonly #store: KeyValueStore
  readonly #namespace: Namespace
  readonly #session: SessionSource
  readonly #keys: WaiterKeys
  readonly #commits: WaiterCommits
  readonly #handovers: Handovers
  readonly #grants: GrantWatches
  readonly #waits: BackgroundTask
  readonly #releases: BackgroundTask

  constructor(context: BlockContext, namespace: Namespace, session: SessionSource) {
    this.#context = context
    this.#store = context.store
    this.#namespace = namespace
    this.#session = session
    this.#keys = new WaiterKeys(namespace, () => context.runtime.random.id().toString(36))
    this.#commits = new WaiterCommits(context)
    this.#handovers = new Handovers(context)
    this.#grants = new GrantWatches(context)
    const where = namespace === '+lock' ? 'locks' : 'elections'
    this.#waits = new BackgroundTask(context, { where, action: 'wait for a turn' })
    this.#releases = new BackgroundTask(context, { where, action: 'release' })
  }

  /**
   * Acquires all named locks in one commit if they are free and have no waiters. Returns undefined if a concurrent
   * change prevented that, and they may still be available.
   */
  async tryAcquire(
    names: readonly string[],
    request: LockRequest,
    timeoutMs?: number,
  ): Promise<Held | 'taken' | undefined> {
    const options = { signal: request.signal, ...(timeoutMs !== undefined && { timeoutMs }) }
    const session = await unlessAborted(this.#session.open(), request.signal)
    const { lease, fencingRow } = session
    const value = encodeWaiter(this.#record('holds', request))
    const ranges = await this.#freeRanges(names, request, options)
    if (ranges === undefined || ranges === 'taken') return ranges
    const keys = names.map((name) => this.#keys.allocate(name))
    try {
      const operations = keys.map((key) => ({ kind: 'put', key, value, lease }) as const)
      const result = await this.#commits.acquire(
        { names, comparisons: [fencingRow], ranges, operations },
        options,
      )
      if (result.committed) return { rows: keys.map((key) => ({ key, version: result.version })), lease }
      for (const key of keys) this.#keys.recycle(key)
      await this.#session.recoverFromMismatch(session, result.found[0])
      return request.permits === 1 && result.found[0] === fencingRow.version ? 'taken' : undefined
    } catch (error) {
      if (hasUnknownOutcome(error)) this.#fenceAndDelete(keys, session)
      throw error
    }
  }

  /**
   * Waits until the lock is acquired, and retries transient store errors. Rejects with the reason of `request.signal`,
   * with `deadlock`, or with a permanent store error.
   */
  async wait(name: string, request: LockRequest): Promise<Held> {
    const key = this.#keys.allocate(name)
    const progress: WaitState = {
      session: undefined,
      isOutcomeKnown: false,
      cycle: undefined,
      checkedMs: this.#context.runtime.clock.monotonicMs(),
      hasPredecessorLeft: false,
      isContended: false,
      hasExpectedGrant: false,
    }
    const { signal, task = this.#waits } = request
    const attempt = (): Promise<Held | undefined> => {
      signal?.throwIfAborted()
      return unlessAborted(this.#advance(name, key, request, progress), signal)
    }
    const onFailure = (error: unknown): number => {
      if (signal?.aborted || !isTransient(error)) throw error
      task.failed(error)
      request.onRetry?.(error)
      // Use a fixed delay: if the first waiter backed off exponentially, it would delay the whole queue.
      return RETRY_DELAY_MS
    }
    try {
      for (;;) {
        const held = await retry(this.#context.runtime, attempt, { signal, onFailure })
        if (held === undefined) continue
        this.#grants.find(key)?.recordOutcome(held.queue !== undefined, progress.hasExpectedGrant)
        const handsOver = progress.isContended && this.#usesGrants(request)
        return handsOver ? { queue: { name, successors: [] }, ...held } : held
      }
    } catch (error) {
      const { session, isOutcomeKnown } = progress
      if (session !== undefined && isOutcomeKnown)
        void this.release({ rows: [{ key, version: absent }], ...session })
      else if (session !== undefined) this.#fenceAndDelete([key], session)
      throw request.signal?.aborted ? request.signal.reason : error
    }
  }

  /**
   * Releases a lock, and returns whether all its rows were still held. Resolves after the first attempt. If that fails,
   * the release is retried in the background until it succeeds or the lease ends, which releases everything.
   */
  release(held: Held): Promise<boolean> {
    return this.#release(held, true)
  }

  async #release({ rows, lease, queue }: Held, isFirst: boolean): Promise<boolean> {
    if (lease.signal.aborted) return false
    try {
      const wereHeld =
        (queue !== undefined && (await this.#handOver(rows[0]!, queue))) ||
        (await this.#commits.remove(rows, isFirst ? CALL : RELEASE_RETRY_CALL))
      // Reuse the row keys only if the first attempt deleted them. After a retry, the earlier delete may still arrive,
      // and would remove a new row with the same key.
      if (wereHeld && isFirst) for (const { key } of rows) this.#keys.recycle(key)
      this.#releases.succeeded()
      return wereHeld
    } catch (error) {
      this.#releases.failed(error)
      this.#context.runtime.timer(RETRY_DELAY_MS, () => void this.#release({ rows, lease }, false))
      return true
    }
  }

  async #handOver(holder: Comparison, queue: KnownQueue): Promise<boolean> {
    const remaining = await this.#handovers.handOver(holder, queue, CALL)
    // Remember the last known waiter, so that this process's next request for the lock can queue behind it without
    // reading the queue. Skip this if it is the only waiter, because it may already hold the lock by then.
    if (remaining !== undefined && remaining.length > 1) {
      const [id, version] = remaining.at(-1)!
      this.#grants.find(holder.key)?.recordWaiterAhead({ key: waiterKey('+lock', queue.name, id), version })
    }
    return remaining !== undefined
  }

  /**
   * Whether the holder hands the lock directly to the next waiter when it releases it. Elections never do, because a
   * candidate that has crashed would be listed as the leader.
   */
  #usesGrants({ permits, isRemote }: LockRequest): boolean {
    return this.#namespace === '+lock' && permits === 1 && !isRemote && this.#handovers.isSupported
  }

  /**
   * Cleans up after a write whose outcome is unknown. It fences the session, so that the write can no longer commit,
   * and then deletes the rows. It retries until that succeeds or the session ends.
   */
  #fenceAndDelete(keys: readonly Uint8Array[], session: Session): void {
    const { lease } = session
    const rows = keys.map((key) => ({ key, version: absent }))
    this.#session.fence(session).then(
      () => void this.release({ rows, lease }),
      (error: unknown) => {
        this.#releases.failed(error)
        this.#context.runtime.timer(RETRY_DELAY_MS, () => this.#fenceAndDelete(keys, session))
      },
    )
  }

  /**
   * Performs one round of waiting: joins the queue if necessary, then acquires the lock or waits for a change. Returns
   * undefined if the caller must call it again.
   */
  async #advance(
    name: string,
    key: Uint8Array,
    request: LockRequest,
    progress: WaitState,
  ): Promise<Held | undefined> {
    const session = await this.#session.open()
    const { lease } = session
    request.signal?.throwIfAborted()
    let cursor: Cursor | undefined
    if (progress.session === undefined) {
      const watch = this.#usesGrants(request) ? this.#grants.find(key) : undefined
      const waiterAhead = request.isNested ? undefined : watch?.takeWaiterAhead()
      const version = await this.#join(key, request, progress, session, waiterAhead)
      if (version === undefined && waiterAhead !== undefined) {
        progress.session = undefined
        return undefined
      }
      if (watch !== undefined && version !== undefined && waiterAhead !== undefined) {
        // The join commit confirmed that another waiter is still ahead, so wait for a handover without reading the
        // queue.
        markBlocked(request, progress)
        const held = await expectGrant(watch, version, request, progress, lease)
        if (held !== undefined) return held
      }
      cursor = watch?.cursor
    }
    if (progress.hasPredecessorLeft) {
      progress.hasPredecessorLeft = false
      const held = await this.#acquireIfFirst(name, key, request, lease)
      if (held !== undefined) return held
    }
    cursor ??= await this.#store.cursor(CALL)
    const queue = inQueueOrder(await this.#read(queueRange(this.#namespace, name)))
    const position = queue.findIndex((waiter) => equalBytes(waiter.key, key))
    const waiter = queue[position]
    if (waiter === undefined) {
      // This waiter's row is not in the queue: it expired with its session, or was never written. The waiter rejoins at
      // the end.
      if (progress.session !== session) progress.session = undefined
      else await this.#session.fence(session)
      return undefined
    }
    const task = request.task ?? this.#waits
    task.succeeded()
    checkPermits(queue.slice(0, position), waiter)
    // Mark the lock as contended if the queue has any other entry, even if this call did not have to wait. The release
    // then hands the lock directly to the next waiter, which may be relying on that.
    if (queue.length > 1) progress.isContended = true
    const granted = asGrant(waiter, request, lease)
    if (granted !== undefined) return granted
    // Stop before writing if the wait was aborted, because another wait may already be reusing this row key.
    request.signal?.throwIfAborted()
    if (position < request.permits) return this.#promote(waiter, request, lease)
    markBlocked(request, progress)
    const ahead = queue.slice(0, position)
    const outer = ahead.find(({ owner, permits }) => isWithin(request.owner, owner) && permits === 1)
    if (outer !== undefined) throw selfDeadlockError(name)
    const watch = waiter.lease === undefined ? undefined : this.#grants.open(key, cursor)
    // Expect a direct handover only if the predecessor in the queue is itself still waiting. A predecessor that already
    // holds the lock may have acquired it without contention, and would then release it without a handover.
    const willBeGranted = position > 1 && ahead.at(-1)!.lease !== undefined && !request.isNested
    if (watch?.expectsGrant && willBeGranted && !progress.hasExpectedGrant) {
      const held = await expectGrant(watch, waiter.version, request, progress, lease)
      if (held !== undefined) return held
    }
    // With one permit, watch only the entry directly ahead, which must leave first. With several, watch the whole
    // queue, because any deletion may free a permit.
    const watched =
      request.permits === 1 ? singleKeyRange(ahead.at(-1)!.key) : queueRange(this.#namespace, name)
    const deletion = await untilDeletion(this.#context, watched, {
      cursor,
      signals: [request.signal, lease.signal],
      timeoutMs: request.isNested ? DEADLOCK_CHECK_MS : undefined,
      onGrant: (listener) => watch?.onRowAfter(waiter.version, listener),
    })
    const grant = receivedGrant(watch, waiter.version, request, lease)
    if (grant !== undefined) return grant
    if (request.permits === 1 && deletion !== undefined && hasHolderLeft(ahead.at(-1)!, deletion)) {
      // The lock's only holder was directly ahead and has left, so this waiter is first and can take the lock without
      // reading the queue.
      request.signal?.throwIfAborted()
      return (
        (await this.#promote(waiter, request, lease)) ?? receivedGrant(watch, waiter.version, request, lease)
      )
    }
    progress.hasPredecessorLeft = deletion !== undefined
    if (request.isNested) await this.#checkDeadlock(waiter, progress)
    return undefined
  }

  /**
   * Joins the queue by writing the waiter's row, and returns the row's version. If `waiterAhead` is given, it joins
   * only if that other waiter's row is unchanged.
   */
  async #join(
    key: Uint8Array,
    request: LockRequest,
    progress: WaitState,
    session: Session,
    waiterAhead: Comparison | undefined,
  ): Promise<Version | undefined> {
    const { lease, fencingRow } = session
    progress.session = session
    progress.isOutcomeKnown = false
    const record = this.#record('waits', request)
    const value = encodeWaiter(this.#usesGrants(request) ? { ...record, lease: lease.id } : record)
    const operations = [{ kind: 'put', key, value, lease }] as const
    const comparisons = waiterAhead === undefined ? [fencingRow] : [fencingRow, waiterAhead]
    const result = await this.#store.commit({ comparisons, operations }, CALL).catch((error: unknown) => {
      // After `forbidden` no row was written. Clearing `session` skips the clean-up, whose delete would be forbidden
      // too.
      if (hasCode(error, 'forbidden') && !hasUnknownOutcome(error)) progress.session = undefined
      throw error
    })
    progress.isOutcomeKnown = true
    if (result.committed) return result.version
    await this.#session.recoverFromMismatch(session, result.found[0])
    return undefined
  }

  /**
   * Called after an entry has left the queue. Acquires the lock if this waiter is now at the front. An eventually
   * consistent read is enough, because a waiter is never overtaken, and the commit verifies that its row still exists.
   */
  async #acquireIfFirst(
    name: string,
    key: Uint8Array,
    request: LockRequest,
    lease: Lease,
  ): Promise<Held | undefined> {
    const options = { ...CALL, consistency: 'eventual' } as const
    const queue = inQueueOrder(await this.#read(queueRange(this.#namespace, name), options))
    const position = queue.findIndex((waiter) => equalBytes(waiter.key, key))
    request.signal?.throwIfAborted()
    if (position === -1 || position >= request.permits) return undefined
    // A row with `successors` means that the lock was already handed to this waiter. Do not rewrite the row: if that
    // write committed late, it would change the row's version and invalidate the lock while it is in use.
    if (queue[position]!.successors !== undefined) return undefined
    return this.#promote(queue[position]!, request, lease)
  }

  /** Turns a waiter into a holder. The commit compares its row, so it fails if the waiter's lease has expired. */
  async #promote(waiter: Waiter, request: LockRequest, lease: Lease): Promise<Held | undefined> {
    const { key, version } = waiter
    const value = encodeWaiter(this.#record('holds', request))
    const operations = [{ kind: 'put', key, value, lease }] as const
    const result = await this.#store.commit({ comparisons: [{ key, version }], operations }, CALL)
    return result.committed ? { rows: [{ key, version: result.version }], lease } : undefined
  }

  /**
   * Throws `deadlock` if this waiter is the newest member of a wait-for cycle. Two consecutive checks must find the
   * same cycle, to rule out a transient one.
   */
  async #checkDeadlock(waiter: Waiter, progress: WaitState): Promise<void> {
    const nowMs = this.#context.runtime.clock.monotonicMs()
    // A departure usually means progress, but a stream of waiters that give up must not hide a deadlock.
    if (progress.hasPredecessorLeft && nowMs - progress.checkedMs < 2 * DEADLOCK_CHECK_MS) return
    progress.checkedMs = nowMs
    const cycle = findCycle(await this.#read(namespaceRange(this.#namespace)), waiter)
    if (cycle === undefined || cycleId(cycle) !== progress.cycle?.id) {
      progress.cycle = cycle && { id: cycleId(cycle), sinceMs: nowMs }
      return
    }
    const hasSemaphore = cycle.some(({ waiting }) => waiting.permits > 1)
    if (!hasSemaphore || nowMs - progress.cycle.sinceMs >= SEMAPHORE_CYCLE_MS) throw deadlockError(cycle)
  }

  /**
   * Returns the range comparisons with which one commit can acquire all named locks immediately, or undefined if one
   * has both a free permit and waiters.
   */
  async #freeRanges(
    names: readonly string[],
    request: LockRequest,
    options: CallOptions,
  ): Promise<readonly RangeComparison[] | 'taken' | undefined> {
    const ranges: RangeComparison[] = []
    for (const name of names) {
      const range = queueRange(this.#namespace, name)
      const waiters = request.permits === 1 ? [] : await this.#read(range, options)
      if (waiters.length >= request.permits) return 'taken'
      if (waiters.some(({ state }) => state === 'waits')) return undefined
      for (const waiter of waiters) checkPermits([waiter], request)
      ranges.push({ ...range, rows: waiters })
    }
    return ranges
  }

  async #read(range: KeyRange, options: ReadOptions = CALL): Promise<Waiter[]> {
    const waiters: Waiter[] = []
    for await (const row of this.#store.range(range, options)) waiters.push(decodeWaiter(row))
    return waiters
  }

  #record(state: WaiterRecord['state'], { permits, owner }: LockRequest): WaiterRecord {
    const { clock, name = 'a process' } = this.#context.runtime
    return { state, permits, owner, by: name, since: clock.wallMs() }
  }
}

function checkPermits(waiters: readonly Waiter[], { permits }: { readonly permits: number }): void {
  const other = waiters.find((waiter) => waiter.permits !== permits)
  if (other === undefined) return
  refuseArgument(
    `"${other.name}" was requested with ${permits} permits, but ${other.by} holds or awaits it with ${other.permits}`,
    'use the same number everywhere',
  )
}

const hasUnknownOutcome = (error: unknown): boolean =>
  !(error instanceof DureError) || error.outcome === 'unknown'
