import type { Stored } from '../../ports/key-value/key-value-store.ts'

/**
 * A key that a transaction has read or written.
 *
 * It is a class for speed. When a first burst of transactions outlives a collection, V8 makes every later object of the same literal in its old
 * space, and collections take eight times as long.
 */
export class UsedKey {
  readonly keyspace: string
  readonly name: string
  /** As the store has it. */
  readonly key: Uint8Array
  /** The key with the same name in another keyspace. */
  readonly namesake: UsedKey | undefined
  /** Undefined until the store was asked. */
  answered: Promise<void> | undefined
  /** Undefined until the store has answered. */
  stored: Stored | undefined
  isWritten = false
  /** What is written; undefined for a deletion. */
  value: Uint8Array | Promise<Uint8Array> | undefined
  ttlMs: number | undefined

  constructor(keyspace: string, name: string, key: Uint8Array, namesake: UsedKey | undefined) {
    this.keyspace = keyspace
    this.name = name
    this.key = key
    this.namesake = namesake
  }
}

/** The keys of one run of a function, each once. */
export class UsedKeys {
  readonly #byName = new Map<string, UsedKey>()

  /** `encode` throws for a name that is no key. */
  use(keyspace: string, name: string, encode: (name: string) => Uint8Array): UsedKey {
    const last = this.#byName.get(name)
    for (let used = last; used !== undefined; used = used.namesake)
      if (used.keyspace === keyspace) return used
    const used = new UsedKey(keyspace, name, encode(name), last)
    this.#byName.set(name, used)
    return used
  }

  /** Without their keyspaces. */
  get names(): string[] {
    return [...this.#byName.keys()]
  }
}
