import { utf8 } from '../../foundation/bytes.ts'
import { resultToJson } from '../../foundation/json/to-json.ts'
import { relyOnOriginals } from '../../ports/key-value/handler-writes.ts'
import type {
  CallOptions,
  Comparison,
  KeyValueStore,
  Operation,
} from '../../ports/key-value/key-value-store.ts'
import { checkGivenIdempotencyKey } from '../../ports/key-value/validation.ts'
import { absent } from '../../ports/key-value/version.ts'
import { scopedKey } from '../core/key-scope.ts'
import { currentOwner, noteKeyRow } from '../core/saved-keys.ts'
import { jsonCodec } from '../keyspace/value-codec.ts'

/** How long the result of a transaction is retained under its idempotency key. */
const RETENTION_MS = 24 * 60 * 60_000

interface Row {
  readonly result?: unknown
  readonly owner?: string
}

const codec = jsonCodec<Row>()

/** The result of a transaction that has an idempotency key. It is written in the same commit as the changes. */
export class StoredResult {
  readonly #owner = currentOwner()
  readonly #key: Uint8Array

  /** Throws `invalid` if the string is not a valid idempotency key. */
  constructor(idempotencyKey: string) {
    checkGivenIdempotencyKey(idempotencyKey)
    this.#key = utf8(`+once\0${scopedKey('transact', idempotencyKey)}`)
    noteKeyRow(this.#key)
  }

  /** Returns the result of an earlier call with this key, or undefined if there was none. */
  async read(store: KeyValueStore, options: CallOptions): Promise<Row | undefined> {
    const stored = await store.get(this.#key, options)
    const isStored =
      stored.exists && (await relyOnOriginals(store, [{ key: this.#key, version: stored.version }], options))
    return isStored ? codec.decode(stored.value) : undefined
  }

  get comparison(): Comparison {
    return { key: this.#key, version: absent }
  }

  /** Returns the write that stores the transaction's result. Throws `invalid` if it cannot be encoded as JSON. */
  async operation(result: unknown): Promise<Operation> {
    const value = utf8(resultToJson({ result, owner: this.#owner }))
    return { kind: 'put', key: this.#key, value, ttlMs: RETENTION_MS }
  }
}
