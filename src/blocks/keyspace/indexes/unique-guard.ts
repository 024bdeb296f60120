import { detached } from '../../../foundation/detached.ts'
import { IndexKeys } from '../../../ports/key-value/change-marks.ts'
import type { CallOptions, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import type { SqlCallOptions } from '../../../ports/key-value/sql-transaction.ts'
import { aborted, type BlockContext, unlessAborted } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { decodeIndexes, undeclaredError, uniqueNames } from './catalog.ts'
import { DEFINITIONS_TTL_MS, DefinitionsCache } from './definitions-cache.ts'
import { IndexCall, TIMEOUT_MS } from './index-call.ts'

/**
 * For each keyspace with writes that wait for a check, a promise that resolves once the last of them is sent. Each SQL
 * transaction has its own map, because its read may wait for a lock that another writer holds.
 */
const lastTurns = new WeakMap<object, Map<string, Promise<void>>>()

/** Refuses the puts of a handle without indexes while its keyspace has a unique index. */
export class UniqueGuard {
  readonly #context: BlockContext
  readonly #keyspace: string
  readonly #allowed: readonly string[]
  readonly #cache: DefinitionsCache

  constructor(context: BlockContext, keyspace: string, allowed: readonly string[]) {
    this.#context = context
    this.#keyspace = keyspace
    this.#allowed = allowed
    this.#cache = DefinitionsCache.of(context.store)
  }

  /** Whether the cache allows a put. It is refreshed in the background, so that a steady writer never waits for it. */
  allowsAtOnce(): boolean {
    const nowMs = this.#nowMs
    const cached = this.#cache.get(this.#keyspace, nowMs)
    if (cached === undefined || this.#refused(cached.names) !== undefined) return false
    if (nowMs - cached.readAtMs > DEFINITIONS_TTL_MS / 2) this.#refresh()
    return true
  }

  /** Starts the read that a later put would have to wait for. */
  prefetch(): void {
    if (this.#cache.get(this.#keyspace, this.#nowMs) === undefined) this.#refresh()
  }

  /** Throws `unsupported` if the keyspace has a unique index that `allowDuplicates` does not name. */
  async check({ signal, timeoutMs = TIMEOUT_MS, tx }: SqlCallOptions = {}): Promise<void> {
    if (this.allowsAtOnce()) return
    const where = `keyspace ${this.#keyspace}`
    const call = new IndexCall(this.#context, where, { signal, timeoutMs, ...(tx && { tx }) })
    if (!tx && this.#refused(await this.#readShared(call)) === undefined) return
    // A refusal is confirmed by a strong read, so that writes resume as soon as the index is dropped.
    const found = await this.#read(call.options())
    this.#cache.set(this.#keyspace, found)
    const index = this.#refused(found.names)
    if (index !== undefined) throw undeclaredError(this.#keyspace, index)
  }

  /**
   * Sends a write, after a check if it has a put. Writes are sent in the order of these calls. `tx` is the transaction
   * as the caller passed it.
   */
  send<Options extends CallOptions | undefined, Result>(
    { hasPut, tx }: { readonly hasPut: boolean; readonly tx: unknown },
    options: Options,
    send: (options: Options) => Promise<Result>,
  ): Promise<Result> {
    const owner = Object(tx) === tx ? (tx as object) : this.#context.store
    const previous = lastTurns.get(owner)?.get(this.#keyspace)
    if (previous === undefined && (!hasPut || this.allowsAtOnce())) return send(options)
    const turns = lastTurns.getOrInsertComputed(owner, () => new Map<string, Promise<void>>())
    const turn = Promise.withResolvers<void>()
    turns.set(this.#keyspace, turn.promise)
    const endTurn = (): void => {
      if (turns.get(this.#keyspace) === turn.promise) turns.delete(this.#keyspace)
      turn.resolve()
    }
    const startMs = this.#nowMs
    const sendInTurn = async (): Promise<Result> => {
      await previous
      endTurn()
      const waitedMs = Math.floor(this.#nowMs - startMs)
      if (waitedMs === 0) return send(options)
      return send({ ...options, timeoutMs: Math.max(1, (options?.timeoutMs ?? TIMEOUT_MS) - waitedMs) })
    }
    // A delete that waits behind a put shares its read, so that its own timeout and signal end the wait.
    const checking = hasPut ? this.check(options) : this.check(options).catch(() => undefined)
    return checking.then(sendInTurn, (error: unknown) => {
      void Promise.resolve(previous).then(endTurn)
      throw error
    })
  }

  get #nowMs(): number {
    return this.#context.runtime.clock.monotonicMs()
  }

  #refresh(): void {
    if (this.#cache.reading(this.#keyspace) !== undefined) return
    // If this fails, the put that needs the result reports the error of its own read.
    detached(() => this.#startSharedRead({})).catch(() => undefined)
  }

  #refused(names: readonly string[]): string | undefined {
    return names.find((name) => !this.#allowed.includes(name))
  }

  /** Waits for another call's read, and reads itself if that fails, because it may have had less time. */
  async #readShared(call: IndexCall): Promise<readonly string[]> {
    for (;;) {
      const options = call.options()
      const reading = this.#cache.reading(this.#keyspace)
      if (reading === undefined) return this.#startSharedRead(options)
      const { promise, resolve } = Promise.withResolvers<readonly string[] | undefined>()
      const timer = this.#context.runtime.timer(options.timeoutMs ?? TIMEOUT_MS, () => resolve(undefined))
      unlessAborted(reading, options.signal).then(resolve, (error: unknown) => {
        call.obstacle = errorText(error)
        resolve(undefined)
      })
      const names = await promise
      timer.cancel()
      if (options.signal?.aborted) throw aborted(options.signal)
      if (names !== undefined) return names
    }
  }

  /** The read is eventual, which needs no leader, so it does not delay a write that succeeds without one. */
  #startSharedRead(options: CallOptions): Promise<readonly string[]> {
    return this.#cache.share(this.#keyspace, this.#read({ ...options, consistency: 'eventual' }))
  }

  async #read(options: ReadOptions): Promise<{ names: readonly string[]; readAtMs: number }> {
    try {
      const stored = await this.#context.store.get(new IndexKeys(this.#keyspace).definitions, options)
      return { names: uniqueNames(decodeIndexes(stored)), readAtMs: this.#nowMs }
    } catch (error) {
      // Every role that may write a key may read the definitions, so the write is refused too, with better advice.
      if (hasCode(error, 'forbidden')) return { names: [], readAtMs: this.#nowMs }
      throw error
    }
  }
}
