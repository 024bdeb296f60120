import type { Claim, Dure, Keyspace, Topic, Tx } from 'dure'
import {
  type AccountEvent,
  accountEvents,
  type Line,
  type OrderEvent,
  orderEvents,
} from '../common/contract.ts'
import { Refusal, type RefusalCode } from '../common/refusal.ts'
import { KEEP_MS } from '../common/settings.ts'
import type { City } from './cities.ts'

export interface Order {
  readonly id: string
  readonly customer: string
  readonly lines: readonly Line[]
  readonly total: number
  readonly city: City
  readonly placedAtMs: number
  readonly traceId?: string | undefined
  /** An order is `open` until its saga has done everything, or has undone everything. */
  readonly state: 'open' | 'shipped' | 'cancelled'
  /** Why the order was refused. It is absent if an operator cancelled the saga. */
  readonly reason?: RefusalCode
}

/** The orders, and this service's copy of who may place one. */
export class Orders {
  readonly rows: Keyspace<Order>
  /** Follows the user service's events, so that orders are accepted while that service is down. */
  readonly buyers: Keyspace<'open' | 'closed'>
  readonly #dure: Dure
  readonly #events: Topic<OrderEvent>
  readonly #accountEvents: Topic<AccountEvent>

  constructor(dure: Dure) {
    this.#dure = dure
    this.rows = dure.keyspace<Order>('shop-orders', {
      indexes: {
        customer: { by: (order) => [order.customer, order.placedAtMs] },
        openSince: { by: (order) => (order.state === 'open' ? order.placedAtMs : undefined) },
      },
    })
    this.buyers = dure.keyspace('shop-buyers')
    this.#events = orderEvents(dure)
    this.#accountEvents = accountEvents(dure)
  }

  async get(id: string): Promise<Order | undefined> {
    return (await this.rows.get(id)).value
  }

  async newestOf(customer: string): Promise<Order[]> {
    const { entries } = await this.rows
      .index('customer')
      .list({ prefix: [customer], reverse: true, limit: 10 })
    return entries.map(({ value }) => value)
  }

  async oldestOpen(beforeMs: number): Promise<Order[]> {
    const { entries } = await this.rows.index('openSince').list({ to: beforeMs })
    return entries.map(({ value }) => value)
  }

  async add(tx: Tx, order: Order): Promise<void> {
    if ((await tx.get(this.buyers, order.customer)).value !== 'open')
      throw new Refusal('conflict', `the account ${order.customer} is closed`)
    tx.put(this.rows, order.id, order)
  }

  /**
   * An order ends in the commit that publishes its event (transactional outbox). `holding` fences the write: a step that
   * another worker has taken over can no longer change the order.
   */
  update(id: string, change: Partial<Pick<Order, 'state' | 'reason'>>, holding: Claim): Promise<void> {
    return this.#dure.transact(
      async (tx) => {
        const { value: before } = await tx.get(this.rows, id)
        if (before === undefined || before.state === 'cancelled') return
        const order = { ...before, ...change }
        tx.put(this.rows, id, order)
        if (order.state !== before.state && order.state !== 'open')
          tx.publish(this.#events, { type: order.state, order: id, customer: order.customer })
      },
      { holding },
    )
  }

  admitBuyer(customer: string): Promise<void> {
    return this.#dure.transact(async (tx) => {
      if (!(await tx.get(this.buyers, customer)).exists) tx.put(this.buyers, customer, 'open')
    })
  }

  /** Deletes a customer's orders. It throws while one is open, so call it again later. */
  async eraseBuyer(customer: string): Promise<void> {
    await this.buyers.put(customer, 'closed')
    for (let page = await this.newestOf(customer); page.length > 0; page = await this.newestOf(customer)) {
      await this.#deleteEnded(page.map(({ id }) => id))
    }
    await this.#dure.transact((tx) => {
      tx.put(this.buyers, customer, 'closed', { ttlMs: KEEP_MS })
      tx.publish(this.#accountEvents, { type: 'erased', customer })
    })
  }

  #deleteEnded(ids: readonly string[]): Promise<void> {
    return this.#dure.transact(async (tx) => {
      const open = (await tx.get(this.rows, ids)).find(({ value }) => value?.state === 'open')?.value
      if (open) throw new Error(`the account ${open.customer} is erased after its order ${open.id} has ended`)
      for (const id of ids) tx.delete(this.rows, id)
    })
  }
}
