import { setTimeout } from 'node:timers/promises'
import { expect } from 'vitest'
import { participant } from '../../../src/entries/hono.ts'
import { Dure, type KeyValueStore } from '../../../src/entries/index.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { EMPTY, latch } from '../../support/block-suites/queue-suite.ts'
import { eventually, waitMs } from '../../support/waiting.ts'
import { all } from './finish-shop.ts'
import { defineOffice, type Office, tenantOf } from './office.ts'
import { HOUR_MS, WRITTEN_AT_MS } from './shop.ts'

/** Finishes the work that `writeOffice` left. The clock moves as in `finishShop`. The caller closes the returned client, which closes `store`. */
export async function finishOffice(store: KeyValueStore): Promise<Dure> {
  let shiftMs = WRITTEN_AT_MS + 5 * 60_000 - Date.now()
  const runtime = { ...nodeTime, clock: { ...nodeTime.clock, wallMs: () => Date.now() + shiftMs } }
  const office = defineOffice({ Dure, participant, runtime }, store, () => {})
  await checkIndexes(office)
  expect(await office.logins.take('ann')).toMatchObject({ isAllowed: true, remaining: 0 })
  await office.search.add('busy/2', { debounce: { key: 'busy', delayMs: HOUR_MS / 2 } })
  await Promise.all([finishDueHooks(office), finishSagasAndReservations(office)])

  shiftMs += HOUR_MS
  await Promise.all([
    finishDelayedHooks(office),
    finishRenders(office),
    finishDebouncedJobs(office),
    fireSchedules(office),
  ])
  return office.dure
}

/** Works until only `left` jobs remain. Returns the names of the jobs that ran for each key, in order. */
async function drain(
  queue: Office['hooks'],
  perKey: number,
  { left = 0, concurrency = 10 } = {},
): Promise<Record<string, string[]>> {
  const ran: Record<string, string[]> = {}
  const running = new Set<string>()
  let peak = 0
  await using _ = await queue.work(
    async ({ data, attempt }) => {
      const [key, name] = data.split('/') as [string, string]
      ran[key] = [...(ran[key] ?? []), attempt === 1 ? name : `${name}, attempt ${attempt}`]
      peak = Math.max(peak, [...running.add(data)].filter((other) => tenantOf(other) === key).length)
      await setTimeout(20)
      running.delete(data)
      return `did ${data}`
    },
    { concurrency },
  )
  await eventually(async () => {
    const { waiting, delayed, running, failed } = await queue.count()
    return { left: waiting + delayed, running, failed }
  }).toEqual({ left, running: 0, failed: 0 })
  expect(peak).toBeLessThanOrEqual(perKey)
  return ran
}

async function finishDueHooks({ hooks }: Office): Promise<void> {
  for (const data of ['done/1', 'dead/1', 'retrying/1', 'waiting/2'])
    expect((await hooks.add(data, { idempotencyKey: data })).isDuplicate, data).toBe(true)
  expect(await hooks.result('done/1', { waitMs })).toBe('did done/1')
  await expect(hooks.result('dead/1', { waitMs })).rejects.toMatchObject({ code: 'job-failed' })
  expect(await hooks.get('cancelled').state()).toMatchObject({ state: 'cancelled', error: 'not needed' })
  expect(await hooks.get('unwanted').cancel()).toBe(true)
  expect(await hooks.replayDeadLetters()).toBe(1)
  await hooks.addMany(['retrying/4', 'running/4', 'waiting/4'])
  // The retry holds back the three jobs behind it.
  expect(await drain(hooks, 1, { left: 5 })).toEqual({
    dead: ['1'],
    running: ['1, attempt 2', '2', '3', '4'],
    waiting: ['1', '2', '3', '4'],
  })
  for (const id of ['dead/1', 'waiting/2']) expect(await hooks.result(id, { waitMs })).toBe(`did ${id}`)
}

async function finishDelayedHooks({ hooks }: Office): Promise<void> {
  expect(await drain(hooks, 1)).toEqual({ retrying: ['1, attempt 2', '2', '3', '4'], waiting: ['delayed'] })
}

async function finishRenders({ renders }: Office): Promise<void> {
  const { full, mixed } = await drain(renders, 3)
  expect(full?.sort()).toEqual(['1, attempt 2', '2, attempt 2', '3, attempt 2', '4', '5'])
  expect(mixed?.sort()).toEqual(['1, attempt 2', '2, attempt 2', '3', '4'])

  // Each key has exactly its three slots again.
  await renders.addMany(['full', 'mixed'].flatMap((key) => Array<string>(4).fill(key)))
  const gate = latch()
  await using _ = await renders.work(() => gate.opened.then(() => 'done'), { concurrency: 10 })
  using _open = gate
  await eventually(() => renders.count()).toMatchObject({ running: 6, waiting: 2 })
}

async function finishDebouncedJobs({ search }: Office): Promise<void> {
  // One job at a time: an old successor that finds its predecessor running checks again only after 30 seconds.
  expect(await drain(search, 1, { concurrency: 1 })).toEqual({
    running: ['1, attempt 2', '3'],
    quiet: ['2'],
    busy: ['2'],
  })
}

async function fireSchedules({ digests }: Office): Promise<void> {
  const fired: string[] = []
  await using _ = await digests.work(({ id }) => String(fired.push(id)))
  await eventually(() => all(digests.schedules.list())).toMatchObject([
    { id: 'all', fired: 2 },
    { id: 'once', fired: 1 },
    { id: 'paused', fired: 0 },
  ])
  await eventually(() => digests.count()).toMatchObject(EMPTY)
  expect(fired.sort()).toEqual([
    'all/2025-01-01T00:20:00.000Z',
    'all/2025-01-01T00:40:00.000Z',
    'once/2025-01-01T00:20:00.000Z',
  ])
}

async function finishSagasAndReservations({ dure, trip, booking, pages, ledger }: Office): Promise<void> {
  await using _trips = await trip.work()
  await using _bookings = await booking.work()
  await trip.get('parent').send('note', 'sent today')
  for (const id of ['parent-cancelled', 'fan-cancelled']) expect(await trip.get(id).cancel(), id).toBe(true)
  for (const id of ['parent-cancelled', 'fan-cancelled', 'undoing'])
    await expect(trip.get(id).result({ waitMs }), id).rejects.toMatchObject({ code: 'undone' })
  expect(
    Object.values(await drain(pages, 2))
      .flat()
      .sort(),
  ).toEqual(['2, attempt 2', '3'])
  expect(await Promise.all(['parent', 'fan', 'paying'].map((id) => trip.get(id).result({ waitMs })))).toEqual(
    ['sent today', 'printed early,did fan/2,did fan/3', 'paid'],
  )

  const repeat = (id: string) => dure.reserve(id, () => expect.unreachable(), { timeoutMs: waitMs })
  await repeat('decided')
  await expect(repeat('undecided')).rejects.toMatchObject({ code: 'not-acquired' })

  expect(Object.fromEntries((await all(ledger.list())).map(({ key, value }) => [key, value]))).toEqual({
    'trip/paying/pay': 1,
    'undo trip/undoing/book': 1,
    'undo trip/fan-cancelled/print': 1,
    'undo booking/parent-cancelled/hotel/book': 1,
    'try tea': 1,
    'try cup': 1,
    'try pot': 1,
    'confirm tea': 1,
    'confirm cup': 1,
    'cancel pot': 1,
  })
}

async function checkIndexes({ users }: Office): Promise<void> {
  expect(await users.index('email').get('bob@example.com')).toMatchObject({ key: 'bob' })
  await expect(users.put('eve', { email: 'ann@example.com', age: 35 })).rejects.toMatchObject({
    code: 'not-unique',
  })
  await users.put('ann', { email: 'anna@example.com', age: 42 }, { timeoutMs: waitMs })
  await users.put('eve', { email: 'ann@example.com', age: 35 }, { timeoutMs: waitMs })
  expect((await users.index('age').list()).entries.map(({ key }) => key)).toEqual(['bob', 'eve', 'ann'])
}
