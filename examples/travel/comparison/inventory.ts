import type { Dure, Keyspace, Tx } from 'dure'

export const providers = ['hotel', 'airline', 'bank'] as const
export type Provider = (typeof providers)[number]

/** Each provider has one item left: a room, a seat, or the money for one trip. */
export interface Item {
  readonly state: 'free' | 'reserved' | 'sold'
  readonly tripId: string | null
}

const FREE: Item = { state: 'free', tripId: null }

/** One provider's item, as a customer reaches it without the agency. */
export interface Inventory {
  /** Returns the committed item. */
  read(): Promise<Item>
  /** Whether an unfinished transaction makes writers of the item wait. */
  isLocked(): Promise<boolean>
  /** Sells the item in one local transaction. Returns false if it is not free. */
  sell(tripId: string): Promise<boolean>
}

/** An item in the provider's own Dure store. */
export class StoredInventory implements Inventory {
  readonly #dure: Dure
  readonly #items: Keyspace<Item>
  readonly #key: string

  constructor(dure: Dure, key: string) {
    this.#dure = dure
    this.#items = dure.keyspace<Item>('items')
    this.#key = key
  }

  /** Reserves or sells the item. Returns false if another trip has it. */
  async take(tx: Tx, tripId: string, state: 'reserved' | 'sold'): Promise<boolean> {
    const { value: item = FREE } = await tx.get(this.#items, this.#key)
    if (item.state !== 'free' && item.tripId !== tripId) return false
    tx.put(this.#items, this.#key, { state, tripId })
    return true
  }

  /** Frees the item, if this trip has it. */
  async release(tx: Tx, tripId: string): Promise<void> {
    const { value: item = FREE } = await tx.get(this.#items, this.#key)
    if (item.tripId === tripId) tx.put(this.#items, this.#key, FREE)
  }

  async read(): Promise<Item> {
    return (await this.#items.get(this.#key)).value ?? FREE
  }

  /** These transactions are optimistic, and each commits within its request, so none leaves a lock. */
  async isLocked(): Promise<boolean> {
    return false
  }

  sell(tripId: string): Promise<boolean> {
    return this.#dure.transact((tx) => this.take(tx, tripId, 'sold'))
  }
}
