import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type JsonClient, jsonClient } from '../../examples/shop/common/json-client.ts'
import { Refusal } from '../../examples/shop/common/refusal.ts'
import { type ServiceName, serviceNames } from '../../examples/shop/common/service.ts'
import { ServiceProcess } from '../../examples/shop/demo/service-process.ts'
import type { Order } from '../../examples/shop/order/orders.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { figuresTable } from '../report/figures-table.ts'
import { formatNumber } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const ROUNDS = { full: 41, normal: 21, quick: 5 } as const
const CUSTOMERS = 50
const ORDERS = 100
const IN_FLIGHT = 32
const POLL_MS = 20
/** More items and coins than a run needs. */
const PLENTY = 1_000_000

/** Compares the rate of shipped orders in two shops with tracing and one without. */
export async function traces(settings: Settings): Promise<Report> {
  await using cleanup = new AsyncDisposableStack()
  const shops = new Map<string, Shop>()
  for (const name of ['without', 'sendTraces', 'SDK']) {
    const directory = join(settings.directory, name)
    const cluster = cleanup.use(await ProcessCluster.start({ nodeCount: 1, clusterId: 'shop', directory }))
    const args = cluster.addresses.map((address) => `--connect=${address}`)
    if (name !== 'without') args.push(`--traces=http://${cluster.httpAddresses[0]}/v1/traces`)
    if (name === 'SDK') args.push('--sdk')
    const services = serviceNames.map((service) => cleanup.use(new ServiceProcess(service, { args })))
    await Promise.all(services.map((service) => service.start()))
    const shop = new Shop(services)
    await shop.open()
    // Warms up the JIT compiler.
    for (let round = 0; round < 5; round++) await shop.sell()
    shops.set(name, shop)
  }
  const rates = new Map([...shops.keys()].map((name) => [name, [] as number[]]))
  const rounds = settings.rounds ?? ROUNDS[settings.mode]
  for (let round = 0; round < rounds; round++) {
    // Rotates the order, so that each shop runs in each position equally often.
    const first = round % shops.size
    const inTurn = [...shops, ...shops].slice(first, first + shops.size)
    for (const [name, shop] of inTurn) rates.get(name)!.push(await shop.sell())
    settings.progress(
      `round ${round + 1}: ${[...rates].map(([name, each]) => `${name} ${formatNumber(each.at(-1)!)}/s`).join(', ')}`,
    )
  }
  // All rounds count: spans are sent in batches, and a median could leave out the rounds that pay for them.
  const overall = (each: number[]): number => each.length / each.reduce((sum, rate) => sum + 1 / rate, 0)
  const [without, sendTraces, SDK] = [...rates.values()].map(overall) as [number, number, number]
  const table = figuresTable('shop', 'orders per second', { without, sendTraces, SDK })
  return {
    benchmark: 'traces',
    data: Object.fromEntries(rates),
    text: `${table}\n\nWith sendTraces: ${formatNumber(sendTraces / without)} × the orders. With OpenTelemetry's SDK: ${formatNumber(SDK / without)} ×.`,
  }
}

class Shop {
  readonly #services: readonly ServiceProcess[]
  #placed = 0

  constructor(services: readonly ServiceProcess[]) {
    this.#services = services
  }

  /** Each customer gets a product of their own, so that concurrent orders do not contend for one stock level. */
  async open(): Promise<void> {
    const product = { name: { en: 'Tea', ko: '차' }, price: 1, shelfSize: PLENTY }
    for (let number = 0; number < CUSTOMERS; number++) {
      const customer = `c-${number}`
      await this.#client('catalogue')('PUT', `/products/tea/${customer}`, product)
      await this.#client('user')('PUT', `/customers/${customer}`, {
        name: customer,
        email: `${customer}@example.com`,
      })
      await untilFound(() =>
        this.#client('payment')('PUT', `/wallets/${customer}/deposits/first`, { coins: PLENTY }),
      )
    }
  }

  /** Returns the number of orders shipped per second. */
  async sell(): Promise<number> {
    const beganMs = performance.now()
    const first = this.#placed
    const last = first + ORDERS
    const place = async (): Promise<void> => {
      while (this.#placed < last) {
        const number = this.#placed++
        const customer = `c-${number % CUSTOMERS}`
        const order = { customer, lines: [{ sku: `tea/${customer}`, count: 1 }], city: 'KR/Seoul' }
        await untilFound(() => this.#client('order')('PUT', `/orders/o-${number}`, order))
      }
    }
    await Promise.all(Array.from({ length: IN_FLIGHT }, place))
    for (let number = last - 1; number >= first; number--) await this.#untilShipped(`o-${number}`)
    return (ORDERS * 1_000) / (performance.now() - beganMs)
  }

  async #untilShipped(id: string): Promise<void> {
    for (;;) {
      const { state, reason } = await this.#client('order')<Order>('GET', `/orders/${id}`)
      if (state === 'shipped') return
      if (state === 'cancelled') throw new Error(`the order ${id} should ship, and was cancelled: ${reason}`)
      await sleep(POLL_MS)
    }
  }

  #client(name: ServiceName): JsonClient {
    const { url } = this.#services.find((service) => service.name === name)!
    return jsonClient((path, init) => fetch(url + path, init))
  }
}

/** A new wallet or price is not found until its event has been handled. */
async function untilFound(request: () => Promise<unknown>): Promise<unknown> {
  for (;;) {
    try {
      return await request()
    } catch (error) {
      if (!(error instanceof Refusal && error.code === 'not-found')) throw error
      await sleep(POLL_MS)
    }
  }
}
