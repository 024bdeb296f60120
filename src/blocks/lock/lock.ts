import { AsyncLocalStorage } from 'node:async_hooks'
import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import { inSpan } from '../../tracing/in-span.ts'
import { aborted, type BlockContext } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { type Claim, claimOf } from '../core/claim/claim.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { isTransient } from '../core/classify-error.ts'
import { Lines } from './local-wait-queues.ts'
import { checkLockName } from './lock-name.ts'
import { LossSignal } from './loss-signal.ts'
import { CALL, type Held, type Request, WaitQueues } from './wait-queues.ts'

export interface LockOptions {
  /** How long to wait for others: as long as it takes unless said, 0 to try once. */
  readonly waitMs?: number | undefined
  /** How many may hold it at a time: 1 unless said. Everybody who wants the same lock says the same. */
  readonly permits?: number | undefined
  /** Ends the wait. It does not end the function: that has a signal of its own. */
  readonly signal?: AbortSignal | undefined
}

const optionNames: Names<LockOptions> = { waitMs: true, permits: true, signal: true }
const notInLocks = {
  timeoutMs: { meant: 'waitMs' },
  ttlMs: 'a lock is renewed for as long as its function runs',
}

/** After a free lock could not be taken at once. */
const ONLY_QUEUE_MS = 10_000
const CONTESTED_MAX = 1_000

/** Of calls inside the function of a lock: their names begin with its own, so that others see for whom it waits. */
interface Outer {
  readonly store: KeyValueStore
  readonly owner: string
  isOver: boolean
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

/** Passes the locks that `run` takes through an interceptor. A saga uses this to release a lock whose function will never return. */
export const interceptLocks = <Result>(interceptor: LockInterceptor, run: () => Result): Result =>
  interceptors.run(interceptor, run)

interface Taken {
  readonly held: readonly Held[]
  /** Let the next ones of this process ask. */
  readonly leave: readonly (() => void)[]
}

/** Runs functions while locks are held; see `Dure.lock`. */
export class Locks {
  readonly #context: BlockContext
  readonly #queues: WaitQueues
  readonly #lines = new Lines()
  /** Until then a free lock is not taken at once. */
  #queueUntilMs = 0
  /** Others were in the way the last time: it is as good as taken, and a try would cost a commit. The oldest first. */
  readonly #contested = new Set<string>()
  /** Only ever grow. */
  readonly counts = { locks: 0, lockWaitMs: 0 }

  constructor(context: BlockContext, session: ClaimSession) {
    this.#context = context
    this.#queues = new WaitQueues(context, '+lock', session)
  }

  async run<Result>(
    wanted: string | readonly string[],
    body: (lock: Claim) => Result | Promise<Result>,
    options: LockOptions = {},
  ): Promise<Result> {
    checkOptionNames(this.#context, options, { call: 'dure.lock', names: optionNames, misplaced: notInLocks })
    const names = checked(wanted, body, options)
    options = { ...options }
    const form = { name: 'lock', attributes: { 'dure.lock.names': [...names] } }
    const withLock = (run: LockBody<Result>): Promise<Result> =>
      inSpan(this.#context, form, (span) => this.#run(names, run, options, () => span?.addEvent('acquired')))
    return interceptors.getStore()?.(withLock, body, names) ?? withLock(body)
  }

  async #run<Result>(
    names: readonly string[],
    body: (lock: Claim) => Result | Promise<Result>,
    options: LockOptions,
    onAcquired: () => void,
  ): Promise<Result> {
    const above = outer.getStore()
    const isNested = above?.store === this.#context.store && !above.isOver
    const id = this.#context.runtime.random.id().toString(36)
    const owner = isNested ? `${above.owner}/${id}` : id
    const { clock } = this.#context.runtime
    const askedMs = clock.monotonicMs()
    const taken = await this.#take(names, { permits: options.permits ?? 1, owner, isNested }, options)
    onAcquired()
    this.counts.locks++
    this.counts.lockWaitMs += clock.monotonicMs() - askedMs
    const { held } = taken
    const state: Outer = { store: this.#context.store, owner, isOver: false }
    const loss = new LossSignal(
      held.map(({ lease }) => lease),
      () => lostLock(names, held),
    )
    const rows = held.length === 1 ? held[0]!.rows : held.flatMap((each) => each.rows)
    const claim = claimOf(this.#context.store, rows, () => loss.signal)
    let wasHeld: boolean | undefined
    try {
      const result = await outer.run(state, async () => body(claim))
      wasHeld = await this.#release(taken)
      if (wasHeld) return result
    } finally {
      state.isOver = true
      if (wasHeld === undefined) await this.#release(taken)
      loss.end()
    }
    throw lostLock(names, held)
  }

  /**
   * Undefined where it has to be waited for. Taking a free lock compares a range, which a cluster does not know while one of its members was
   * not updated, or was never there: who stands in the queue gets it all the same, with some more writes.
   */
  async #takeIfFree(names: readonly string[], request: Request): Promise<Held | undefined> {
    const { clock } = this.#context.runtime
    if (clock.monotonicMs() < this.#queueUntilMs) return undefined
    try {
      return await this.#queues.take(names, request, CALL.timeoutMs)
    } catch (error) {
      const isUnsupported = error instanceof DureError && error.code === 'unsupported'
      if (request.signal?.aborted || !(isUnsupported || isTransient(error))) throw error
      this.#queueUntilMs = clock.monotonicMs() + ONLY_QUEUE_MS
      return undefined
    }
  }

  /** Whether all was held until now. */
  async #release({ held, leave }: Taken): Promise<boolean> {
    const releases = held.map((each) => this.#queues.release(each))
    const released = releases.length === 1 ? [await releases[0]] : await Promise.all(releases)
    for (const each of leave) each()
    return released.every((wasHeld) => wasHeld)
  }

  #noteContest(name: string, wasTaken: boolean): void {
    this.#contested.delete(name)
    if (wasTaken) this.#contested.add(name)
    const [oldest] = this.#contested
    if (this.#contested.size > CONTESTED_MAX && oldest !== undefined) this.#contested.delete(oldest)
  }

  async #take(
    names: readonly string[],
    asked: Omit<Request, 'signal'>,
    { waitMs, signal }: LockOptions,
  ): Promise<Taken> {
    // Most wait as long as it takes: then nothing ends the wait.
    const ended = waitMs || signal ? new AbortController() : undefined
    const onAbort = (): void => ended?.abort(aborted(signal))
    if (signal?.aborted) throw aborted(signal)
    signal?.addEventListener('abort', onAbort, { once: true })
    /** Whether somebody is known to be in the way: in this process, or by what the store said. */
    let isTaken = true
    const timer = waitMs
      ? this.#context.runtime.timer(waitMs, () =>
          ended?.abort(isTaken ? notTaken(names, waitMs) : noAnswer(names, waitMs)),
        )
      : undefined
    const request = ended === undefined ? asked : { ...asked, signal: ended.signal }
    const held: Held[] = []
    const leave: (() => void)[] = []
    try {
      // Who holds a lock already waits where others see it; who tries once does not wait.
      for (const name of asked.isNested || waitMs === 0 ? [] : names) {
        leave.push(await this.#lines.enter(name, asked.permits, ended?.signal))
      }
      isTaken = false
      const isContested = waitMs !== 0 && names.some((name) => this.#contested.has(name))
      const atOnce = isContested
        ? undefined
        : await (waitMs === 0 ? this.#queues.take(names, request) : this.#takeIfFree(names, request))
      if (atOnce !== undefined) return { held: [atOnce], leave }
      if (waitMs === 0) throw notTaken(names, waitMs)
      // One after the other, in one order for all: so nobody waits in a circle.
      for (const [at, name] of names.entries()) {
        let isBehind = false
        const onBehind = (): void => void (isBehind = isTaken = true)
        const isNested = asked.isNested || at > 0
        held.push(await this.#queues.wait(name, { ...request, isNested, onBehind }))
        this.#noteContest(name, isBehind)
      }
      return { held, leave }
    } catch (error) {
      void this.#release({ held, leave })
      throw ended?.signal.aborted ? ended.signal.reason : notHeld(names, error)
    } finally {
      timer?.cancel()
      signal?.removeEventListener('abort', onAbort)
    }
  }
}

const quoted = (names: readonly string[]): string => names.map((name) => `"${name}"`).join(', ')

const notTaken = (names: readonly string[], waitMs: number): DureError =>
  new DureError(
    'not-acquired',
    `did not get the lock ${quoted(names)} ${waitMs === 0 ? 'at once' : `within ${waitMs} ms`}: others hold it, or came before`,
    { retryable: true },
  )

const noAnswer = (names: readonly string[], waitMs: number): DureError =>
  new DureError(
    'timeout',
    `did not get the lock ${quoted(names)} within ${waitMs} ms: the store did not answer`,
    {
      retryable: true,
    },
  )

/** A place that the store may have given is taken back, and the function did not run: that is certain, whatever the store knows. */
function notHeld(names: readonly string[], error: unknown): unknown {
  if (!(error instanceof DureError) || error.outcome === 'failed') return error
  const { code, message, retryable } = error
  return new DureError(code, `did not get the lock ${quoted(names)}: ${message}`, { retryable, cause: error })
}

const lostLock = (names: readonly string[], held: readonly Held[]): DureError =>
  new DureError(
    'lease-lost',
    `the lock ${quoted(names)} was lost while its function ran: nothing got through to the store, this process stood still, or the store was closed here. Others may hold it now`,
    { cause: held.find(({ lease }) => lease.signal.aborted)?.lease.signal.reason },
  )

/** Each name once, in one order for everybody. */
function checked(wanted: string | readonly string[], body: unknown, options: LockOptions): readonly string[] {
  const { waitMs, permits, signal } = options
  const names = typeof wanted === 'string' ? [wanted] : wanted
  if (!Array.isArray(names) || names.length === 0) {
    refuseArgument(`asked to lock ${described(wanted)}`, "give a name, or a list of names: 'bill/7'")
  }
  if (names.length > limits.commitOperationsMax) {
    refuseArgument(
      `asked to lock ${names.length} names`,
      `take at most ${limits.commitOperationsMax} at once, or one lock for all of them`,
    )
  }
  for (const name of names) checkLockName('lock', name)
  if (typeof body !== 'function') {
    refuseArgument(
      `asked to run ${described(body)} under a lock`,
      'give a function; the lock is held while it runs',
    )
  }
  if (waitMs !== undefined && !(Number.isFinite(waitMs) && waitMs >= 0)) {
    refuseArgument(`waitMs is ${described(waitMs)}`, 'use a number of milliseconds, 0 to try once')
  }
  if (permits !== undefined && !(Number.isSafeInteger(permits) && permits > 0 && permits <= 1_000)) {
    refuseArgument(`permits is ${described(permits)}`, 'use a whole number from 1 to 1000')
  }
  validateCallOptions(signal ? { signal } : {})
  return names.length === 1 ? [names[0]] : [...new Set(names)].sort()
}
