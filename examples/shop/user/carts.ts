import type { Dure, Keyspace } from 'dure'
import type { Line } from '../common/contract.ts'
import { createLeaderless } from '../common/store.ts'

const ABANDONED_AFTER_MS = 7 * 24 * 3_600_000

/**
 * Carts stay writable on every side of a network partition. The price is that a read may be stale, and that the later
 * of two concurrent saves wins. An order therefore names its own lines, and does not rely on the stored cart.
 */
export class Carts {
  readonly #carts: Keyspace<Line[]>

  private constructor(dure: Dure) {
    this.#carts = dure.keyspace('shop-carts')
  }

  static async open(dure: Dure): Promise<Carts> {
    await createLeaderless(dure, 'shop-carts')
    return new Carts(dure)
  }

  async get(customer: string): Promise<Line[]> {
    return (await this.#carts.get(customer)).value ?? []
  }

  async save(customer: string, lines: Line[]): Promise<void> {
    if (lines.length === 0) await this.#carts.delete(customer)
    else await this.#carts.put(customer, lines, { ttlMs: ABANDONED_AFTER_MS })
  }
}
