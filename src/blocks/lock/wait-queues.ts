import { concatBytes, equalBytes } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Cursor } from '../../ports/key-value/cursor.ts'
import type {
  CallOptions,
  Comparison,
  KeyRange,
  KeyValueStore,
  RangeComparison,
  ReadOptions,
  StoredRow,
} from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { absent, isNewer, type Version } from '../../ports/key-value/version.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, unlessAborted } from '../core/block-context.ts'
import type { ClaimSession, Session } from '../core/claim/claim-session.ts'
import { hasCode, isTransient } from '../core/classify-error.ts'
import { retry } from '../core/retry.ts'
import { cycleId, deadlockError, findCycle, isWithin, isYoungest, selfDeadlockError } from './deadlock.ts'
import {
  decodeWaiter,
  encodeWaiter,
  inQueueOrder,
  type Namespace,
  namespaceRange,
  queueRange,
  type Waiter,
  type WaiterRecord,
} from './waiter.ts'
import { WaiterCommits } from './waiter-commits.ts'
import { WaiterKeys } from './waiter-keys.ts'

/** How often a waiter that holds another lock checks for a deadlock. */
const DEADLOCK_CHECK_MS = 500
const RETRY_DELAY_MS = 500
/** The timeout of one store call. It is short because the first waiter blocks all others while it awaits a response. */
export const CALL = { timeoutMs: 1_000 } satisfies CallOptions
/** The timeout for retrying a release. No caller waits for it, and it should succeed even when the store is slow. */
const RELEASE_RETRY_CALL = { timeoutMs: 5_000 } satisfies CallOptions

export interface LockRequest {
  readonly permits: number
  readonly owner: string
  /** Whether the owner holds another lock. Only then can it be part of a deadlock. */
  readonly isNested: boolean
  /** Aborts the wait. */
  readonly signal?: AbortSignal | undefined
  /** Called when the request finds a holder or an earlier waiter ahead of it. */
  readonly onBlocked?: () => void
  /** Called with each transient error that is retried. */
  readonly onRetry?: (error: unknown) => void
  /** Reports transient errors during the wait. The default is a task that all waits share. */
  readonly task?: BackgroundTask
}

/** An acquired lock. Its rows exist, at these versions, for as long as it is held. */
export interface Held {
  readonly rows: readonly Comparison[]
  readonly lease: Lease
}

/**
 * Fair (FIFO) wait queues in the store, one for each name. Each waiter is a row attached to the lease of its process. A
 * waiter acquires the lock by rewriting its row in a commit that compares that row. Therefore a waiter whose lease has
 * expired cannot acquire it, and a later holder always has a larger fencing token.
 */
export class WaitQueues {
  readonly #context: BlockContext
  readonly #store: KeyValueStore
  readonly #namespace: Namespace
  readonly #session: ClaimSession
  readonly #keys: WaiterKeys
  readonly #commits: WaiterCommits
  readonly #waits: BackgroundTask
  readonly #releases: BackgroundTask

  constructor(context: BlockContext, namespace: Namespace, session: ClaimSession) {
    this.#context = context
    this.#store = context.store
    this.#namespace = namespace
    this.#session = session
    this.#keys = new WaiterKeys(namespace, () => context.runtime.random.id().toString(36))
    this.#commits = new WaiterCommits(context)
    const where = namespace === '+lock' ? 'locks' : 'elections'
    this.#waits = new BackgroundTask(context, { where, action: 'wait for a turn' })
    this.#releases = new BackgroundTask(context, { where, action: 'release' })
  }

  /** Acquires all names in one commit if they are free and have no waiters. Otherwise returns undefined. */
  async tryAcquire(
    names: readonly string[],
    request: LockRequest,
    timeoutMs?: number,
  ): Promise<Held | undefined> {
    const options = { signal: request.signal, ...(timeoutMs !== undefined && { timeoutMs }) }
    const session = await unlessAborted(this.#session.open(), request.signal)
    const { lease, fencingRow } = session
    const value = encodeWaiter(this.#record('holds', request))
    const ranges = await this.#freeRanges(names, request, options)
    if (ranges === undefined) return undefined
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
      return undefined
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
      hasPredecessorLeft: false,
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
      // There is no backoff, because the first waiter blocks all others.
      return RETRY_DELAY_MS
    }
    try {
      for (;;) {
        const held = await retry(this.#context.runtime, attempt, { signal, onFailure })
        if (held !== undefined) return held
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

  async #release({ rows, lease }: Held, isFirst: boolean): Promise<boolean> {
    if (lease.signal.aborted) return false
    try {
      const wereHeld = await this.#commits.remove(rows, isFirst ? CALL : RELEASE_RETRY_CALL)
      // After a retry the keys cannot be reused: the earlier delete may still arrive, and would remove the new row.
      if (wereHeld && isFirst) for (const { key } of rows) this.#keys.recycle(key)
      this.#releases.succeeded()
      return wereHeld
    } catch (error) {
      this.#releases.failed(error)
      this.#context.runtime.timer(RETRY_DELAY_MS, () => void this.#release({ rows, lease }, false))
      return true
    }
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

  /** Joins the queue if necessary, and acquires the lock or waits for a change. Undefined means: call it again. */
  async #advance(
    name: string,
    key: Uint8Array,
    request: LockRequest,
    progress: WaitState,
  ): Promise<Held | undefined> {
    const session = await this.#session.open()
    const { lease, fencingRow } = session
    request.signal?.throwIfAborted()
    if (progress.session === undefined) {
      progress.session = session
      progress.isOutcomeKnown = false
      const value = encodeWaiter(this.#record('waits', request))
      const operations = [{ kind: 'put', key, value, lease }] as const
      const result = await this.#store
        .commit({ comparisons: [fencingRow], operations }, CALL)
        .catch((error: unknown) => {
          // No row was written, and deleting it would be forbidden too.
          if (hasCode(error, 'forbidden') && !hasUnknownOutcome(error)) progress.session = undefined
          throw error
        })
      progress.isOutcomeKnown = true
      if (!result.committed) await this.#session.recoverFromMismatch(session, result.found[0])
    }
    if (progress.hasPredecessorLeft) {
      progress.hasPredecessorLeft = false
      const held = await this.#acquireIfFirst(name, key, request, lease)
      if (held !== undefined) return held
    }
    const cursor = await this.#store.cursor(CALL)
    const queue = inQueueOrder(await this.#read(queueRange(this.#namespace, name)))
    const position = queue.findIndex((waiter) => equalBytes(waiter.key, key))
    const waiter = queue[position]
    if (waiter === undefined) {
      // The row expired with its session, or was never written. The waiter rejoins at the end of the queue.
      if (progress.session !== session) progress.session = undefined
      else await this.#session.fence(session)
      return undefined
    }
    const task = request.task ?? this.#waits
    task.succeeded()
    checkPermits(queue, waiter)
    // After an abort, another wait may be reusing the key.
    request.signal?.throwIfAborted()
    if (position < request.permits) return this.#promote(waiter, request, lease)
    request.onBlocked?.()
    const ahead = queue.slice(0, position)
    const outer = ahead.find(({ owner, permits }) => isWithin(request.owner, owner) && permits === 1)
    if (outer !== undefined) throw selfDeadlockError(name)
    // With one permit, the direct predecessor must leave first. With several, any deletion may free a permit.
    const watched =
      request.permits === 1 ? singleKeyRange(ahead.at(-1)!.key) : queueRange(this.#namespace, name)
    const deletion = await this.#untilDeletion(watched, cursor, request, lease)
    if (request.permits === 1 && deletion !== undefined && hasHolderLeft(ahead.at(-1)!, deletion)) {
      // The only holder was first in the queue, so its successor is first now.
      request.signal?.throwIfAborted()
      return this.#promote(waiter, request, lease)
    }
    progress.hasPredecessorLeft = deletion !== undefined
    if (request.isNested && !progress.hasPredecessorLeft) await this.#checkDeadlock(waiter, progress)
    return undefined
  }

  /**
   * After a waiter or one of several holders has left, this waiter may be first. An eventual read is enough: a waiter
   * that is first stays first, and the commit verifies that its row still exists.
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
    return position === -1 || position >= request.permits
      ? undefined
      : this.#promote(queue[position]!, request, lease)
  }

  /** Turns a waiter into a holder. The commit compares its row, so it fails if the waiter's lease has expired. */
  async #promote(waiter: Waiter, request: LockRequest, lease: Lease): Promise<Held | undefined> {
    const { key, version } = waiter
    const value = encodeWaiter(this.#record('holds', request))
    const operations = [{ kind: 'put', key, value, lease }] as const
    const result = await this.#store.commit({ comparisons: [{ key, version }], operations }, CALL)
    return result.committed ? { rows: [{ key, version: result.version }], lease } : undefined
  }

  /** Returns the first deletion in the range, or undefined on abort, lease expiry or when a deadlock check is due. */
  async #untilDeletion(
    range: KeyRange,
    cursor: Cursor,
    request: LockRequest,
    lease: Lease,
  ): Promise<Deletion | undefined> {
    const ended = new AbortController()
    const end = (): void => ended.abort()
    const timer = request.isNested ? this.#context.runtime.timer(DEADLOCK_CHECK_MS, end) : undefined
    const signals = [request.signal, lease.signal]
    for (const signal of signals) {
      signal?.addEventListener('abort', end, { once: true })
      if (signal?.aborted) end()
    }
    let lastPut: StoredRow | undefined
    try {
      for await (const change of this.#store.watch(range, { from: cursor, signal: ended.signal })) {
        if (change.kind === 'delete') return { version: change.version, lastPut }
        lastPut = change
      }
    } catch (error) {
      if (!ended.signal.aborted) throw error
    } finally {
      timer?.cancel()
      for (const signal of signals) signal?.removeEventListener('abort', end)
    }
    return undefined
  }

  /** A cycle that is identical in two consecutive checks is a real deadlock. */
  async #checkDeadlock(waiter: Waiter, progress: WaitState): Promise<void> {
    const cycle = findCycle(await this.#read(namespaceRange(this.#namespace)), waiter)
    const id = cycle && cycleId(cycle)
    if (cycle !== undefined && id === progress.cycle && isYoungest(cycle, waiter)) throw deadlockError(cycle)
    progress.cycle = id
  }

  /**
   * Returns the range comparisons for acquiring all names immediately, or undefined if one is known to be unavailable.
   */
  async #freeRanges(
    names: readonly string[],
    request: LockRequest,
    options: CallOptions,
  ): Promise<readonly RangeComparison[] | undefined> {
    const ranges: RangeComparison[] = []
    for (const name of names) {
      const range = queueRange(this.#namespace, name)
      const waiters = request.permits === 1 ? [] : await this.#read(range, options)
      const isFree = waiters.length < request.permits && waiters.every(({ state }) => state === 'holds')
      if (!isFree) return undefined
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

interface WaitState {
  /** The session in which the waiter last tried to join the queue. */
  session: Session | undefined
  /** Whether the outcome of that commit is known. */
  isOutcomeKnown: boolean
  /** The id of the cycle that the previous deadlock check found. */
  cycle: string | undefined
  /** Whether a predecessor has just left the queue. */
  hasPredecessorLeft: boolean
}

interface Deletion {
  readonly version: Version
  /** The put that the watch delivered before the deletion, if any. */
  readonly lastPut: StoredRow | undefined
}

/**
 * Whether the predecessor held the lock when its row was deleted. The watch starts before the queue was read and keys
 * are reused, so an older deletion is that of an earlier row.
 */
const hasHolderLeft = (predecessor: Waiter, { version, lastPut }: Deletion): boolean =>
  isNewer(version, predecessor.version) && (lastPut ? decodeWaiter(lastPut) : predecessor).state === 'holds'

const singleKeyRange = (key: Uint8Array): KeyRange => ({
  from: key,
  to: concatBytes([key, Uint8Array.of(0)]),
})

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
