import type { KeyValueStore, Queue } from '../../../src/entries/index.ts'
import { defineOffice, HOLD_URL, type Library, type Office, tenantOf } from './office.ts'
import { HOUR_MS } from './shop.ts'
import { forever, hang, until } from './write-shop.ts'

const HALF_HOUR_MS = HOUR_MS / 2
/** These saga handlers hang after their transaction has committed. */
const IN_FLIGHT = ['trip/paying/pay', 'undo trip/undoing/book']

/** Like `writeShop`, for the application of `defineOffice`. */
export async function writeOffice(library: Library, store: KeyValueStore): Promise<void> {
  const seen = new Set<string>()
  const office = defineOffice(library, store, (name) => {
    seen.add(name)
    if (name === 'confirm cup') throw new Error('the warehouse is down')
    return IN_FLIGHT.includes(name) ? forever : undefined
  })
  await office.users.put('ann', { email: 'ann@example.com', age: 41 })
  await office.users.put('bob', { email: 'bob@example.com', age: 29 })
  await office.logins.take('ann', { cost: 2 })
  await writeKeyedJobs(office)
  await writeDebouncedJobs(office)
  await writeSchedules(office)
  await writeSagas(office)
  await writeReservations(office)
  await until('the handlers in flight', () => [...IN_FLIGHT, 'confirm cup'].every((name) => seen.has(name)))
}

/** Adds a job, and runs its first attempt. */
async function attempt(queue: Queue<string, string>, data: string, state: 'done' | 'delayed' | 'failed') {
  await queue.add(data, { idempotencyKey: data })
  await using _ = await queue.work(
    () => (state === 'done' ? `did ${data}` : Promise.reject(new Error('refused'))),
    {
      onError: () => (state === 'failed' ? 'dead-letter' : { retryInMs: HALF_HOUR_MS }),
    },
  )
  await until(`${data} to be ${state}`, async () => (await queue.get(data).state())?.state === state)
}

async function writeKeyedJobs({ hooks, renders }: Office): Promise<void> {
  await attempt(hooks, 'done/1', 'done')
  await attempt(hooks, 'dead/1', 'failed')
  await attempt(hooks, 'retrying/1', 'delayed')
  await hooks.add('running/1')
  // The only slot of each hanging worker stays occupied, so later jobs wait.
  await hang((handler) => hooks.work(handler))
  await hooks.add('waiting/delayed', { delayMs: HALF_HOUR_MS })
  await hooks.add('waiting/1')
  for (const key of ['retrying', 'running', 'waiting']) {
    await hooks.add(`${key}/2`, { idempotencyKey: `${key}/2` })
    await hooks.add(`${key}/3`)
  }
  await hooks.add('waiting/unwanted', { idempotencyKey: 'unwanted' })
  await hooks.add('waiting/cancelled', { idempotencyKey: 'cancelled' })
  await hooks.get('cancelled').cancel('not needed')

  // In `3f3a729`, retries hold all three slots of `full`, and a retry and a running job hold two of `mixed`. In later
  // releases a waiting retry holds no slot, so the other jobs are added only once the worker is occupied.
  for (const data of ['full/1', 'full/2', 'full/3', 'mixed/1']) await attempt(renders, data, 'delayed')
  await renders.add('mixed/2')
  await hang((handler) => renders.work(handler))
  await renders.addMany(['full/4', 'full/5', 'mixed/3', 'mixed/4'])
}

async function writeDebouncedJobs({ search }: Office): Promise<void> {
  const add = (data: string, delayMs: number) =>
    search.add(data, { debounce: { key: tenantOf(data), delayMs } })
  await add('running/1', 10)
  await hang((handler) => search.work(handler))
  for (const data of ['running/2', 'running/3']) await add(data, 10)
  for (const data of ['quiet/1', 'quiet/2', 'busy/1']) await add(data, HALF_HOUR_MS)
}

async function writeSchedules({ digests: { schedules } }: Office): Promise<void> {
  const when = { cron: '20,40 * * * *' }
  await schedules.put('once', when, 'once', { key: 'acme' })
  await schedules.put('all', when, 'all', { catchUp: 'all' })
  await schedules.put('paused', when, 'paused')
  await schedules.pause('paused')
}

async function writeSagas({ trip, booking, pages }: Office): Promise<void> {
  const start = async (id: string, plan: 'child' | 'fan out', step: string) => {
    const run = await trip.start(plan, { id })
    await until(`${id} to wait for ${step}`, async () => {
      const state = await run.state()
      return state?.state === 'waiting' && state.waitsFor.includes(step)
    })
  }
  await trip.work()
  await booking.work()
  await start('parent', 'child', 'note')
  await start('parent-cancelled', 'child', 'note')
  // One job of this fan-out is done, one is running, and one is waiting.
  await start('fan', 'fan out', 'print')
  await hang((handler) => pages.work(({ data }) => (data === 'fan/1' ? 'printed early' : handler())))
  await start('fan-cancelled', 'fan out', 'print')
  await trip.start('pay', { id: 'paying' })
  await trip.start('fail', { id: 'undoing' })
}

/** One reservation has no decision yet. The other is confirmed, but only one of its participants knows. */
async function writeReservations({ dure, ledger }: Office): Promise<void> {
  const options = { timeoutMs: 120_000 }
  await hang((handler) =>
    dure.reserve('undecided', (parts) => parts.try(HOLD_URL, 'pot').then(handler), options),
  )
  void dure.reserve(
    'decided',
    (parts) => Promise.all(['tea', 'cup'].map((item) => parts.try(HOLD_URL, item))),
    options,
  )
  await until('the first confirmation', async () => (await ledger.get('confirm tea')).exists)
}
