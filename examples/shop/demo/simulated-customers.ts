import { randomBytes, randomInt } from 'node:crypto'
import type { JsonClient } from '../common/json-client.ts'
import { Refusal } from '../common/refusal.ts'
import { KEEP_MS } from '../common/settings.ts'
import type { ListedCity } from '../order/cities.ts'
import type { NewOrder } from '../order/order-service.ts'
import type { Order } from '../order/orders.ts'
import { sampleProducts, sampleReviews } from './sample-data.ts'

interface Shopper {
  readonly id: string
  readonly email: string
  ordersLeft: number
  /** Chosen at the sign-up. */
  city?: string
  /** It is sent again with the same id until the shop says that it has ended. */
  order?: { readonly id: string; readonly body: NewOrder } | undefined
}

const PREFIX = 'sim-'
/** Each waits for an order to end before placing the next, so an outage causes a bounded backlog. */
const SHOPPERS = 20
const BOUNCING_ADDRESS_EVERY = 15
const REVIEW_EVERY_TURNS = 20
const CLOSE_EVERY_TURNS = 30

const newId = (): string => randomBytes(6).toString('hex')
const anyOf = <Item>(items: readonly Item[]): Item => items[randomInt(items.length)]!

/** Customers who sign up, order for a few minutes, and later close their accounts, which deletes their data. */
export class SimulatedCustomers {
  readonly #api: JsonClient
  readonly #userService: JsonClient
  readonly #active = new Set<string>()
  readonly #waiting: Shopper[] = []
  #turns = 0
  #arrivals = 0
  #reviews = 0

  /** `api` calls the gateway. `userService` lists the accounts, including those of an earlier run. */
  constructor(api: JsonClient, userService: JsonClient) {
    this.#api = api
    this.#userService = userService
  }

  /** Lets the next customer order. Turns may overlap. If one throws, its customer continues in a later turn. */
  async takeTurn(): Promise<void> {
    const turn = this.#turns++
    await Promise.all([
      this.#serveNext(),
      (turn < sampleReviews.length || turn % REVIEW_EVERY_TURNS === 0) && this.#review(),
      turn % CLOSE_EVERY_TURNS === CLOSE_EVERY_TURNS - 1 && this.#closeOldAccounts(),
    ])
  }

  async #serveNext(): Promise<void> {
    const shopper = this.#active.size < SHOPPERS ? this.#newShopper() : this.#waiting.shift()
    if (shopper === undefined) return
    try {
      await this.#shop(shopper)
    } catch (error) {
      // Repeating a refused request would not help, so the customer leaves.
      if (error instanceof Refusal) this.#active.delete(shopper.id)
      throw error
    } finally {
      if (this.#active.has(shopper.id)) this.#waiting.push(shopper)
    }
  }

  #newShopper(): Shopper {
    const id = PREFIX + newId()
    this.#active.add(id)
    return ++this.#arrivals % BOUNCING_ADDRESS_EVERY === 3
      ? { id, email: `${id}@mail.invalid`, ordersLeft: 1 }
      : { id, email: `${id}@example.com`, ordersLeft: randomInt(6, 18) }
  }

  async #shop(shopper: Shopper): Promise<void> {
    const { id: customer, email } = shopper
    if (shopper.city === undefined) {
      await this.#api('PUT', `/customers/${customer}`, { name: 'Simulated customer', email })
      shopper.city = anyOf(await this.#api<ListedCity[]>('GET', '/cities')).key
    }
    if (shopper.order !== undefined) {
      const { state, reason } = await this.#api<Order>(
        'PUT',
        `/orders/${shopper.order.id}`,
        shopper.order.body,
      )
      if (state === 'open') return
      shopper.order = undefined
      if (--shopper.ordersLeft === 0 || reason === 'undeliverable' || reason === 'insufficient-funds') {
        this.#active.delete(customer)
        return this.#serveNext()
      }
    }
    const skus = Array.from({ length: anyOf([1, 1, 1, 2]) }, () => anyOf(Object.keys(sampleProducts)))
    const lines = Array.from(new Set(skus), (sku) => ({ sku, count: anyOf([1, 1, 2]) }))
    await this.#api('PUT', `/carts/${customer}`, lines)
    shopper.order = { id: `o-${newId()}`, body: { customer, lines, city: shopper.city } }
    await this.#api('PUT', `/orders/${shopper.order.id}`, shopper.order.body)
  }

  async #review(): Promise<void> {
    const number = this.#reviews++ % sampleReviews.length
    await this.#api('PUT', `/reviews/${PREFIX}${number}`, sampleReviews[number])
  }

  async #closeOldAccounts(): Promise<void> {
    type Page = { customers: { id: string; joinedAtMs: number }[] }
    const { customers } = await this.#userService<Page>('GET', `/customers?prefix=${PREFIX}`)
    for (const { id, joinedAtMs } of customers) {
      if (joinedAtMs < Date.now() - KEEP_MS && !this.#active.has(id))
        await this.#api('DELETE', `/customers/${id}`)
    }
  }
}
