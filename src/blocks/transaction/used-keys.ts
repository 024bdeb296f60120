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
  /** Undefined until the store was asked. */
  answered: Promise<void> | undefined
  /** Undefined until the store has answered. */
  stored: Stored | undefined
  isWritten = false
  /** What is written; undefined for a deletion. */
  value: Uint8Array | Promise<Uint8Array> | undefined
  ttlMs: number | undefined

  constructor(keyspace: string, name: string, key: Uint8Array) {
    this.keyspace = keyspace
    this.name = name
    this.key = key
  }
}

/** Among this many keys a loop finds one sooner than a map does. */
const FEW = 8

/** The keys of one run of a function, each once. */
export class UsedKeys {
  readonly #all: UsedKey[] = []
  /** Those beyond the first few. No name of a keyspace has a blank. */
  #others: Map<string, UsedKey> | undefined

  /** `encode` throws for a name that is no key. */
  use(keyspace: string, name: string, encode: (name: string) => Uint8Array): UsedKey {
    const all = this.#all
    for (let i = 0; i < all.length && i < FEW; i++) {
      if (all[i]!.name === name && all[i]!.keyspace === keyspace) return all[i]!
    }
    const used = new UsedKey(keyspace, name, encode(name))
    if (all.length >= FEW) {
      this.#others ??= new Map()
      const id = `${keyspace} ${name}`
      const known = this.#others.get(id)
      if (known !== undefined) return known
      this.#others.set(id, used)
    }
    all.push(used)
    return used
  }

  /** Without their keyspaces. */
  get names(): string[] {
    return this.#all.map(({ name }) => name)
  }
}
