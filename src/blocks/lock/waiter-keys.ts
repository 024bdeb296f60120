import { text } from '../../foundation/bytes.ts'
import { type Space, waiterKey } from './waiter.ts'

const NAMES_MAX = 1_000

/**
 * The keys of this process's places. One that is free again is used again for the same name: the store passes by the traces of deleted
 * rows until it has flushed them, and a lock that is taken a thousand times a second would leave so many in its queue.
 */
export class PlaceKeys {
  readonly #space: Space
  readonly #newId: () => string
  /** By name; who was used last comes last. */
  readonly #free = new Map<string, Uint8Array[]>()

  constructor(space: Space, newId: () => string) {
    this.#space = space
    this.#newId = newId
  }

  take(name: string): Uint8Array {
    const free = this.#free.get(name)
    const key = free?.pop()
    if (free?.length === 0) this.#free.delete(name)
    return key ?? waiterKey(this.#space, name, this.#newId())
  }

  /** No row is there, and no write of it is on its way. */
  giveBack(key: Uint8Array): void {
    const whole = text(key)
    const name = whole.slice(this.#space.length + 1, whole.lastIndexOf('\0'))
    const free = this.#free.get(name) ?? []
    free.push(key)
    this.#free.delete(name)
    this.#free.set(name, free)
    if (this.#free.size > NAMES_MAX) this.#free.delete(this.#free.keys().next().value!)
  }
}
