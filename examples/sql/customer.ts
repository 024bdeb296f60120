import { setTimeout as sleep } from 'node:timers/promises'
import type { Hono } from 'hono'

export const CUSTOMERS = 300
const AT_ONCE = 10
const RETRY_DELAY_MS = 100
const RETRY_FOR_MS = 60_000
const PRODUCTS = ['tea', 'rice', 'tea', 'kimchi']

export interface Visits {
  /** The number of customers who cannot find the order that they have just placed. */
  readonly missing: number
  /** The number of requests that failed and were repeated. */
  readonly retries: number
}

/** Lets each customer place one order, and list it immediately. */
export async function placeOrders(processes: readonly Hono[], name: string): Promise<Visits> {
  const visits = { missing: 0, retries: 0 }
  const visit = async (lane: number): Promise<void> => {
    for (let i = lane; i < CUSTOMERS; i += AT_ONCE) {
      const customer = new Customer(processes, `${name}-${i}`)
      if (!(await customer.order(PRODUCTS[i % PRODUCTS.length]!))) visits.missing++
      visits.retries += customer.retries
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE }, (_, lane) => visit(lane)))
  return visits
}

/** Counts the customers who cannot find the order that they have just placed. */
export async function missing(processes: readonly Hono[], name: string): Promise<number> {
  return (await placeOrders(processes, name)).missing
}

/** Simulates a browser: it keeps cookies, and each request may reach a different shop process. */
class Customer {
  retries = 0
  readonly #processes: readonly Hono[]
  readonly #name: string
  #cookie = ''
  #requests = 0

  constructor(processes: readonly Hono[], name: string) {
    this.#processes = processes
    this.#name = name
  }

  /** Places an order and returns whether it is visible immediately. */
  async order(product: string): Promise<boolean> {
    const path = `/orders/${this.#name}/${crypto.randomUUID()}/${product}`
    await this.#askUntilOk('POST', path)
    const orders = (await (await this.#askUntilOk('GET', `/orders/${this.#name}`)).json()) as {
      product: string
    }[]
    return orders.some((order) => order.product === product)
  }

  async #askUntilOk(method: string, path: string): Promise<Response> {
    const deadlineMs = Date.now() + RETRY_FOR_MS
    for (; ; this.retries++) {
      const response = await this.#ask(method, path)
      if (response.ok) return response
      if (Date.now() > deadlineMs)
        throw new Error(`${method} ${path} still fails after a minute: ${await response.text()}`)
      await sleep(RETRY_DELAY_MS)
    }
  }

  async #ask(method: string, path: string): Promise<Response> {
    const process = this.#processes[this.#requests++ % this.#processes.length]!
    const response = await process.request(path, { method, headers: { cookie: this.#cookie } })
    const [cookie] = response.headers.getSetCookie()
    if (cookie !== undefined) this.#cookie = cookie.split(';')[0]!
    return response
  }
}
