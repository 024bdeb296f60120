import { utf8 } from '../../foundation/bytes.ts'
import type {
  CallOptions,
  Comparison,
  KeyValueStore,
  Operation,
} from '../../ports/key-value/key-value-store.ts'
import { checkGivenIdempotencyKey } from '../../ports/key-value/validation.ts'
import { absent } from '../../ports/key-value/version.ts'
import { jsonCodec } from '../keyspace/value-codec.ts'

/** How long the result of a transaction is kept under its idempotency key. */
const KEPT_MS = 24 * 60 * 60_000
const codec = jsonCodec<{ readonly result?: unknown }>()

/** The result of a transaction that happens once under a key: written in the same commit as its changes. */
export class KeptResult {
  readonly #key: Uint8Array

  /** Throws `invalid` for a text that is no idempotency key. */
  constructor(idempotencyKey: string) {
    checkGivenIdempotencyKey(idempotencyKey)
    this.#key = utf8(`+once\0${idempotencyKey}`)
  }

  /** Of an earlier call; undefined if there was none. */
  async read(store: KeyValueStore, options: CallOptions): Promise<{ readonly result?: unknown } | undefined> {
    const stored = await store.get(this.#key, options)
    return stored.exists ? codec.decode(stored.value) : undefined
  }

  get comparison(): Comparison {
    return { key: this.#key, version: absent }
  }

  /** Throws `invalid` for a result that cannot be kept. */
  async operation(result: unknown): Promise<Operation> {
    return { kind: 'put', key: this.#key, value: await codec.encode({ result }), ttlMs: KEPT_MS }
  }
}
