import { DureError } from '../../foundation/errors.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import type { Version } from '../../ports/key-value/version.ts'
import { unlessAborted } from '../core/block-context.ts'
import { CallContext, currentContext } from '../service/call-context.ts'
import { deleteEntry, rowKey, type Stamp, sizeOf } from './cache-rows.ts'
import type { SharedComputation } from './cache-state.ts'
import type { CacheStore } from './cache-store.ts'
import type { EntrySettings } from './entry-options.ts'
import { KeyClaim } from './key-claim.ts'

export interface ComputationOptions {
  readonly key: string
  readonly entry: EntrySettings
  /** The version of the value row that the result replaces. Without it, the computation bypasses the store. */
  readonly replaces: Version | undefined
  /** A refresh runs only if it gets the claim. */
  readonly isRefresh?: boolean
  /** Another process holds the claim. No `delete` can fence off this result, so not even the local layer keeps it. */
  readonly isDuplicate?: boolean
  readonly run: (signal: AbortSignal) => Promise<Uint8Array | undefined>
}

/** Claims a key, calls the application's function, and stores the result if the claim is still held. */
export class Computation implements SharedComputation {
  readonly token: string
  readonly tags: readonly string[]
  readonly result: SharedComputation['result']
  readonly isDuplicate: boolean
  startedAt = Number.POSITIVE_INFINITY
  isBypass = false
  readonly #store: CacheStore
  readonly #options: ComputationOptions
  readonly #claim: KeyClaim
  #stamps: readonly Stamp[] | undefined

  constructor(store: CacheStore, options: ComputationOptions) {
    const { state } = store
    this.#store = store
    this.#options = options
    this.tags = options.entry.tags
    this.isDuplicate = options.isDuplicate === true
    this.#claim = new KeyClaim(state.context, rowKey(state.name, 'claim', options.key))
    this.token = this.#claim.token
    state.computations.set(options.key, this)
    this.result = this.#run().finally(() => this.#isCurrent && state.computations.delete(options.key))
    state.track(this.result)
  }

  get #isCurrent(): boolean {
    return this.#store.state.computations.get(this.#options.key) === this
  }

  async #run(): SharedComputation['result'] {
    const isHeld = await this.#acquire()
    this.isBypass = isHeld === undefined
    if (isHeld === false || (this.isBypass && this.#options.isRefresh)) return 'retry'
    const bytes = await this.#call().catch(async (error: unknown) => {
      this.#store.state.stats.failures++
      // The function's error takes precedence. A claim that is not released expires.
      await this.#release([]).catch(() => undefined)
      throw error
    })
    await this.#save(bytes)
    return bytes
  }

  /** Resolves to undefined in an outage. */
  async #acquire(): Promise<boolean | undefined> {
    const { state, settings } = this.#store
    const { key, entry, replaces: version } = this.#options
    if (version === undefined || state.writes.isOpen) return undefined
    if (this.tags.length > 0) {
      // Stamps are taken before the function is called, so that they do not survive an invalidation during it.
      this.#stamps = await state.writes.enqueue(() => this.#store.stamp(entry), settings.storeTimeoutMs)
      if (this.#stamps === undefined) return undefined
    }
    const acquire = (): Promise<boolean> =>
      this.#claim.acquire({ key: rowKey(state.name, 'value', key), version }, this.#stamps)
    const isHeld = await state.writes.enqueue(acquire, settings.storeTimeoutMs)
    // A claim that commits late may follow a `delete` that the function precedes, so it must not be used.
    // The outage is already logged, and the claim expires if this fails.
    if (isHeld === undefined) void this.#claim.release().catch(() => undefined)
    return isHeld
  }

  async #call(): Promise<Uint8Array | undefined> {
    const { state, settings } = this.#store
    state.closed.throwIfAborted()
    const controller = new AbortController()
    const onClose = (): void => controller.abort(state.closed.reason)
    state.closed.addEventListener('abort', onClose)
    const timer = state.context.runtime.timer(settings.computeTimeoutMs, () => {
      const message = `cache ${state.name}: a computation took over ${settings.computeTimeoutMs} ms: retry, or raise computeTimeoutMs`
      controller.abort(new DureError('timeout', message))
    })
    this.startedAt = ++state.tick
    state.stats.computations++
    try {
      return await unlessAborted(this.#runWithOwnDeadline(controller.signal), controller.signal)
    } finally {
      timer.cancel()
      state.closed.removeEventListener('abort', onClose)
    }
  }

  /** The result is for all callers, so the deadline of the request or guard that started it must not apply. */
  #runWithOwnDeadline(signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { run } = this.#options
    const starter = currentContext()
    if (starter === undefined) return run(signal)
    const { clock } = this.#store.state.context.runtime
    const call = new CallContext(clock, {
      deadlineMs: clock.monotonicMs() + this.#store.settings.computeTimeoutMs,
      isAssumed: true,
      idempotencyKey: starter.idempotencyKey,
      deriveKey: starter.deriveKey,
    })
    signal.addEventListener('abort', () => call.abort(signal.reason))
    return call.run(() => run(signal))
  }

  async #save(bytes: Uint8Array | undefined): Promise<void> {
    const { state, settings } = this.#store
    const { key } = this.#options
    const { clock } = state.context.runtime
    const { ttlMs } = this.#options.entry
    const entry = bytes && { writtenAtMs: clock.wallMs(), bytes, ttlMs, stamps: this.#stamps }
    const sizeError = entry && this.#store.sizeError(key, entry)
    if (sizeError) state.warn('cache-value-too-large', 'a computed value was not cached', sizeError)
    if (entry === undefined || sizeError) return void (await this.#release(deleteEntry(state.name, key)))
    const sentAtMs = clock.monotonicMs()
    const isStored = await this.#release(this.#store.put(key, entry))
    if (isStored === false) return
    if (!this.isBypass) state.wrote(sizeOf(key, entry), settings.sizeBytesMax)
    // Without stamps, nothing would show that one of the tags has been invalidated.
    if (this.tags.length > 0 && this.#stamps === undefined) return
    if (this.#isCurrent && !this.isDuplicate) this.#store.setLocal(key, entry, sentAtMs)
  }

  async #release(operations: readonly Operation[]): Promise<boolean | undefined> {
    const { state, settings } = this.#store
    return this.isBypass
      ? undefined
      : state.writes.wait(this.#claim.release(operations), settings.storeTimeoutMs)
  }
}
