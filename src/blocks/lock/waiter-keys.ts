import { text } from '../../foundation/bytes.ts'
import { type Namespace, waiterKey } from './waiter.ts'

const NAMES_MAX = 1_000

/**
 * Allocates the row keys of this process's waiters, and reuses them for the same lock name. A range read has to skip
 * the tombstones of deleted rows until the store has flushed them. With a new key each time, a lock that is acquired a
 * thousand times a second would accumulate that many tombstones in its queue.
 */
export class WaiterKeys {
  readonly #namespace: Namespace
  readonly #newId: () => string
  /** Reusable keys by lock name, least recently used first. */
  readonly #free = new Map<string, Uint8Array[]>()

  constructor(namespace: Namespace, newId: () => string) {
    this.#namespace = namespace
    this.#newId = newId
  }

  allocate(name: string): Uint8Array {
    const free = this.#free.get(name)
    const key = free?.pop()
    if (free?.length === 0) this.#free.delete(name)
    return key ?? waiterKey(this.#namespace, name, this.#newId())
  }

  /** Makes a key reusable. Its row must not exist, and no write to it may be in flight. */
  recycle(key: Uint8Array): void {
    const whole = text(key)
    const name = whole.slice(this.#namespace.length + 1, whole.lastIndexOf('\0'))
    const free = this.#free.get(name) ?? []
    free.push(key)
    this.#free.delete(name)
    this.#free.set(name, free)
    if (this.#free.size > NAMES_MAX) this.#free.delete(this.#free.keys().next().value!)
  }
}
