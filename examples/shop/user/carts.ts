import type { Dure, Keyspace, ReadSession } from 'dure'
import type { Line } from '../common/contract.ts'
import { createLeaderless } from '../common/store.ts'

interface SessionOptions {
  /** A read in a session sees its earlier saves, whichever nodes have taken them (read-your-writes). */
  readonly session: ReadSession
}

const ABANDONED_AFTER_MS = 7 * 24 * 3_600_000

/**
 * Carts stay writable on every side of a network partition. The price is that the later of two concurrent saves wins,
 * and that a read may miss a save of another session. An order therefore names its own lines, and does not rely on the
 * stored cart.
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

  async get(customer: string, options?: SessionOptions): Promise<Line[]> {
    return (await this.#carts.get(customer, options)).value ?? []
  }

  async save(customer: string, lines: Line[], options?: SessionOptions): Promise<void> {
    if (lines.length === 0) await this.#carts.delete(customer, options)
    else await this.#carts.put(customer, lines, { ...options, ttlMs: ABANDONED_AFTER_MS })
  }
}
