import type { Cursor, Dure, Keyspace, Lease } from 'dure'

interface CacheOptions {
  readonly ttlMs?: number
  readonly lease?: Lease
  readonly idempotencyKey?: string
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

/**
 * A typical user-written wrapper of a keyspace, which passes omitted options on as `undefined`. It must also compile
 * with `exactOptionalPropertyTypes`, which `tsc --init` enables; `test/package` checks that.
 */
export class Cache {
  readonly #entries: Keyspace<string>

  constructor(dure: Dure) {
    this.#entries = dure.keyspace('cache', { consistency: undefined, codec: undefined })
  }

  async set(key: string, value: string, options: CacheOptions = {}): Promise<void> {
    const { ttlMs, lease, idempotencyKey, timeoutMs, signal } = options
    await this.#entries.put(key, value, { ttlMs, lease, idempotencyKey, timeoutMs, signal })
  }

  async setAll(values: Readonly<Record<string, string>>, options: CacheOptions = {}): Promise<void> {
    const { ttlMs, lease, idempotencyKey, timeoutMs, signal } = options
    const operations = Object.entries(values).map(
      ([key, value]) => ({ kind: 'put', key, value, ttlMs, lease }) as const,
    )
    await this.#entries.commit({ operations, idempotencyKey }, { timeoutMs, signal })
  }

  async drop(key: string, { idempotencyKey, timeoutMs, signal }: CacheOptions = {}): Promise<void> {
    await this.#entries.delete(key, { idempotencyKey, timeoutMs, signal })
  }

  async keys(prefix?: string, limit?: number): Promise<string[]> {
    const keys: string[] = []
    for await (const { key } of this.#entries.list({ prefix, limit })) keys.push(key)
    return keys
  }

  async nextChange(from?: Cursor, prefix?: string): Promise<string | undefined> {
    for await (const { key } of this.#entries.watch({ from, prefix, signal: undefined })) return key
    return undefined
  }
}
