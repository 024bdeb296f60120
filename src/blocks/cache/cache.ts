import { text } from '../../foundation/bytes.ts'
import { hasConvertedPart } from '../../foundation/json/has-converted-part.ts'
import { refuseDryRun } from '../../foundation/refuse-dry-run.ts'
import { described } from '../../foundation/text/described.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { requireGuarantee } from '../../ports/key-value/require-guarantee.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import type { Version } from '../../ports/key-value/version.ts'
import { aborted, unlessAborted } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { inFlight } from '../core/monitor.ts'
import { refuseUnknownOptions } from '../core/refuse-unknown-options.ts'
import { readBySchema } from '../keyspace/read-by-schema.ts'
import { jsonCodec, type ValueCodec } from '../keyspace/value-codec.ts'
import { clearCache, deleteCached } from './admin.ts'
import { type CacheOptions, settingsOf } from './cache-options.ts'
import { checkCacheKey, decodeEntry, deleteClaim, sizeOf } from './cache-rows.ts'
import type { CacheState, CacheStats, SharedComputation } from './cache-state.ts'
import { CacheStore } from './cache-store.ts'
import { Computation, type ComputationOptions } from './computation.ts'

export type Compute<Value> = (computation: { readonly signal: AbortSignal }) => Value | Promise<Value>
export type LookupOptions = Pick<CallOptions, 'signal'>

interface Lookup<Value> {
  readonly counter: keyof CacheStats
  readonly value?: Value
  /** The version of the value row, if the store was read. */
  readonly version?: Version
}

/**
 * A cache that all processes on the store share, and that stays available without the store.
 *
 * ```ts
 * const answers = dure.cache<string>('answers', { ttlMs: 600_000, staleMs: 60_000, sizeBytesMax: 1e9 })
 * const answer = await answers.getOrCompute(key, ({ signal }) => infer(input, signal))
 * ```
 *
 * Guarantee: while the store is healthy, one successful computation serves all callers in all processes. A caller waits
 * for at most one computation of another process. A computation that began before a `set`, `delete` or `clear` is not
 * stored after it.
 */
export class Cache<Value = unknown, SchemaInput = never> {
  readonly name: string
  readonly #state: CacheState
  readonly #store: CacheStore
  readonly #codec: ValueCodec<Value>

  constructor(state: CacheState, options: CacheOptions<Value>) {
    requireGuarantee(state.context.store.guarantees, { commit: 'partition', watch: true })
    this.name = state.name
    this.#state = state
    this.#store = new CacheStore(state, settingsOf(state.context, options))
    this.#codec = jsonCodec(options.schema)
  }

  /**
   * Returns the cached value, or computes and caches it. Errors and `undefined` are not cached. `options.signal` ends
   * only this caller's wait. In an outage, the value is computed without the store.
   *
   * Errors: those of `compute`; `timeout` after `computeTimeoutMs`; `invalid` if JSON or the schema rejects the value;
   * `forbidden`; `aborted`; `closed`.
   */
  getOrCompute(key: string, compute: Compute<Value | SchemaInput>, options?: LookupOptions): Promise<Value> {
    const run = (): Promise<Value> =>
      inFlight(this.#state.context, 'cache.getOrCompute', this.#getOrCompute(key, compute, options?.signal))
    return options === undefined ? run() : this.#abortable('cache.getOrCompute', options, run)
  }

  /** Returns the value if it is fresh. Otherwise, and in an outage, returns undefined. */
  get(key: string, options: LookupOptions = {}): Promise<Value | undefined> {
    return this.#abortable('cache.get', options, async () => {
      const { counter, value } = await this.#lookUp(key, 0)
      this.#state.stats[counter]++
      return value
    })
  }

  /** Stores a value. Like `delete` and `clear`, it throws the store's error in an outage. */
  async set(key: string, value: Value | SchemaInput, options: CallOptions = {}): Promise<void> {
    const { store, runtime } = this.#state.context
    refuseDryRun('cache.set', options)
    checkCacheKey(key)
    await this.#write('cache.set', key, options, async (call) => {
      const bytes = await this.#encode(value)
      const sizeError = this.#store.sizeError(key, bytes)
      if (sizeError) throw sizeError
      const puts = this.#store.put(key, { writtenAtMs: runtime.clock.wallMs(), bytes })
      await store.commit({ operations: [...puts, deleteClaim(this.name, key)] }, call)
      this.#state.wrote(sizeOf(key, bytes), this.#store.settings.sizeBytesMax)
    })
  }

  /** Deletes a value, and returns whether it was stored. */
  async delete(key: string, options: CallOptions = {}): Promise<boolean> {
    refuseUnknownOptions('cache.delete', options, { siblings: ['ttlMs', 'tags'] })
    checkCacheKey(key)
    const { store } = this.#state.context
    return this.#write('cache.delete', key, options, (call) => deleteCached(store, this.name, key, call))
  }

  /** Deletes all values, and returns their number. It is not atomic, and `timeoutMs` limits each request. */
  async clear(options: CallOptions = {}): Promise<number> {
    refuseUnknownOptions('cache.clear', options)
    const { store } = this.#state.context
    return this.#write('cache.clear', undefined, options, (call) => clearCache(store, this.name, call))
  }

  /** Returns this client's counters for the cache. `dure.metrics()` also reports them. */
  stats(): CacheStats {
    return { ...this.#state.stats }
  }

  async #getOrCompute(
    key: string,
    compute: Compute<unknown>,
    signal: AbortSignal | undefined,
  ): Promise<Value> {
    if (typeof compute !== 'function') refuseArgument(`compute is ${described(compute)}`, 'pass a function')
    const calledAt = this.#state.tick
    const found = await this.#lookUp(key, this.#store.settings.staleMs)
    if (found.value === undefined) return this.#miss(key, compute, { found, calledAt, signal })
    this.#state.stats[found.counter]++
    if (found.counter === 'staleHits') this.#state.track(this.#refresh(key, compute, found.version))
    return found.value
  }

  async #lookUp(key: string, staleMs: number): Promise<Lookup<Value>> {
    checkCacheKey(key)
    const { tick, context } = this.#state
    const startMs = context.runtime.clock.monotonicMs()
    const local = this.#store.getLocal(key, startMs)
    const localValue = local && (await this.#decode(local.bytes))
    if (localValue !== undefined) return { counter: 'localHits', value: localValue }
    const row = await this.#store.read('value', key)
    if (row === undefined) return { counter: 'bypasses' }
    const { version } = row
    const entry = decodeEntry(row.value)
    if (entry === undefined) return { counter: 'misses', version }
    const overdueMs = this.#store.ageMs(entry) - this.#store.settings.ttlMs
    const value = overdueMs < staleMs ? await this.#decode(entry.bytes) : undefined
    if (value === undefined) return { counter: 'misses', version }
    if (this.#state.invalidatedAt <= tick) this.#store.setLocal(key, entry, startMs)
    return { counter: overdueMs < 0 ? 'hits' : 'staleHits', value, version }
  }

  /** Joins this client's computation, waits for another process's, or starts one. */
  async #miss(
    key: string,
    compute: Compute<unknown>,
    { found, calledAt, signal }: LookupOptions & { found: Lookup<Value>; calledAt: number },
  ): Promise<Value> {
    const { computations, context, stats, writes } = this.#state
    const { computeTimeoutMs, staleMs } = this.#store.settings
    // The holder's own timeout normally ends the wait earlier, but it may have other settings.
    const waitUntilMs = context.runtime.clock.monotonicMs() + 2 * computeTimeoutMs
    let awaited: string | undefined
    let joined: SharedComputation | undefined
    try {
      for (; found.value === undefined; found = await this.#lookUp(key, staleMs)) {
        const claim = await this.#store.read('claim', key)
        if (signal?.aborted) throw aborted(signal)
        const isOutage = found.version === undefined || claim === undefined || writes.isOpen
        const holder = claim?.value && text(claim.value)
        awaited ??= holder
        // If callers also waited for the holder's successor, the processes would try a failing backend one by one.
        const hasWaitedEnough = holder !== awaited || context.runtime.clock.monotonicMs() > waitUntilMs
        const running = computations.get(key)
        // An earlier computation that has lost its claim may predate a `delete` in another process.
        const isHolder = running?.token === holder && !running?.isBypass
        if (running && (isOutage || isHolder || running.startedAt > calledAt)) joined = running
        else if (isOutage) joined = this.#start(compute, { key, replaces: undefined })
        else if (!holder) joined = this.#start(compute, { key, replaces: found.version })
        else if (hasWaitedEnough)
          joined = this.#start(compute, { key, replaces: undefined, isDuplicate: true })
        else {
          await this.#store.awaitClaim(key)
          continue
        }
        const bytes = await joined.result
        if (bytes !== 'retry') return (bytes && (await this.#parse(bytes))) as Value
      }
      return found.value
    } finally {
      stats[joined?.isBypass && !joined.isDuplicate ? 'bypasses' : 'misses']++
    }
  }

  async #refresh(key: string, compute: Compute<unknown>, replaces: Version | undefined): Promise<void> {
    const { computations } = this.#state
    try {
      if (computations.has(key) || (await this.#store.read('claim', key))?.exists !== false) return
      if (!computations.has(key)) await this.#start(compute, { key, replaces, isRefresh: true }).result
    } catch (error) {
      this.#state.warn('cache-refresh-failed', 'cannot refresh a stale value', error)
    }
  }

  #start(compute: Compute<unknown>, options: Omit<ComputationOptions, 'run'>): Computation {
    const run = async (signal: AbortSignal): Promise<Uint8Array | undefined> => {
      const value = await compute({ signal })
      return value === undefined ? undefined : this.#encode(value)
    }
    return new Computation(this.#store, { ...options, run })
  }

  async #encode(value: unknown): Promise<Uint8Array> {
    const bytes = await this.#codec.encode(value as Value)
    // Unlike other typed arrays, a Buffer has `toJSON`. Only a schema could convert it back.
    if (this.#codec.schema === undefined && hasConvertedPart(value, ArrayBuffer.isView))
      refuseArgument(
        `cache ${this.name}: the value contains a Buffer, which JSON would change`,
        'cache it as a base64 string',
      )
    return bytes
  }

  #parse(bytes: Uint8Array): Value | Promise<Value> {
    const value = this.#codec.decode(bytes)
    return this.#codec.schema === undefined ? value : readBySchema(this.#codec.schema, value)
  }

  /** Resolves to undefined for a value that this release of the application cannot read. */
  async #decode(bytes: Uint8Array): Promise<Value | undefined> {
    try {
      return await this.#parse(bytes)
    } catch (error) {
      this.#state.warn('cache-value-unreadable', 'a stored value counts as a miss', error)
      return undefined
    }
  }

  async #abortable<Result>(
    call: string,
    options: LookupOptions,
    run: () => Promise<Result>,
  ): Promise<Result> {
    checkOptionNames(this.#state.context, options, { call, names: { signal: true } })
    const { signal } = options
    validateCallOptions({ signal })
    if (signal?.aborted) throw aborted(signal)
    return unlessAborted(run(), signal).catch((error: unknown) => {
      throw signal?.aborted ? aborted(signal) : error
    })
  }

  async #write<Result>(
    call: string,
    key: string | undefined,
    options: CallOptions,
    write: (options: CallOptions) => Promise<Result>,
  ): Promise<Result> {
    checkOptionNames(this.#state.context, options, { call, names: callNames })
    const { signal, timeoutMs } = options
    return inFlight(
      this.#state.context,
      call,
      this.#state.invalidate(key, () => write({ signal, timeoutMs })),
    )
  }
}
