import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ServiceProcess } from '../../examples/shop/processes.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { figuresTable } from '../report/figures-table.ts'
import { formatNumber } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const ROUNDS = { full: 41, normal: 21, quick: 5 } as const
const CUSTOMERS = 50
const ORDERS = 100
const IN_FLIGHT = 32

/** Compares the rate of completed (paid or declined) orders in two shops with tracing and one without. */
export async function traces(settings: Settings): Promise<Report> {
  await using cleanup = new AsyncDisposableStack()
  const shops = new Map<string, Shop>()
  for (const name of ['without', 'sendTraces', 'SDK']) {
    const directory = join(settings.directory, name)
    const cluster = cleanup.use(await ProcessCluster.start({ nodeCount: 1, clusterId: 'shop', directory }))
    const options = name === 'without' ? [] : ['--traces', `http://${cluster.httpAddresses[0]}/v1/traces`]
    if (name === 'SDK') options.push('--sdk')
    const start = async (service: string): Promise<ServiceProcess> => {
      const started = cleanup.use(new ServiceProcess(service, cluster.addresses, undefined, options))
      await started.start()
      return started
    }
    const [user, order, payment] = await Promise.all(['user', 'order', 'payment'].map(start))
    const shop = new Shop(user!, order!, payment!)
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
  readonly #user: ServiceProcess
  readonly #order: ServiceProcess
  readonly #payment: ServiceProcess
  #placed = 0

  constructor(user: ServiceProcess, order: ServiceProcess, payment: ServiceProcess) {
    this.#user = user
    this.#order = order
    this.#payment = payment
  }

  /** Resolves once every customer has a wallet. */
  async open(): Promise<void> {
    for (let customer = 0; customer < CUSTOMERS; customer++) {
      await this.#user.ask('PUT', `/customers/c-${customer}`)
      await until(() =>
        this.#payment.ask('GET', `/wallets/c-${customer}`).then(
          () => true,
          () => false,
        ),
      )
    }
  }

  /** Returns the number of orders completed per second. */
  async sell(): Promise<number> {
    const beganMs = performance.now()
    const first = this.#placed
    const last = first + ORDERS
    const place = async (): Promise<void> => {
      while (this.#placed < last) {
        const number = this.#placed++
        const order = { customer: `c-${number % CUSTOMERS}`, item: 'tea', price: 1 }
        await this.#order.ask('PUT', `/orders/o-${number}`, order)
      }
    }
    await Promise.all(Array.from({ length: IN_FLIGHT }, place))
    for (let number = last - 1; number >= first; number--) {
      await until(async () => {
        const { state } = await this.#order.ask<{ readonly state: string }>('GET', `/orders/o-${number}`)
        return state !== 'placed'
      })
    }
    return (ORDERS * 1_000) / (performance.now() - beganMs)
  }
}

async function until(isSo: () => Promise<boolean>): Promise<void> {
  while (!(await isSo())) await sleep(5)
}
