import { expect, test, vi } from 'vitest'
import type { Steps } from '../../../src/entries/index.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { DAY, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'

const SECOND = 1_000

test.for([10 * SECOND, 30 * DAY])(
  'a race sees a message from outside it in the right one of its periods of %i ms',
  async (periodMs) => {
    const { dure } = await start()
    const charged: number[] = []
    const account = dure.saga('account', async (steps) => {
      let plan = 'free'
      await Promise.all([
        steps.receive<string>('upgrade').then((chosen) => (plan = chosen)),
        steps.race('life', {
          closed: () => steps.receive('close'),
          async billing() {
            for (let number = 1; ; number++) {
              await steps.sleep(`period ${number}`, periodMs)
              if (plan !== 'free') await steps.step(`charge ${number}`, () => charged.push(number))
            }
          },
        }),
      ])
    })
    await account.work()
    const run = await account.start(null, { id: 'alice' })
    await dure.advance(3.5 * periodMs)
    await run.send('upgrade', 'pro')
    await dure.advance(2 * periodMs)
    expect(charged).toEqual([4, 5])
  },
)

test.for([
  { what: 'at once', pauseMs: 0, isDown: false, holdMs: 0 },
  { what: 'during downtime', pauseMs: MINUTE, isDown: true, holdMs: SECOND },
])('a checkout does not overtake the items that were sent $what', async ({ pauseMs, isDown, holdMs }) => {
  const { dure } = await start()
  const cart = dure.saga('cart', async (steps) => {
    const items: string[] = []
    void (async () => {
      for (;;) {
        items.push(await steps.receive(`item ${items.length}`, { sentAs: 'add' }))
        if (holdMs > 0) await steps.step(`hold ${items.length}`, () => dure.sleep(holdMs))
      }
    })()
    await steps.receive('checkout')
    return items.join()
  })
  const worker = await cart.work()
  const run = await cart.start(null, { id: 'c-1' })
  await dure.advance(MINUTE)
  if (isDown) await worker.close()
  for (const item of ['tea', 'cup', 'pot', 'jam']) {
    await run.send('add', item)
    if (pauseMs > 0) await dure.advance(pauseMs)
  }
  await run.send('checkout')
  await cart.work()
  await dure.advance(MINUTE)
  expect(await run.result()).toBe('tea,cup,pot,jam')
})

test('a payment meets a deadline that began before its race, although no worker was running', async () => {
  const { dure } = await start()
  const invoice = dure.saga('invoice', async (steps) => {
    const deadline = steps.sleep('deadline', 2 * HOUR)
    await steps.step('send', () => true)
    const late = async () => await deadline
    return (await steps.race('answer', { paid: () => steps.receive('payment'), late })).name
  })
  const worker = await invoice.work()
  const run = await invoice.start(null, { id: 'i-1' })
  await dure.advance(HOUR)
  await worker.close()
  await run.send('payment')
  await dure.advance(2 * HOUR)
  await invoice.work()
  await dure.advance(MINUTE)
  expect(await run.result()).toBe('paid')
})

test('a signature meets its deadline, although the worker has no free slot until after it', async () => {
  const { dure } = await start()
  const offer = dure.saga('offer', async (steps, isHog: boolean) => {
    if (isHog) return steps.step('long', () => dure.sleep(8 * SECOND))
    const signed = () => steps.receive('signature')
    return (await steps.race('end', { signed, expired: () => steps.sleep('term', 5 * SECOND) })).name
  })
  await offer.work({ concurrency: 1 })
  const run = await offer.start(false, { id: 'mine' })
  await dure.advance(100)
  await offer.start(true, { id: 'hog' })
  await dure.advance(300)
  await run.send('signature')
  await dure.advance(MINUTE)
  expect(await run.result()).toBe('signed')
})

test('a timer is not starved by parallel steps that keep ending', async () => {
  const { dure } = await start()
  const pool = dure.saga('pool', async (steps) => {
    let [isOver, count] = [false, 0]
    void steps.sleep('deadline', 100).then(() => (isOver = true))
    const lane = async (at: number) => {
      while (!isOver) await steps.step(`${at} ${count++}`, () => dure.sleep(10))
    }
    await Promise.all(range(10).map(lane))
    return count
  })
  await pool.work()
  const run = await pool.start(null, { id: 'a' })
  await dure.advance(SECOND)
  expect(await run.result()).toBeLessThanOrEqual(110)
})

/** A timer ends between two parallel steps. The function then waits, and returns the order that its replay sees. */
async function timerBetweenSteps(steps: Steps, sleep: (ms: number) => Promise<void>) {
  const seen: string[] = []
  await Promise.all([
    steps.step('slow', () => sleep(3 * SECOND)).then(() => seen.push('slow')),
    steps.sleep('timer', 2 * SECOND).then(() => seen.push('timer')),
    steps.step('quick', () => sleep(SECOND)).then(() => seen.push('quick')),
  ])
  await steps.receive('go')
  return seen
}

test('a sleep whose end an earlier release did not store keeps its place among parallel steps', async () => {
  const { dure } = await start()
  const saga = dure.saga('old', (steps) => timerBetweenSteps(steps, (ms) => dure.sleep(ms)))
  await saga.work()
  const run = await saga.start(null, { id: 'a' })
  await dure.advance(HOUR)
  for await (const { key, value } of dure.store.range(prefixRange(utf8('+saga\0old\0log\0a\0')))) {
    const { isConcurrent: _, ...record } = JSON.parse(text(value))
    const stored = record.kind === 'sleep' ? { ...record, end: undefined, endedAt: undefined } : record
    await dure.store.put(key, utf8(JSON.stringify(stored)))
  }
  await run.send('go')
  expect(await run.result()).toEqual(['quick', 'timer', 'slow'])
})

test('the end of a sleep is stored only if other calls are pending', async () => {
  const { dure } = await start()
  const saga = dure.saga('sleeps', async (steps) => {
    await steps.sleep('alone', HOUR)
    await timerBetweenSteps(steps, (ms) => dure.sleep(ms))
  })
  await saga.work()
  const run = await saga.start(null, { id: 'a' })
  await dure.advance(2 * HOUR)
  const { steps } = (await run.state())!
  expect(steps.filter(({ endedAtMs }) => !endedAtMs).map(({ name }) => name)).toEqual(['alone', 'go'])
})

test.for([false, true])(
  'a replay does not store a report from before a sleep again (replayEachStep: %s)',
  async (replayEachStep) => {
    const { dure } = await start()
    const seen: unknown[] = []
    const order = dure.saga('order', async (steps) => {
      await steps.report('waiting')
      await steps.sleep('cooling-off period', SECOND)
      await steps.report('shipping')
      await steps.step('ship', () => dure.sleep(10 * SECOND))
    })
    const worker = await order.work({ replayEachStep })
    const run = await order.start(null, { id: 'o-1' })
    await using reports = dure.store.watch(prefixRange(utf8('+saga\0order\0report\0')))
    void (async () => {
      for await (const change of reports) if (change.kind === 'put') seen.push(JSON.parse(text(change.value)))
    })()
    await dure.advance(5 * SECOND)
    void worker.close({ timeoutMs: 0 })
    await order.work({ replayEachStep })
    await dure.advance(2 * MINUTE)
    await run.result()
    expect(seen).toEqual(['waiting', 'shipping'])
  },
)

test('of two calls that wait for the same message, the first gets it, although its commit is slower', async () => {
  const { dure } = await start()
  const commit = dure.store.commit.bind(dure.store)
  vi.spyOn(dure.store, 'commit').mockImplementation(async (transaction, options) => {
    const result = await commit(transaction, options)
    if (transaction.operations.some(({ key }) => text(key).endsWith('\0first'))) await dure.sleep(50)
    return result
  })
  const pair = dure.saga('pair', (steps) =>
    Promise.all(
      ['first', 'second'].map((name) => steps.receive(name, { sentAs: 'seat', waitMs: 30 * SECOND })),
    ),
  )
  await pair.work()
  const run = await pair.start(null, { id: 'p-1' })
  for (const seat of ['1A', '1B']) {
    await dure.advance(SECOND)
    await run.send('seat', seat)
  }
  await dure.advance(SECOND)
  expect(await run.result()).toEqual(['1A', '1B'])
})

test('a race after a sleep does not start its deadline while the worker has no slot for its step', async () => {
  const { dure } = await start()
  const quote = dure.saga('quote', async (steps, isHog: boolean) => {
    if (isHog) return steps.step('long', () => dure.sleep(20 * SECOND))
    await steps.sleep('pause', SECOND)
    const priced = () => steps.step('price', () => dure.sleep(4 * SECOND))
    return (await steps.race('end', { priced, late: () => steps.sleep('limit', 22 * SECOND) })).name
  })
  await quote.work({ concurrency: 1 })
  const run = await quote.start(false, { id: 'mine' })
  await dure.advance(100)
  await quote.start(true, { id: 'hog' })
  await dure.advance(MINUTE)
  expect(await run.result()).toBe('priced')
})

test('a loop yields the oldest message first, also if a losing branch has given it back', async () => {
  const { dure } = await start()
  const form = dure.saga('form', async (steps) => {
    await steps.race('complete', {
      all: () => Promise.all(['name', 'mail', 'never'].map((field) => steps.receive(field))),
      late: () => steps.sleep('limit', MINUTE),
    })
    const fields: string[] = []
    for await (const { name } of steps.messages('rest', ['name', 'mail', 'phone'], { waitMs: SECOND }))
      fields.push(name)
    return fields
  })
  await form.work()
  const run = await form.start(null, { id: 'f-1' })
  for (const field of ['phone', 'mail', 'name']) {
    await dure.advance(SECOND)
    await run.send(field)
  }
  await dure.advance(HOUR)
  expect(await run.result()).toEqual(['phone', 'mail', 'name'])
})
