import type { Dure } from 'dure'
import { testPostgres } from 'dure/testing'
import { ServiceProcess } from '../service-process.ts'
import { openAt } from '../store.ts'
import { type Trip, tripOf } from '../trip.ts'
import { waitUntil } from '../wait-until.ts'
import { type Method, methods } from './agency.ts'
import { type HttpProviders, startHttpProviders } from './http-providers.ts'
import { type Inventory, type Item, type Provider, providers } from './inventory.ts'
import { createSqlProviders, type SqlProviders } from './sql-providers.ts'

const IVAN: Trip = { id: 'ivan-1', guest: 'ivan', card: 'full' }
const JUDY_ID = 'judy-1'

export type ItemStatus = Item['state'] | 'locked'

/** What one method leaves behind while the agency is down. */
export interface Outage {
  readonly items: Readonly<Record<Provider, ItemStatus>>
  /** The state of the room, as Judy reads it. */
  readonly roomSeen: Item['state']
}

export interface Ending {
  readonly judyWaitedMs: number
  readonly wasJudyAnsweredInOutage: boolean
  readonly hasJudyRoom: boolean
  /** The time from the crash until nothing is pending any more. */
  readonly endedAfterMs: number
  /** The number of providers that have sold their item to Ivan. */
  readonly soldToIvan: number
  readonly roomOwner: 'ivan' | 'judy' | 'nobody'
}

interface Answer {
  readonly isSold: boolean
  readonly waitedMs: number
  readonly wasInOutage: boolean
}

interface Dependencies {
  readonly dure: Dure
  readonly agency: ServiceProcess
  readonly sql: SqlProviders
  readonly http: HttpProviders
  readonly resources: AsyncDisposable
}

async function recordOf<Key extends string, Value>(
  keys: readonly Key[],
  valueFor: (key: Key) => Promise<Value>,
): Promise<Record<Key, Value>> {
  return Object.fromEntries(await Promise.all(keys.map(async (key) => [key, await valueFor(key)])))
}

/** Books one trip by all three methods side by side, each on its own items. Call its methods in their order. */
export class CrashExperiment implements AsyncDisposable {
  readonly #system: Dependencies
  #crashedAtMs = 0

  static async start(): Promise<CrashExperiment> {
    await using stack = new AsyncDisposableStack()
    // One server has the three databases of two-phase commit, and the agency's store.
    const server = stack.use(await testPostgres())
    const dure = stack.use(await openAt(server.urls))
    const sql = stack.use(await createSqlProviders(server.urls[0]!))
    const http = stack.use(await startHttpProviders(dure))
    const agency = stack.use(new ServiceProcess('comparing-agency', server.urls))
    await agency.start()
    return new CrashExperiment({ dure, agency, sql, http, resources: stack.move() })
  }

  private constructor(system: Dependencies) {
    this.#system = system
  }

  /** Ivan books, and the agency is killed while each of his three bookings waits for the bank. */
  async crashWhileBooking(): Promise<Record<Method, Outage>> {
    const { agency, sql, http } = this.#system
    const book = async (method: Method): Promise<never> => {
      const response = await fetch(`${agency.url}/${method}`, { method: 'POST', body: JSON.stringify(IVAN) })
      throw new Error(`the booking by ${method} ended before the crash: ${await response.text()}`)
    }
    const hasReachedBank = async (method: Method): Promise<boolean> =>
      method === 'two-phase'
        ? (await sql.countPrepared()) === 2 && (await sql.isBlocked('bank'))
        : (await this.#inventoryOf('bank', method).read()).state !== 'free'
    // The crash breaks off Ivan's requests. They have lost the race by then, so those errors are ignored.
    await Promise.all(
      methods.map((method) =>
        Promise.race([book(method), waitUntil(`${method} reaches the bank`, () => hasReachedBank(method))]),
      ),
    )
    await agency.end('SIGKILL')
    this.#crashedAtMs = performance.now()

    http.releaseBank()
    await sql.releaseBank()
    await waitUntil('the bank has voted', async () => (await sql.countPrepared()) === providers.length)
    return recordOf(methods, async (method) => ({
      items: await recordOf(providers, (provider) => this.#statusOf(provider, method)),
      roomSeen: (await this.#inventoryOf('hotel', method).read()).state,
    }))
  }

  /** Judy asks the hotel for the room. Once each of her requests is answered or blocked, a new agency starts. */
  async askAndRecover(): Promise<Record<Method, Ending>> {
    const { agency, sql } = this.#system
    const answered = new Set<Method>()
    let isOutage = true
    const ask = async (method: Method): Promise<Answer> => {
      const askedAtMs = performance.now()
      const isSold = await this.#inventoryOf('hotel', method).sell(JUDY_ID)
      answered.add(method)
      return { isSold, waitedMs: performance.now() - askedAtMs, wasInOutage: isOutage }
    }
    const restart = async (): Promise<void> => {
      await waitUntil("Judy's requests are answered or blocked", async () => {
        const blocked = (await sql.isBlocked('hotel')) ? 1 : 0
        return answered.size + blocked === methods.length
      })
      isOutage = false
      await agency.start()
    }
    const [endings] = await Promise.all([
      recordOf(methods, (each) => this.#endingOf(each, ask(each))),
      restart(),
    ])
    return endings
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#system.resources[Symbol.asyncDispose]()
  }

  async #endingOf(method: Method, asked: Promise<Answer>): Promise<Ending> {
    const ended = waitUntil(`the booking by ${method} has ended`, () => this.#hasEnded(method))
    const [answer, endedAtMs] = await Promise.all([asked, ended.then(() => performance.now())])
    const items = await recordOf(providers, (provider) => this.#inventoryOf(provider, method).read())
    const isIvans = ({ state, tripId }: Item): boolean => state === 'sold' && tripId === IVAN.id
    return {
      judyWaitedMs: answer.waitedMs,
      wasJudyAnsweredInOutage: answer.wasInOutage,
      hasJudyRoom: answer.isSold,
      endedAfterMs: endedAtMs - this.#crashedAtMs,
      soldToIvan: Object.values(items).filter(isIvans).length,
      roomOwner: isIvans(items.hotel) ? 'ivan' : items.hotel.tripId === JUDY_ID ? 'judy' : 'nobody',
    }
  }

  async #hasEnded(method: Method): Promise<boolean> {
    switch (method) {
      case 'two-phase':
        return (await this.#system.sql.countPrepared()) === 0
      case 'tcc': {
        const statuses = await Promise.all(providers.map((provider) => this.#statusOf(provider, method)))
        return !statuses.includes('reserved')
      }
      case 'saga':
        return (await tripOf(this.#system.dure).get(IVAN.id).state())?.endedAtMs !== undefined
    }
  }

  async #statusOf(provider: Provider, method: Method): Promise<ItemStatus> {
    const inventory = this.#inventoryOf(provider, method)
    return (await inventory.isLocked()) ? 'locked' : (await inventory.read()).state
  }

  #inventoryOf(provider: Provider, method: Method): Inventory {
    const { sql, http } = this.#system
    return method === 'two-phase' ? sql.inventoryOf(provider) : http.inventoryOf(provider, method)
  }
}
