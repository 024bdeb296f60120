import type { Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import { type BlockContext, LIVENESS_TIMEOUT_MS, pause } from '../core/block-context.ts'
import { encodeClaim, type Stamp } from './cache-rows.ts'

/** The right to store the next value of one key: a row that expires unless its holder renews it. */
export class KeyClaim {
  readonly token: string
  readonly #context: BlockContext
  readonly #key: Uint8Array
  readonly #ttlMs: number
  readonly #released = new AbortController()
  #version: Version = absent
  #stamps: readonly Stamp[] | undefined
  /** Resolves when no write of the row is in flight, so that `#version` is final. */
  #renewing: Promise<unknown> | undefined

  constructor(context: BlockContext, key: Uint8Array) {
    this.token = context.runtime.random.id().toString(36)
    this.#context = context
    this.#key = key
    this.#ttlMs = context.livenessTimeoutMs ?? LIVENESS_TIMEOUT_MS
  }

  /** Returns false if the key is claimed, or if its value has changed since the caller read it. */
  acquire(value: Comparison, stamps: readonly Stamp[] | undefined): Promise<boolean> {
    this.#stamps = stamps
    const acquiring = this.#write([value])
    // The caller receives the error.
    this.#renewing = acquiring.then(
      (isHeld) => (isHeld ? this.#renew() : undefined),
      () => undefined,
    )
    return acquiring
  }

  /** Ends the claim, and applies `operations` if it was still held. Returns whether it was. */
  async release(operations: readonly Operation[] = []): Promise<boolean> {
    this.#released.abort()
    await this.#renewing
    if (this.#version === absent) return false
    const key = this.#key
    const result = await this.#context.store.commit({
      comparisons: [{ key, version: this.#version }],
      operations: [...operations, { kind: 'delete', key }],
    })
    return result.committed
  }

  async #renew(): Promise<void> {
    const { signal } = this.#released
    for (;;) {
      await pause(this.#context.runtime, this.#ttlMs / 3, signal)
      // A failed renewal is repeated. If the failure lasts, `release` reports it.
      if (signal.aborted || !(await this.#write([]).catch(() => true))) return
    }
  }

  async #write(conditions: readonly Comparison[]): Promise<boolean> {
    const key = this.#key
    const value = encodeClaim({ token: this.token, stamps: this.#stamps })
    const result = await this.#context.store.commit({
      comparisons: [{ key, version: this.#version }, ...conditions],
      operations: [{ kind: 'put', key, value, ttlMs: this.#ttlMs }],
    })
    this.#version = result.committed ? result.version : absent
    return result.committed
  }
}
