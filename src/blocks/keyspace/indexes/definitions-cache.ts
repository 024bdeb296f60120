import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'

/** How long a handle without indexes may miss a unique index that another client has just stored. */
export const DEFINITIONS_TTL_MS = 5_000

interface Cached {
  /** The names of the keyspace's unique indexes. */
  readonly names: readonly string[]
  readonly readAtMs: number
}

const caches = new WeakMap<KeyValueStore, DefinitionsCache>()

/** The unique indexes of a store's keyspaces. All handles share it, because a program may open one per request. */
export class DefinitionsCache {
  /** Ordered by age, so that expired keyspaces are removed from its start. */
  readonly #cached = new Map<string, Cached>()
  readonly #reads = new Map<string, Promise<readonly string[]>>()

  static of(store: KeyValueStore): DefinitionsCache {
    return caches.getOrInsertComputed(store, () => new DefinitionsCache())
  }

  get(keyspace: string, nowMs: number): Cached | undefined {
    const cached = this.#cached.get(keyspace)
    return cached !== undefined && nowMs - cached.readAtMs < DEFINITIONS_TTL_MS ? cached : undefined
  }

  set(keyspace: string, cached: Cached): void {
    this.#cached.delete(keyspace)
    for (const name of this.#cached.keys()) {
      if (this.get(name, cached.readAtMs) !== undefined) break
      this.#cached.delete(name)
    }
    this.#cached.set(keyspace, cached)
  }

  /** The read that is in flight, if any. */
  reading(keyspace: string): Promise<readonly string[]> | undefined {
    return this.#reads.get(keyspace)
  }

  /** Shares a read with other callers, and caches its result unless the keyspace is forgotten meanwhile. */
  share(keyspace: string, read: Promise<Cached>): Promise<readonly string[]> {
    const isCurrent = (): boolean => this.#reads.get(keyspace) === shared
    const shared: Promise<readonly string[]> = read
      .then((cached) => {
        if (isCurrent()) this.set(keyspace, cached)
        return cached.names
      })
      .finally(() => isCurrent() && this.#reads.delete(keyspace))
    this.#reads.set(keyspace, shared)
    return shared
  }

  forget(keyspace: string): void {
    this.#cached.delete(keyspace)
    this.#reads.delete(keyspace)
  }
}
