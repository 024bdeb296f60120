import { type Dure, DureError, type Keyspace } from 'dure'

const ATTEMPTS = 5
const CALL = { timeoutMs: 2_000 }

interface Movement {
  readonly sku: string
  /** Positive for a delivery, negative for a sale. */
  readonly count: number
}

/** Keeps selling on every side of a network partition, so it may oversell. `auditStock` detects that. */
export class EventualStock {
  /** The source of truth. Each movement has its own key, so no write overwrites another. */
  readonly movements: Keyspace<Movement>
  /** Cached counts. They are fast to read, but only one of two concurrent updates survives. */
  readonly shelves: Keyspace<number>

  constructor(dure: Dure) {
    this.movements = dure.keyspace('movements')
    this.shelves = dure.keyspace('shelves')
  }

  /** Every node gets a replica, so that it can sell while isolated. */
  static async create(dure: Dure, nodes: number): Promise<void> {
    for (const name of ['movements', 'shelves'])
      await dure.createKeyspace(name, { copies: nodes, write: 1, read: 1 })
  }

  async deliver(sku: string, count: number, delivery: string): Promise<void> {
    await this.#move(`delivery/${delivery}/${sku}`, { sku, count })
  }

  sell(sku: string, order: string): Promise<boolean> {
    return this.#move(`sale/${order}/${sku}`, { sku, count: -1 })
  }

  async left(sku: string): Promise<number> {
    return (await retried(() => this.shelves.get(sku, CALL))).value ?? 0
  }

  async #move(id: string, { sku, count }: Movement): Promise<boolean> {
    if ((await retried(() => this.movements.get(id, CALL))).exists) return true
    const left = (await this.left(sku)) + count
    if (count < 0 && left < 0) return false
    await retried(() => this.movements.put(id, { sku, count }, CALL))
    await retried(() => this.shelves.put(sku, left, CALL))
    return true
  }
}

/** Use only for idempotent calls. */
async function retried<Result>(call: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call()
    } catch (error) {
      if (attempt === ATTEMPTS || !(error instanceof DureError && error.retryable)) throw error
    }
  }
}
