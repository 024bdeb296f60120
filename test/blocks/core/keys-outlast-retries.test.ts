import { describe, expect, test } from 'vitest'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import type { TestDure } from '../../../src/proof/test-dure/test-dure.ts'
import { DAY, fail, HOUR, MINUTE, start } from '../../support/virtual-dure.ts'

const idempotencyKey = 'order-7'

interface KeyedCall {
  readonly call: () => Promise<unknown>
  /** How often the call has taken effect. */
  readonly count: () => Promise<number>
}

function transact(dure: TestDure): KeyedCall {
  const charges = dure.keyspace<number>('charges')
  return {
    call: () =>
      dure.transact(async (tx) => tx.put(charges, 'a', ((await tx.get(charges, 'a')).value ?? 0) + 1), {
        idempotencyKey,
      }),
    count: async () => (await charges.get('a')).value ?? 0,
  }
}

async function add(dure: TestDure, isInTx: boolean): Promise<KeyedCall> {
  const mails = dure.queue<number>('mails')
  let count = 0
  // The added job is still pending when the attempt fails, so its key has no time to live yet.
  await mails.work(() => dure.sleep(MINUTE).then(() => void count++))
  const call = (): Promise<unknown> =>
    isInTx ? dure.transact((tx) => tx.add(mails, 1, { idempotencyKey })) : mails.add(1, { idempotencyKey })
  return { call, count: async () => count }
}

function publish(dure: TestDure, isInTx: boolean): KeyedCall {
  const paid = dure.topic<number>('paid')
  const call = (): Promise<unknown> =>
    isInTx
      ? dure.transact((tx) => tx.publish(paid, 1, { idempotencyKey }))
      : paid.publish(1, { idempotencyKey })
  return { call, count: async () => (await dure.published(paid)).length }
}

function decide(dure: TestDure): KeyedCall {
  const accounts = dure.eventStore<number, number>('accounts', {
    initial: 0,
    evolve: (sum, event) => sum + event,
  })
  return {
    call: () => accounts.decide('a', () => [1], { idempotencyKey }),
    count: async () => (await accounts.get('a')).state,
  }
}

const CALLS: Record<string, (dure: TestDure) => KeyedCall | Promise<KeyedCall>> = {
  transact,
  add: (dure) => add(dure, false),
  'tx.add': (dure) => add(dure, true),
  publish: (dure) => publish(dure, false),
  'tx.publish': (dure) => publish(dure, true),
  decide,
}

const savedRecords = (dure: TestDure) => Array.fromAsync(dure.store.range(prefixRange(utf8('+once\0\0'))))

describe.each(Object.entries(CALLS))('a keyed %s takes effect once in a job', (_, prepare) => {
  test('that fails for a day after a long first attempt, and whose last attempt is long too', async () => {
    const { dure } = await start()
    const { call, count } = await prepare(dure)
    const queue = dure.queue<number, unknown>('orders')
    await queue.work(
      async (job) => {
        if (job.isLastAttempt) await dure.sleep(3 * HOUR)
        await call()
        if (job.attempt === 1) await dure.sleep(2 * HOUR)
        fail()
      },
      { timeoutMs: Infinity },
    )
    await queue.add(1)
    await dure.advance(2 * DAY)
    expect(await queue.count()).toMatchObject({ failed: 1 })
    expect(await count()).toBe(1)
  })

  test('whose queue is paused for 48 hours, and again for any other caller a day later', async () => {
    const { dure } = await start()
    const { call, count } = await prepare(dure)
    const queue = dure.queue<number, unknown>('orders')
    await queue.work((job) => call().then(() => (job.attempt === 1 ? fail() : 'done')))
    const job = await queue.add(1)
    await dure.drain()
    await queue.pause()
    await dure.advance(2 * DAY)
    await queue.resume()
    await dure.advance(2 * MINUTE)
    expect(await job.result({ waitMs: 0 })).toBe('done')
    expect(await count()).toBe(1)
    expect(await savedRecords(dure)).toEqual([])
    await dure.advance(DAY)
    await call()
    await dure.advance(2 * MINUTE)
    expect(await count()).toBe(2)
  })

  test('that snoozes for 40 hours', async () => {
    const { dure } = await start()
    const { call, count } = await prepare(dure)
    const queue = dure.queue<number, unknown>('orders')
    let runs = 0
    await queue.work((job) => call().then(() => (runs++ === 0 ? job.snooze(40 * HOUR) : 'done')))
    await queue.add(1)
    await dure.advance(2 * DAY)
    expect([runs, await count()]).toEqual([2, 1])
  })
})

const SLOW_RETRY = { backoffMs: 2 * DAY, attempts: 5 }
const HANDLERS: Record<string, (dure: TestDure, handler: () => Promise<void>) => unknown> = {
  async 'a batch'(dure, handler) {
    const queue = dure.queue<number, unknown>('orders')
    await queue.workMany(handler, { size: 2, ...SLOW_RETRY })
    await queue.add(1)
  },
  async 'an event'(dure, handler) {
    const topic = dure.topic('orders')
    await topic.subscribe('billing', handler, SLOW_RETRY)
    await topic.publish(1)
  },
  async 'a step'(dure, handler) {
    const saga = dure.saga('order', (steps) => steps.step('charge', handler, SLOW_RETRY))
    await saga.work()
    await saga.start(1, { id: 'a' })
  },
  async 'a compensation'(dure, handler) {
    const saga = dure.saga('order', async (steps) => {
      await steps.step('charge', () => 1, { undo: handler, ...SLOW_RETRY })
      await steps.sleep('wait', 100 * DAY)
    })
    const worker = await saga.work()
    const run = await saga.start(1, { id: 'a' })
    await dure.drain()
    await run.cancel()
    await dure.drain()
    await worker.close()
    await dure.advance(2 * DAY)
    await saga.work()
  },
  'a scheduled run': (dure, handler) =>
    dure.schedule('monthly', { everyMs: 15 * DAY, ...SLOW_RETRY }, handler),
}

test.each(Object.entries(HANDLERS))(
  'a keyed transact commits once in %s whose attempts are two days apart',
  async (name, run) => {
    const { dure } = await start()
    const { call, count } = transact(dure)
    let runs = 0
    await run(dure, async () => {
      // The second attempt fails before it reaches the call.
      if (++runs !== 2) await call()
      if (runs < 3) fail()
    })
    for (let day = 0; runs < 3 && day < 25; day++) await dure.advance(DAY)
    expect([name, runs, await count()]).toEqual([name, 3, 1])
  },
)

test('a keyed transact commits once if its handler has timed out before it', async () => {
  const { dure } = await start()
  const { call, count } = transact(dure)
  const queue = dure.queue<number, unknown>('orders')
  await queue.work((job) => dure.sleep(job.attempt === 1 ? 2_000 : 0).then(call), {
    timeoutMs: 1_000,
    ...SLOW_RETRY,
  })
  await queue.add(1)
  await dure.advance(3 * DAY)
  expect(await queue.count()).toMatchObject({ delayed: 0, failed: 0 })
  expect(await count()).toBe(1)
})

test('a renewed key still leads to the original event, and to the result of the original job', async () => {
  const { dure } = await start()
  const [paid, mails, queue] = [
    dure.topic('paid'),
    dure.queue<number, string>('mails'),
    dure.queue<number, unknown>('orders'),
  ]
  const answers = new Set<string>()
  await paid.publish('before')
  await mails.work(() => 'sent')
  await queue.work(
    async () => {
      const { cursor } = await paid.publish(1, { idempotencyKey })
      await paid.publish('after')
      const mail = await mails.add(1, { idempotencyKey })
      answers.add(`${cursor} ${await mail.result().catch(String)}`)
      fail()
    },
    { attempts: 4, backoffMs: 2 * HOUR },
  )
  await queue.add(1)
  await dure.advance(DAY)
  expect([...answers]).toEqual([expect.stringMatching(/ sent$/)])
})

test('a first attempt that succeeds saves nothing', async () => {
  const { dure } = await start()
  const queue = dure.queue<number, unknown>('orders')
  await queue.work(transact(dure).call)
  await (await queue.add(1)).result()
  expect(await savedRecords(dure)).toEqual([])
})
