import { AsyncLocalStorage } from 'node:async_hooks'
import { checkOptions, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { recordedForCaller, withoutRecording } from '../../ports/key-value/handler-writes.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { checkTtl, limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { writeObstacleOf } from '../../ports/key-value/sql-transaction.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import { inSpan } from '../../tracing/in-span.ts'
import { aborted, type BlockContext } from '../core/block-context.ts'
import { type Claim, claimOf } from '../core/claim/claim.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { isTransient } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { handlerLocks } from '../core/handler-locks.ts'
import { monitorOf } from '../core/monitor.ts'
import { type Admission, LocalWaitQueues } from './local-wait-queues.ts'
import { checkLockName } from './lock-name.ts'
import type { Held, LockRequest } from './lock-request.ts'
import { LossSignal } from './loss-signal.ts'
import { RemoteHolders } from './remote-holders.ts'
import { CALL, WaitQueues } from './wait-queues.ts'

export interface LockOptions {
  /**
   * How long to wait for other callers to release the lock. By default there is no limit. With 0, there is one attempt
   * and no waiting. A short wait still acquires a free lock, because the store always has at least 2 seconds to
   * respond. Use `signal` for a strict deadline.
   */
  readonly waitMs?: number | undefined
  /**
   * The maximum number of concurrent holders (default 1). More than one makes the lock a semaphore. All callers of the
   * same lock must pass the same number.
   */
  readonly permits?: number | undefined
  /**
   * Aborts the wait for the lock. It does not abort the function that runs under the lock, which receives its own
   * `lock.signal`.
   */
  readonly signal?: AbortSignal | undefined
}

export interface RemoteLockOptions extends LockOptions {
  /** The lock is released if its holder sends no heartbeat for this long. */
  readonly leaseMs: number
  /** The name of the holder, shown to operators. */
  readonly by: string
  /** The timeout of the commit that transfers the acquired lock from this process to the remote holder. */
  readonly timeoutMs?: number | undefined
}

const optionNames: Names<LockOptions> = { waitMs: true, permits: true, signal: true }
const notInLocks = {
  timeoutMs: { meant: 'waitMs' },
  ttlMs: 'a lock is renewed for as long as its function runs',
}

/**
 * How long to skip the fast path, which acquires a free lock in one commit, after the store has failed or rejected that
 * commit.
 */
const SKIP_FAST_PATH_MS = 10_000
/**
 * How long a lock is assumed to still be held after another call of this process saw it held. This matters when a call
 * uses up `waitMs` in the in-memory queue and has no time left to ask the store. If the lock was seen held this
 * recently, the call fails with `not-acquired` instead of `timeout`.
 */
const BUSY_EVIDENCE_MS = 1_000
/**
 * The minimum time that the store has to grant a lock or report it as taken, however short `waitMs` is. It allows for
 * one store call that times out, and its retry.
 */
const RESPONSE_MS_MIN = 2_000
const CONTENDED_MAX = 1_000

/**
 * The `dure.lock` call inside which the current code runs. A nested call uses this call's `owner` as the prefix of its
 * own id, which shows deadlock detection which locks the caller already holds.
 */
interface Outer {
  readonly store: KeyValueStore
  readonly owner: string
  hasEnded: boolean
}
const outer = new AsyncLocalStorage<Outer>()

type LockBody<Result> = (lock: Claim) => Result | Promise<Result>

/** Wraps a call of `dure.lock`. `withLock` acquires the lock, runs a function, and releases it. */
export type LockInterceptor = <Result>(
  withLock: (body: LockBody<Result>) => Promise<Result>,
  body: LockBody<Result>,
  names: readonly string[],
) => Promise<Result>
const interceptors = new AsyncLocalStorage<LockInterceptor>()

/**
 * Calls `run`, and routes every `dure.lock` call inside it through the interceptor. Sagas use this to release a lock
 * even if the function that runs under it never returns.
 */
export const interceptLocks = <Result>(interceptor: LockInterceptor, run: () => Result): Result =>
  interceptors.run(interceptor, run)

interface Acquired {
  readonly held: readonly Held[]
  /** This call's turn in the in-memory queue of each lock. Calling `leave` lets the next local waiter proceed. */
  readonly admissions: readonly Admission[]
}

/** Runs functions while locks are held; see `Dure.lock`. */
export class Locks {
  readonly #context: BlockContext
  readonly #session: ClaimSession
  readonly #currentCall: () => object | undefined
  readonly #queues: WaitQueues
  readonly #localQueues = new LocalWaitQueues()
  /** Until this time the one-commit fast path is skipped, so even a free lock is acquired through its wait queue. */
  #queueUntilMs = 0
  /**
   * Names of the locks that were contended last time, oldest first. They skip the fast path for free locks, which would
   * probably waste a commit.
   */
  readonly #contended = new Set<string>()
  /** The number of calls with `waitMs: 0` that have joined the wait queue, by their lock names. */
  readonly #queuedAttempts = new Map<string, number>()
  /** The number of locks acquired and the total time spent waiting for them, for `dure.counts()`. */
  readonly counts = { locks: 0, lockWaitMs: 0 }
  readonly remote: RemoteHolders

  /** `currentCall` returns an object that identifies the request that is being handled. */
  constructor(
    context: BlockContext,
    session: ClaimSession,
    currentCall: () => object | undefined = () => undefined,
  ) {
    this.#currentCall = currentCall
    this.#context = context
    this.#queues = new WaitQueues(context, '+lock', session.borrowed)
    this.#session = session
    this.remote = new RemoteHolders(context)
  }

  /** Whether the caller is a function that runs under a lock of this client. */
  get isHeldByCaller(): boolean {
    const enclosing = outer.getStore()
    return enclosing?.store === this.#context.store && !enclosing.hasEnded
  }

  async run<Result>(
    nameOrNames: string | readonly string[],
    body: (lock: Claim) => Result | Promise<Result>,
    options: LockOptions = {},
  ): Promise<Result> {
    checkOptions('dure.lock', options, optionNames, notInLocks)
    const names = checkArguments(nameOrNames, body, options)
    options = { ...options }
    const descriptor = { name: 'lock', attributes: { 'dure.lock.names': [...names] } }
    const withLock = (run: LockBody<Result>): Promise<Result> => {
      const recorded = recordedForCaller(run)
      return withoutRecording(() =>
        inSpan(this.#context, descriptor, (span) =>
          this.#withSession(() => this.#run(names, recorded, options, () => span?.addEvent('acquired'))),
        ),
      )
    }
    return interceptors.getStore()?.(withLock, body, names) ?? withLock(body)
  }

  /**
   * Acquires a lock on behalf of a remote holder, such as an HTTP client, and returns its fencing token. The lock then
   * no longer depends on this process: it is renewed and released through `remote`. If this call rejects, the lock is
   * released.
   */
  acquireRemote(name: string, options: RemoteLockOptions): Promise<number> {
    return this.#withSession(() => this.#acquireRemote(name, options))
  }

  async #withSession<Result>(run: () => Promise<Result>): Promise<Result> {
    this.#session.borrow()
    try {
      return await run()
    } finally {
      this.#session.giveBack()
    }
  }

  async #acquireRemote(name: string, options: RemoteLockOptions): Promise<number> {
    const { leaseMs, by, permits = 1, signal, timeoutMs } = options
    checkArguments(name, () => {}, options)
    checkTtl(leaseMs)
    const { clock, random } = this.#context.runtime
    const owner = random.id().toString(36)
    const requestedMs = clock.monotonicMs()
    const acquired = await this.#acquire([name], { permits, owner, isNested: false, isRemote: true }, options)
    const row = acquired.held[0]!.rows[0]!
    try {
      if (!(await this.remote.detach(row, { permits, owner, by, leaseMs }, { timeoutMs }))) {
        const message = `did not get the lock "${name}": the lease of the server expired while it acquired the lock. Retry`
        throw new DureError('unavailable', message, { retryable: true })
      }
      if (signal?.aborted) throw aborted(signal)
    } catch (error) {
      // Release the lock, whether or not `detach` has already transferred it to the remote holder. If the commit of
      // `detach` is still in flight, it will then fail its version check.
      await this.#release(acquired)
      throw asDefiniteFailure([name], error)
    }
    for (const admission of acquired.admissions) admission.leave(true)
    this.counts.locks++
    this.counts.lockWaitMs += clock.monotonicMs() - requestedMs
    return row.version
  }

  async #run<Result>(
    names: readonly string[],
    body: (lock: Claim) => Result | Promise<Result>,
    options: LockOptions,
    onAcquired: () => void,
  ): Promise<Result> {
    const enclosing = outer.getStore()
    const isNested = this.isHeldByCaller
    const id = this.#context.runtime.random.id().toString(36)
    const owner = isNested ? `${enclosing!.owner}/${id}` : id
    const { clock } = this.#context.runtime
    const requestedMs = clock.monotonicMs()
    const acquired = await this.#acquire(names, { permits: options.permits ?? 1, owner, isNested }, options)
    onAcquired()
    this.counts.locks++
    this.counts.lockWaitMs += clock.monotonicMs() - requestedMs
    const { held } = acquired
    const state: Outer = { store: this.#context.store, owner, hasEnded: false }
    const loss = new LossSignal(
      held.map(({ lease }) => lease),
      () => lockLostError(names, held),
      handlerLocks.getStore(),
    )
    const rows = held.length === 1 ? held[0]!.rows : held.flatMap((each) => each.rows)
    const claim = claimOf(this.#context.store, rows, () => loss.signal)
    let wasHeld: boolean | undefined
    const { calls } = monitorOf(this.#context)
    const endCall = calls.begin('lock')
    try {
      // A function that starts now may lose its lock at any moment, so only a request that `close` waits for may start one.
      const isAwaited = isNested || this.#currentCall() !== undefined
      if (calls.state === 'closed' || (calls.state === 'draining' && !isAwaited))
        throw new DureError('closed', `did not get the lock ${quoted(names)}: the client was closed`)
      const result = await outer.run(state, async () => body(claim))
      wasHeld = await this.#release(acquired)
      if (wasHeld) return result
    } finally {
      state.hasEnded = true
      if (wasHeld === undefined) await this.#release(acquired)
      loss.end()
      endCall()
    }
    throw lockLostError(names, held)
  }

  /**
   * The fast path: acquires free locks in one commit. If it does not, the caller must wait in the queue. It
   * needs a range comparison, which a cluster rejects until all its members have joined and been upgraded. The queue
   * works without one, at the cost of more writes.
   */
  async #acquireIfFree(names: readonly string[], request: LockRequest): Promise<Held | 'taken' | undefined> {
    const { clock } = this.#context.runtime
    if (clock.monotonicMs() < this.#queueUntilMs) return undefined
    try {
      return await this.#queues.tryAcquire(names, request, CALL.timeoutMs)
    } catch (error) {
      const isUnsupported = error instanceof DureError && error.code === 'unsupported'
      if (request.signal?.aborted || !(isUnsupported || isTransient(error))) throw error
      if (!isUnsupported) request.onRetry?.(error)
      this.#queueUntilMs = clock.monotonicMs() + SKIP_FAST_PATH_MS
      return undefined
    }
  }

  /** Releases the locks, and returns whether all of them were still held. */
  async #release({ held, admissions }: Acquired, wasBusy = true): Promise<boolean> {
    const releases = held.map((each) => this.#queues.release(each))
    const released = releases.length === 1 ? [await releases[0]] : await Promise.all(releases)
    for (const admission of admissions) admission.leave(wasBusy)
    return released.every((wasHeld) => wasHeld)
  }

  #recordContention(name: string, wasContended: boolean): void {
    this.#contended.delete(name)
    if (wasContended) this.#contended.add(name)
    const [oldest] = this.#contended
    if (this.#contended.size > CONTENDED_MAX && oldest !== undefined) this.#contended.delete(oldest)
  }

  /**
   * Counts a call with `waitMs: 0` until the returned function is called. Refuses it if enough calls of this process are
   * ahead to take every permit, because a burst would flood the wait queue.
   */
  #queueAttempt(names: readonly string[], permits: number): () => void {
    const attempts = this.#queuedAttempts
    const id = JSON.stringify(names)
    const ahead = attempts.get(id) ?? 0
    if (ahead >= permits) throw notAcquiredError(names, 0)
    attempts.set(id, ahead + 1)
    return () => {
      attempts.set(id, attempts.get(id)! - 1)
      if (attempts.get(id) === 0) attempts.delete(id)
    }
  }

  async #acquire(
    names: readonly string[],
    base: Omit<LockRequest, 'signal'>,
    { waitMs, signal }: LockOptions,
  ): Promise<Acquired> {
    // Most calls have neither a time limit nor a signal, and need no controller.
    const ended = waitMs !== undefined || signal ? new AbortController() : undefined
    const onAbort = (): void => ended?.abort(aborted(signal))
    if (signal?.aborted) throw aborted(signal)
    signal?.addEventListener('abort', onAbort, { once: true })
    /**
     * Whether another call is known to be ahead of this one for the lock. It decides whether a timeout is reported as
     * `not-acquired` or as an unresponsive store.
     */
    let isBlocked = true
    /** Until this time the lock is assumed to be held, because the previous call of this process saw it held. */
    let busyUntilMs = Number.NEGATIVE_INFINITY
    let lastError: unknown
    const { clock } = this.#context.runtime
    const isBusy = (): boolean => isBlocked || (lastError === undefined && clock.monotonicMs() < busyUntilMs)
    const onRetry = (error: unknown): void => void (lastError = error)
    const held: Held[] = []
    const admissions: Admission[] = []
    let admittedMs = 0
    let endAttempt: (() => void) | undefined
    /** Set once `waitMs` has passed. The call then ends with this error as soon as it finds the lock taken. */
    let overdueError: DureError | undefined
    const onDeadline = (waitedMs: number): void => {
      overdueError = notAcquiredError(names, waitedMs)
      if (isBusy()) return ended?.abort(overdueError)
      const timeOut = (): void => {
        const obstacle = writeObstacleOf(this.#context.store)
        ended?.abort(noResponseError(names, waitedMs, { obstacle, cause: lastError }))
      }
      const leftMs = admittedMs + RESPONSE_MS_MIN - clock.monotonicMs()
      if (leftMs <= 0) return timeOut()
      timer = this.#context.runtime.timer(leftMs, timeOut)
      // Let the next local waiters go on to the store. Behind this call, they would report an outage as contention.
      for (const admission of admissions.splice(0)) admission.leave(false)
    }
    let timer = waitMs ? this.#context.runtime.timer(waitMs, () => onDeadline(waitMs)) : undefined
    const request = ended === undefined ? base : { ...base, signal: ended.signal, onRetry }
    try {
      // First wait in this process's in-memory queue for each lock. Two kinds of call skip it: a call with `waitMs: 0`,
      // which never waits, and a nested call, which must wait in the store where deadlock detection can see it.
      for (const name of base.isNested || waitMs === 0 ? [] : names) {
        admissions.push(await this.#localQueues.enter(name, base.permits, ended?.signal))
      }
      isBlocked = false
      admittedMs = clock.monotonicMs()
      if (admissions.some(({ wasBusy }) => wasBusy)) busyUntilMs = admittedMs + BUSY_EVIDENCE_MS
      const isContended = waitMs !== 0 && names.some((name) => this.#contended.has(name))
      const immediate = isContended
        ? undefined
        : await (waitMs === 0
            ? this.#queues.tryAcquire(names, { ...base, signal })
            : this.#acquireIfFree(names, request))
      if (typeof immediate === 'object') return { held: [immediate], admissions }
      if (waitMs === 0) {
        if (immediate === 'taken') throw notAcquiredError(names, waitMs)
        // A conflict does not prove that the lock is taken. Join the queue, and leave it if others are ahead.
        endAttempt = this.#queueAttempt(names, base.permits)
        admittedMs = clock.monotonicMs()
        onDeadline(0)
      }
      // Acquire the locks one at a time, sorted by name. All callers use this order, so they cannot deadlock.
      for (const [index, name] of names.entries()) {
        let wasBlocked = false
        const onBlocked = (): void => {
          wasBlocked = isBlocked = true
          if (overdueError !== undefined) ended?.abort(overdueError)
        }
        const isNested = base.isNested || index > 0
        held.push(await this.#queues.wait(name, { ...request, isNested, onBlocked }))
        this.#recordContention(name, wasBlocked)
      }
      return { held, admissions }
    } catch (error) {
      void this.#release({ held, admissions }, isBusy())
      throw ended?.signal.aborted ? ended.signal.reason : asDefiniteFailure(names, error)
    } finally {
      timer?.cancel()
      endAttempt?.()
      signal?.removeEventListener('abort', onAbort)
    }
  }
}

const quoted = (names: readonly string[]): string => names.map((name) => `"${name}"`).join(', ')

const notAcquiredError = (names: readonly string[], waitMs: number): DureError =>
  new DureError(
    'not-acquired',
    `did not get the lock ${quoted(names)} ${waitMs === 0 ? 'at once' : `within ${waitMs} ms`}: it is held, or other callers are ahead in the queue`,
    { retryable: true },
  )

function noResponseError(
  names: readonly string[],
  waitMs: number,
  { obstacle, cause }: { readonly obstacle: string | undefined; readonly cause: unknown },
): DureError {
  const reason = obstacle ?? (cause === undefined ? 'the store did not respond' : errorText(cause))
  const message = `did not get the lock ${quoted(names)} within ${waitMs} ms: ${reason}`
  return new DureError('timeout', message, { retryable: true, cause })
}

/**
 * Converts an error with an unknown outcome into a definite failure to acquire the lock. That is safe because the
 * caller's function did not run, and any lock row that was written is removed.
 */
function asDefiniteFailure(names: readonly string[], error: unknown): unknown {
  if (!(error instanceof DureError) || error.outcome === 'failed') return error
  const { code, message, retryable } = error
  return new DureError(code, `did not get the lock ${quoted(names)}: ${message}`, { retryable, cause: error })
}

const lockLostError = (names: readonly string[], held: readonly Held[]): DureError =>
  new DureError(
    'lease-lost',
    `the lock ${quoted(names)} was lost while its function ran: the store was unreachable, this process was paused, or the client was closed. Another process may hold it now`,
    { cause: held.find(({ lease }) => lease.signal.aborted)?.lease.signal.reason },
  )

/** Validates the arguments, and returns the distinct names in sorted order. */
function checkArguments(
  nameOrNames: string | readonly string[],
  body: unknown,
  options: LockOptions,
): readonly string[] {
  const { waitMs, permits, signal } = options
  const names = typeof nameOrNames === 'string' ? [nameOrNames] : nameOrNames
  if (!Array.isArray(names) || names.length === 0) {
    refuseArgument(
      `the name of the lock is ${described(nameOrNames)}`,
      "pass a name such as 'bill/7', or a non-empty array of names",
    )
  }
  if (names.length > limits.commitOperationsMax) {
    refuseArgument(
      `cannot lock ${names.length} names`,
      `take at most ${limits.commitOperationsMax} at once, or one lock for all of them`,
    )
  }
  for (const name of names) checkLockName('lock', name)
  if (typeof body !== 'function') {
    refuseArgument(
      `the function to run under the lock is ${described(body)}`,
      'pass a function; the lock is held while it runs',
    )
  }
  if (waitMs !== undefined && !(Number.isFinite(waitMs) && waitMs >= 0)) {
    refuseArgument(
      `waitMs is ${described(waitMs)}`,
      'use a number of milliseconds, or 0 for a single attempt',
    )
  }
  if (permits !== undefined && !(Number.isSafeInteger(permits) && permits > 0 && permits <= 1_000)) {
    refuseArgument(`permits is ${described(permits)}`, 'use an integer from 1 to 1000')
  }
  validateCallOptions(signal ? { signal } : {})
  return names.length === 1 ? [names[0]] : [...new Set(names)].sort()
}
