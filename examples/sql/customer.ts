import type { Hono } from 'hono'

export const CUSTOMERS = 300
const AT_ONCE = 10
const PRODUCTS = ['tea', 'rice', 'tea', 'kimchi']

/** Counts the customers who cannot find the order that they have just placed. */
export async function missing(processes: readonly Hono[], name: string): Promise<number> {
  let count = 0
  const visit = async (lane: number) => {
    for (let i = lane; i < CUSTOMERS; i += AT_ONCE) {
      if (!(await new Customer(processes, `${name}-${i}`).order(PRODUCTS[i % PRODUCTS.length]!))) count++
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE }, (_, lane) => visit(lane)))
  return count
}

/** Simulates a browser: it keeps cookies, and each request may reach a different shop process. */
class Customer {
  readonly #processes: readonly Hono[]
  readonly #name: string
  #cookie = ''
  #requests = 0

  constructor(processes: readonly Hono[], name: string) {
    this.#processes = processes
    this.#name = name
  }

  /** Places an order and returns whether it is visible immediately. After an error, the customer repeats the request. */
  async order(product: string): Promise<boolean> {
    const path = `/orders/${this.#name}/${crypto.randomUUID()}/${product}`
    while ((await this.#ask('POST', path)).status !== 201);
    const orders = (await (await this.#ask('GET', `/orders/${this.#name}`)).json()) as { product: string }[]
    return orders.some((order) => order.product === product)
  }

  async #ask(method: string, path: string): Promise<Response> {
    const process = this.#processes[this.#requests++ % this.#processes.length]!
    const response = await process.request(path, { method, headers: { cookie: this.#cookie } })
    const [cookie] = response.headers.getSetCookie()
    if (cookie !== undefined) this.#cookie = cookie.split(';')[0]!
    return response
  }
}
