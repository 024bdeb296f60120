import { backoffMs, type JitteredBackoff } from '../../../foundation/backoff.ts'
import { DureError } from '../../../foundation/errors.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { KeyRange, RangeOptions, Stored, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { SqlCallOptions } from '../../../ports/key-value/sql-transaction.ts'
import { type BlockContext, backoffTimers, sleep } from '../../core/block-context.ts'

export const TIMEOUT_MS = 5_000
const CONFLICT_BACKOFF: JitteredBackoff = { firstMs: 1, maxMs: 100, jitter: 'full' }

/** A timeout whose message describes the whole call, not one of its store requests. */
class IndexTimeoutError extends DureError {}

/**
 * Sends the store requests for one API call on an indexed keyspace. All requests share that call's deadline, abort
 * signal and SQL transaction.
 */
export class IndexCall {
  readonly #context: BlockContext
  readonly #where: string
  readonly #options: SqlCallOptions
  readonly #timeoutMs: number | undefined
  readonly #deadlineMs: number
  /** The probable cause to name in the error message if the call times out now. */
  obstacle = 'the store was too slow'

  /** Without `timeoutMs` the call has no overall deadline, and each request uses the store's default timeout. */
  constructor(context: BlockContext, where: string, { signal, timeoutMs, tx }: SqlCallOptions) {
    this.#context = context
    this.#where = where
    this.#timeoutMs = timeoutMs
    this.#options = tx === undefined ? { signal } : { signal, tx }
    this.#deadlineMs = context.runtime.clock.monotonicMs() + (timeoutMs ?? Number.POSITIVE_INFINITY)
  }

  get isInSqlTransaction(): boolean {
    return this.#options.tx !== undefined
  }

  get leftMs(): number {
    return this.#deadlineMs - this.#context.runtime.clock.monotonicMs()
  }

  /** The options for the next request. Throws `timeout` after the deadline. */
  options(): SqlCallOptions {
    const timeoutMs = this.leftMs
    if (timeoutMs === Number.POSITIVE_INFINITY) return this.#options
    if (timeoutMs > 0) return { ...this.#options, timeoutMs }
    throw new IndexTimeoutError('timeout', `${this.#where}: the call timed out: ${this.obstacle}`, {
      retryable: true,
    })
  }

  /**
   * Runs `read`. If it times out, the error also states the timeout of the whole call, because the store's own message
   * mentions only the time that was left for the last request.
   */
  async reading<Result>(read: () => Promise<Result>): Promise<Result> {
    try {
      return await read()
    } catch (cause) {
      if (!(cause instanceof DureError) || cause.code !== 'timeout') throw cause
      if (this.#timeoutMs === undefined || cause instanceof IndexTimeoutError) throw cause
      const message = `${this.#where}: an index read did not finish within its timeout of ${Math.round(this.#timeoutMs)} ms; its last request failed with: ${cause.message}`
      throw new IndexTimeoutError('timeout', message, { retryable: true, cause })
    }
  }

  /** Reads any number of keys, in chunks of `limits.commitOperationsMax`. Each chunk is read from its own snapshot. */
  async get(keys: readonly Uint8Array[]): Promise<readonly Stored[]> {
    const found: Stored[] = []
    for (const chunk of chunksOf(keys, limits.commitOperationsMax))
      found.push(...(await getMany(this.#context.store, chunk, this.options())))
    return found
  }

  async range(range: KeyRange, options?: RangeOptions): Promise<StoredRow[]> {
    return Array.fromAsync(this.#context.store.range(range, { ...options, ...this.options() }))
  }

  /** Waits before the next attempt after a conflict. */
  backOff(attempt: number): Promise<void> {
    const { runtime } = this.#context
    const delayMs = backoffMs(CONFLICT_BACKOFF, attempt, runtime.random.next())
    return sleep(backoffTimers(runtime), delayMs, this.#options.signal)
  }
}

export function chunksOf<Item>(items: readonly Item[], size: number): Item[][] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) =>
    items.slice(i * size, (i + 1) * size),
  )
}
