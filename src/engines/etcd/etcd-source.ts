import { prefixEnd, text, utf8 } from '../../foundation/bytes.ts'
import {
  INDEX_KEYSPACE,
  IndexKeys,
  indexedKeyspaceOf,
  isSyncedKey,
} from '../../ports/key-value/change-marks.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import {
  idempotencyRecordsLeft,
  type RecordSnapshot,
  type RecordSource,
  type StoreRecord,
} from '../../ports/key-value/store-records.ts'
import { versionFromNumber } from '../../ports/key-value/version.ts'
import { Call } from '../core/call.ts'
import { Connections } from './connection/connections.ts'
import { EtcdStore } from './etcd-store.ts'
import { type EtcdRange, Keys } from './keys.ts'
import { timeLeftMs } from './lease/time-left.ts'
import { NestedStores } from './nested-stores.ts'
import type { EtcdOptions } from './options.ts'
import { Rpc } from './rpc.ts'
import { decodeRange, encodeRange, type KeyValue } from './wire/key-value-messages.ts'

const PAGE_ROWS_MAX = 1_000
const PAGE_BYTES = 4 << 20
const NOTHING = new Uint8Array(0)

/**
 * Reads all records of a store at one etcd revision, for copying them to another store.
 *
 * An etcd lease on a key stands for either a TTL or a Dure lease that a process holds. They are told apart by the key
 * under `\0dure/lease/`, which only a Dure lease has.
 */
export class EtcdSource implements RecordSource {
  readonly #keys: Keys
  readonly #rpc: Rpc
  readonly #store: KeyValueStore
  readonly #timeoutMs: number
  readonly #onNestedStore: ((keyPrefix: string) => void) | undefined

  /** `onNestedStore` is called for each row that belongs to a store with a longer `keyPrefix`. It may throw to end the read. */
  constructor(options: EtcdOptions, timeoutMs: number, onNestedStore?: (keyPrefix: string) => void) {
    this.#onNestedStore = onNestedStore
    this.#keys = new Keys(options.keyPrefix ?? '')
    this.#rpc = new Rpc(new Connections(options, this.#keys))
    this.#store = new EtcdStore(options)
    this.#timeoutMs = timeoutMs
  }

  async snapshot(): Promise<RecordSnapshot> {
    await this.#syncChangeMarks()
    const keys = this.#keys
    const { revision } = decodeRange(
      await this.#request('KV/Range', encodeRange({ key: keys.history })),
    ).header
    /** The time left on each etcd lease, by id. It is 0 for a lease whose keys are to be left out of the copy. */
    const ttlsMs = new Map<bigint, number>()
    for await (const pairs of this.#pages(under(keys.lease('')), revision))
      for (const { lease = 0n } of pairs) ttlsMs.set(lease, 0)
    let responses = 0
    for await (const pairs of this.#pages(under(keys.idempotencyRecord('')), revision))
      responses += pairs.length
    return {
      counter: revision,
      activity: ttlsMs.size > 0 ? [`live leases: ${ttlsMs.size}`] : [],
      leftBehind: idempotencyRecordsLeft(responses),
      records: () => this.#records(revision, ttlsMs),
    }
  }

  async close(): Promise<void> {
    this.#rpc.connections.close()
    await this.#store.close()
  }

  /**
   * Writes all outstanding change marks before the data is copied. A change mark flags a row whose secondary indexes
   * are out of date. The etcd engine writes marks lazily, but other engines write them together with the row, so the
   * destination would never reindex a row that arrived without its mark.
   */
  async #syncChangeMarks(): Promise<void> {
    const options = { timeoutMs: this.#timeoutMs }
    const all = prefixRange(utf8(`${INDEX_KEYSPACE}\0`))
    for (let from: Uint8Array | undefined = all.from; from !== undefined;) {
      const rows: AsyncIterable<{ readonly key: Uint8Array }> = this.#store.range(
        { ...all, from },
        { ...options, limit: 1 },
      )
      from = undefined
      for await (const { key } of rows) {
        const name = indexedKeyspaceOf(key)
        if (name !== undefined) await this.#store.syncChangeMarks?.(text(name), options)
        from = prefixEnd(name === undefined ? key : new IndexKeys(name).prefix)
      }
    }
  }

  async *#records(revision: number, ttlsMs: Map<bigint, number>): AsyncGenerator<StoreRecord[]> {
    const keys = this.#keys
    const sequences = keys.sequence(NOTHING)
    for await (const pairs of this.#pages(under(sequences), revision)) {
      yield pairs.map(({ key, value }) => ({
        kind: 'sequence',
        key: key.subarray(sequences.length),
        last: Number(text(value)),
      }))
    }
    const nested = new NestedStores()
    for (const range of keys.withoutReserved(keys.toEtcdRange(NOTHING, undefined)!)) {
      for await (const pairs of this.#pages(range, revision)) {
        const rows: StoreRecord[] = []
        for (const { key, value, modRevision, lease = 0n } of pairs) {
          const nestedPrefix = nested.prefixOf(key)
          if (nestedPrefix !== undefined) this.#onNestedStore?.(nestedPrefix)
          if (lease !== 0n && !ttlsMs.has(lease))
            ttlsMs.set(lease, await timeLeftMs(this.#rpc, this.#call(), lease))
          const ttlMs = ttlsMs.get(lease)
          if (ttlMs === 0 || isSyncedKey(keys.toUserKey(key))) continue
          rows.push({
            kind: 'row',
            key: keys.toUserKey(key),
            value,
            version: versionFromNumber(modRevision),
            ttlMs,
          })
        }
        yield rows
      }
    }
  }

  async *#pages({ from, end }: EtcdRange, revision: number): AsyncGenerator<readonly KeyValue[]> {
    for (let [key, limit] = [from, 16]; ;) {
      const response = await this.#request('KV/Range', encodeRange({ key, rangeEnd: end, limit, revision }))
      const { pairs } = decodeRange(response)
      yield pairs
      if (pairs.length < limit) return
      key = Buffer.concat([pairs.at(-1)!.key, Uint8Array.of(0)])
      limit = Math.max(
        1,
        Math.min(PAGE_ROWS_MAX, limit * 4, Math.floor((PAGE_BYTES * limit) / response.length)),
      )
    }
  }

  #call(): Call {
    return new Call(this.#timeoutMs, 'no etcd member responded')
  }

  #request(method: string, message: Buffer): Promise<Uint8Array> {
    return this.#rpc.request(this.#call(), `/etcdserverpb.${method}`, message)
  }
}

const under = (prefix: Uint8Array): EtcdRange => ({ from: prefix, end: prefixEnd(prefix)! })
