import type { Stored } from '../../ports/key-value/key-value-store.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'

/**
 * A key that a transaction has read or written.
 *
 * This is a class because an object literal is slower. If a literal's first objects survive a garbage collection, V8
 * allocates all later ones in old space (pretenuring), which makes collections take eight times as long.
 */
export class UsedKey {
  readonly keyspace: string
  readonly name: string
  /** The encoded key, as it is stored. */
  readonly key: Uint8Array
  /** Resolves when the key's value has been read. Undefined until the key is requested from the store. */
  fetched: Promise<void> | undefined
  /** The value and version that were read. Undefined until the store has responded. */
  stored: Stored | undefined
  isWritten = false
  /** The value to write, or undefined for a deletion. */
  value: Uint8Array | Promise<Uint8Array> | undefined
  ttlMs: number | undefined
  /** The schema that has encoded `value` as JSON, if any. */
  schema: StandardSchema<unknown> | undefined
  /** Whether the attempt has deleted the key, so that a later put keeps nothing of the stored value. */
  wasDeleted = false

  constructor(keyspace: string, name: string, key: Uint8Array) {
    this.keyspace = keyspace
    this.name = name
    this.key = key
  }
}

/** Up to this number of keys, a linear search is faster than a map. */
const LINEAR_SEARCH_MAX = 8

/** The distinct keys of one attempt. */
export class UsedKeys {
  readonly #all: UsedKey[] = []
  /**
   * The keys beyond the first `LINEAR_SEARCH_MAX`, by keyspace name and key joined with a space. That is unambiguous
   * because keyspace names contain no spaces.
   */
  #others: Map<string, UsedKey> | undefined

  /** Returns the entry for a key, and creates it on first use. `encode` throws for an invalid key. */
  use(keyspace: string, name: string, encode: (name: string) => Uint8Array): UsedKey {
    const all = this.#all
    for (let i = 0; i < all.length && i < LINEAR_SEARCH_MAX; i++) {
      if (all[i]!.name === name && all[i]!.keyspace === keyspace) return all[i]!
    }
    const used = new UsedKey(keyspace, name, encode(name))
    if (all.length >= LINEAR_SEARCH_MAX) {
      this.#others ??= new Map()
      const id = `${keyspace} ${name}`
      const known = this.#others.get(id)
      if (known !== undefined) return known
      this.#others.set(id, used)
    }
    all.push(used)
    return used
  }

  /** The keys, without the names of their keyspaces. */
  get names(): string[] {
    return this.#all.map(({ name }) => name)
  }
}
