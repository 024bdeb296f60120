import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions, Operation, Stored } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import type { Version } from '../../ports/key-value/version.ts'
import { collectCurrentTick } from '../core/scheduling.ts'
import type { CacheSettings } from './cache-options.ts'
import {
  type Entry,
  HEADER_BYTES,
  putEntry,
  type RowKind,
  rowKey,
  rowName,
  type Stamp,
  sizeOf,
} from './cache-rows.ts'
import { type CacheState, FILL_FACTOR } from './cache-state.ts'
import { isCurrent, stampTags } from './cache-tags.ts'
import type { EntrySettings } from './entry-options.ts'

/** Several batches of this size keep the client and the store busy in parallel. */
const BATCH_KEYS_MAX = 32

interface Batch {
  readonly names: string[]
  readonly found: Promise<readonly Stored[] | undefined>
}

/** Accesses the rows and the local entries of a cache, with the settings of one `Cache` object. */
export class CacheStore {
  readonly state: CacheState
  readonly settings: CacheSettings
  #batch: Batch | undefined

  constructor(state: CacheState, settings: CacheSettings) {
    this.state = state
    this.settings = settings
  }

  /** A linearizable read, batched with the others of this tick. Resolves to undefined in an outage. */
  async read(kind: RowKind, key: string): Promise<Stored | undefined> {
    this.state.closed.throwIfAborted()
    if (this.state.reads.isOpen) return undefined
    if (this.#batch === undefined || this.#batch.names.length === BATCH_KEYS_MAX) {
      const names: string[] = []
      this.#batch = { names, found: this.#send(names) }
    }
    const { names, found } = this.#batch
    const name = rowName(this.state.name, kind, key)
    const known = names.indexOf(name)
    const index = known === -1 ? names.push(name) - 1 : known
    return (await found)?.[index]
  }

  /** Returns whether none of the tags has been invalidated. Resolves to undefined in an outage. */
  async areCurrent(stamps: readonly Stamp[]): Promise<boolean | undefined> {
    const rows = await Promise.all(stamps.map(([tag]) => this.read('tag', tag)))
    return rows.includes(undefined)
      ? undefined
      : stamps.every((stamp, at) => isCurrent(stamp, rows[at]!.value))
  }

  /** Takes the stamps of a value that is about to be computed or stored. */
  stamp({ tags, ttlMs }: EntrySettings, call?: CallOptions): Promise<Stamp[]> {
    const keepMs = this.settings.computeTimeoutMs + this.#keepMs(ttlMs)
    return stampTags(this.state.context, this.state.name, tags, { keepMs, ...call })
  }

  /** Deletes the claim of an invalidated computation, unless the claim has changed. */
  async revokeClaim(key: string, version: Version): Promise<void> {
    const { context, name, writes } = this.state
    const claim = rowKey(name, 'claim', key)
    const revoke = () =>
      context.store.commit({
        comparisons: [{ key: claim, version }],
        operations: [{ kind: 'delete', key: claim }],
      })
    await writes.enqueue(revoke, this.settings.storeTimeoutMs)
  }

  /** Waits until the claim of a key changes. It returns after `storeTimeoutMs`, so that the caller notices an outage. */
  async awaitClaim(key: string): Promise<void> {
    const { claims, name, reads } = this.state
    const { storeTimeoutMs } = this.settings
    using listener = claims.listen(rowKey(name, 'claim', key))
    await reads.wait(listener.from, storeTimeoutMs)
    if (!(await this.read('claim', key))?.exists) return
    await listener
      .waitForChange(storeTimeoutMs, storeTimeoutMs)
      .catch((error) => reads.failed(error, storeTimeoutMs))
  }

  /** Returns the error for a value that is too large to store. */
  sizeError(key: string, entry: Entry): DureError | undefined {
    const maxBytes = Math.min(
      limits.valueBytesMax - HEADER_BYTES,
      Math.floor(this.settings.sizeBytesMax * FILL_FACTOR),
    )
    if (sizeOf(key, entry) <= maxBytes) return undefined
    return new DureError(
      'invalid',
      `a key and its value exceed this cache's limit of ${maxBytes} bytes per entry: store the value as a blob, and cache its key`,
    )
  }

  put(key: string, entry: Entry): Operation[] {
    return putEntry(this.state.name, key, entry, this.#keepMs(entry.ttlMs))
  }

  /** How long the entry has been stale. It is negative while the entry is fresh. */
  overdueMs({ writtenAtMs, ttlMs = this.settings.ttlMs }: Entry): number {
    return this.state.context.runtime.clock.wallMs() - writtenAtMs - ttlMs
  }

  getLocal(key: string, nowMs: number): Entry | undefined {
    const entry = this.state.local.get(key)
    return entry && nowMs - entry.seenAtMs < this.settings.localMs && this.overdueMs(entry) < 0
      ? entry
      : undefined
  }

  /** `seenAtMs` is the start of the request that read or wrote the entry, so a slow response adds no staleness. */
  setLocal(key: string, entry: Entry, seenAtMs: number): void {
    // The bytes are copied, because a view would retain the whole response.
    if (this.settings.localMs > 0)
      this.state.local.set(key, { ...entry, bytes: new Uint8Array(entry.bytes), seenAtMs })
  }

  #keepMs(ttlMs = this.settings.ttlMs): number {
    return Math.max(Math.ceil(ttlMs) + this.settings.staleMs, limits.ttlMsMin)
  }

  async #send(names: string[]): Batch['found'] {
    await collectCurrentTick()
    if (this.#batch?.names === names) this.#batch = undefined
    const { reads, context } = this.state
    return reads.wait(getMany(context.store, names.map(utf8)), this.settings.storeTimeoutMs)
  }
}
