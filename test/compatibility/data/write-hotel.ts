import assert from 'node:assert/strict'
import type { Dure } from '../../../src/entries/index.ts'
import { defineHotel, ENDED_MS, type Hotel } from './hotel.ts'
import { HOUR_MS } from './shop.ts'
import { forever, hang, until } from './write-shop.ts'

const IN_FLIGHT = 'tab/crashed/charge 1'

/** Like `writeShop`, for the application of `defineHotel`. */
export async function writeHotel(dure: Dure): Promise<void> {
  const seen = new Set<string>()
  const hotel = defineHotel(dure, (name) => {
    seen.add(name)
    if (name === 'arrival/retrying/deposit') throw new Error('the bank is down')
    return name === IN_FLIGHT ? forever : undefined
  })
  await Promise.all([
    writeLoops(hotel, seen),
    writeChildren(hotel),
    writeRetries(hotel),
    writeHistory(dure, hotel),
    writeTags(hotel),
    writeMovedGroups(hotel),
  ])
}

type Run = Pick<ReturnType<Hotel['tab']['get']>, 'id' | 'ask'> & {
  state(): Promise<{ readonly state: string; readonly waitsFor: readonly string[] } | undefined>
}

export const waitsFor = (run: Run, step: string) =>
  until(`${run.id} to wait for ${step}`, async () => {
    const state = await run.state()
    return state?.state === 'waiting' && state.waitsFor.includes(step)
  })

/** Sends a question, and stops waiting before it has a reply. */
export const leaveQuestion = (run: Run, name: string, value: unknown, idempotencyKey?: string) =>
  assert.rejects(run.ask(name, value, { idempotencyKey, waitMs: 100 }), { code: 'not-acquired' })

async function writeLoops({ tab }: Hotel, seen: ReadonlySet<string>): Promise<void> {
  {
    await using _ = await tab.work()
    for (const id of ['idle', 'answered', 'unread', 'deferred', 'stopped']) {
      const run = await tab.start(id === 'idle' ? { idleMs: ENDED_MS } : {}, { id })
      assert.equal(await run.ask('add', 1, { idempotencyKey: 'first' }), 1)
      await waitsFor(run, 'input 2')
    }
    for (const id of ['deferred', 'stopped']) {
      await leaveQuestion(tab.get(id), 'bill', undefined, 'bill')
      await waitsFor(tab.get(id), 'input 3')
    }
  }
  // This worker's only slot stays occupied, so the messages to `unread` are not received.
  await leaveQuestion(await tab.start({}, { id: 'crashed' }), 'add', 5, 'first')
  await tab.work({ concurrency: 1 })
  await until('the step to start', () => seen.has(IN_FLIGHT))
  const unread = tab.get('unread')
  await leaveQuestion(unread, 'add', 10, 'second')
  await unread.send('add', 100)
  await leaveQuestion(unread, 'add', 1_000)
  await leaveQuestion(unread, 'add', 10_000, 'last')
  await leaveQuestion(unread, 'add', 'not a number', 'invalid')
}

async function writeChildren({ departure, taxi }: Hotel): Promise<void> {
  await using _parents = await departure.work()
  await using _children = await taxi.work()
  for (const id of ['stop', 'cancel'] as const) {
    await waitsFor(await departure.start(id, { id }), 'walk')
    await waitsFor(taxi.get(`${id}/taxi`), 'arrived')
  }
}

async function writeRetries({ arrival, alarms }: Hotel): Promise<void> {
  {
    await using _alarms = await alarms.work(() => Promise.reject(new Error('no answer')), {
      retryForMs: ENDED_MS,
      backoffMs: () => ENDED_MS,
    })
    await alarms.add('room 7', { idempotencyKey: 'retrying' })
    await until('the job to fail', async () => (await alarms.count()).delayed === 1)

    await using _arrivals = await arrival.work()
    await waitsFor(await arrival.start(undefined, { id: 'retrying' }), 'deposit')
    const run = await arrival.start(undefined, { id: 'restarted' })
    await run.result()
    await run.cancel()
    await until('the compensation', async () => (await run.state())?.state === 'undone')
  }
  assert.equal(await arrival.get('restarted').restart({ repeat: ['deposit'] }), true)
}

async function writeHistory(dure: Dure, { laundry }: Hotel): Promise<void> {
  const add = (data: string) =>
    laundry.add(data, { idempotencyKey: data, name: 'wash', priority: 2, handlerTimeoutMs: HOUR_MS })
  await laundry.get((await add('cancelled')).id).cancel()
  {
    await using _ = await laundry.work(
      async (job) => {
        if (job.data === 'failed') throw new Error('the stain remains')
        if (job.data === 'confirmed') await dure.transact((tx) => tx.confirm(job, { result: 'ironed' }))
        return 'washed'
      },
      { attempts: 1 },
    )
    await (await add('done')).result()
    await assert.rejects((await add('failed')).result(), { code: 'job-failed' })
    await (await add('confirmed')).result()
  }
  await add('running')
  await hang((handler) => laundry.work(handler, { concurrency: 1 }))
  await add('waiting')
}

async function writeTags({ rates }: Hotel): Promise<void> {
  await rates.set('single', 80, { tags: ['summer'] })
  await rates.getOrCompute('double', () => 120, { tags: ['summer', 'sea view'] })
  await rates.set('invalidated', 60, { tags: ['winter'] })
  await rates.invalidate({ tag: 'winter' })
  await rates.set('renewed', 70, { tags: ['winter'] })
  await rates.set('expired', 50, { ttlMs: ENDED_MS })
}

async function writeMovedGroups({ reviews }: Hotel): Promise<void> {
  await reviews.publish('handled', { headers: { language: 'ko' } })
  for (const group of ['rewound', 'skipped']) {
    const handled = Promise.withResolvers<void>()
    await using _ = await reviews.subscribe(group, () => handled.resolve())
    await handled.promise
  }
  await reviews.publish('before the move')
  await reviews.move('rewound', { to: 'start' })
  await reviews.move('skipped', { to: 'end' })
  await reviews.publish('after the move')
}
