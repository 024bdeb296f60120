// The application of the growth test. Each order has a job, an event and a saga, whose effects are rows of its store.
import type { Dure } from '../../../src/entries/index.ts'
import { openStores, type Store } from '../../../src/entries/postgres.ts'
import { STORES } from './sequence.ts'

export type Urls = Readonly<Record<string, string>>
export type OrderStores = Awaited<ReturnType<typeof openOrderStores>>

export interface Order {
  readonly tenant: string
  readonly id: number
}

export const EFFECTS = ['job', 'event', 'first step', 'last step'] as const
export const TABLES = `create table orders (tenant text, id int);
  create table effects (tenant text, id int, kind text, position serial);
  create table migrations (version int)`
const PATIENT = { retryForMs: 3_600_000, backoffMs: 200 }

function setup(dure: Dure, store: Store) {
  const record = (kind: (typeof EFFECTS)[number], { tenant, id }: Order, claim: never) =>
    store.transaction(async (tx) => {
      await tx.query('insert into effects values ($1, $2, $3)', [tenant, id, kind])
      await dure.transact((t) => t.confirm(claim), { tx })
    })
  const key = ({ tenant }: Order) => tenant
  const jobs = dure.queue<Order>('jobs', { key, perKey: { concurrency: 1 } })
  const events = dure.topic<Order>('events', { key })
  const saga = dure.saga(
    'saga',
    async (steps, order: Order) => {
      await steps.step('first', (step) => record('first step', order, step as never))
      await steps.sleep('pause', 1_000)
      await steps.step('last', (step) => record('last step', order, step as never))
    },
    { retryForMs: PATIENT.retryForMs },
  )
  const work = () =>
    Promise.all([
      jobs.work((job) => record('job', job.data, job as never), PATIENT),
      events.subscribe('audit', (event) => record('event', event.data, event as never), PATIENT),
      saga.work(),
    ])
  return { jobs, events, saga, work }
}

export const openOrderStores = (servers: Urls) =>
  openStores({
    servers,
    count: STORES.length,
    setup,

    logger: { warn() {}, error() {} },
  })
