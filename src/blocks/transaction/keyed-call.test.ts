import { expect, test } from 'vitest'
import type { Steps } from '../../entries/index.ts'
import { testDure } from '../../entries/testing.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'

const MINUTE = 60_000

async function setUp() {
  const dure = await testDure({ logger: recordingLogger(), realWaitMs: 0 })
  const rows = dure.keyspace<number>('rows')
  const outcomes: string[] = []
  const write = (row: string, idempotencyKey: string) =>
    dure
      .transact((tx) => tx.put(rows, row, 1), { idempotencyKey })
      .then(
        () => void outcomes.push(`${row}: returned`),
        ({ code }) => void outcomes.push(`${row}: ${code}`),
      )
  return { dure, write, outcomes, [Symbol.asyncDispose]: () => dure.close() }
}

test('a second consumer group cannot use the key of the first', async () => {
  await using given = await setUp()
  const { dure, write, outcomes } = given
  const orders = dure.topic('orders')
  for (const group of ['invoice', 'points']) await orders.subscribe(group, ({ id }) => write('row', id))
  await orders.publish('order 7')
  await dure.advance(MINUTE)
  expect(outcomes.sort()).toEqual(['row: invalid', 'row: returned'])
})

test('a key belongs to its queue or saga, and a caller outside any handler gets the result', async () => {
  await using given = await setUp()
  const { dure, write, outcomes } = given
  for (const name of ['mails', 'mails', 'texts']) {
    await using _worker = await dure.queue(name).work(() => write(name, 'job'))
    await (await dure.queue(name).add(null)).result()
  }
  await write('script', 'job')
  const trip = dure.saga('trip', (steps) => steps.step('pay', () => write('trip', 'run')))
  await trip.work()
  for (const id of ['a', 'b']) await (await trip.start(undefined, { id })).result()
  expect(outcomes).toEqual([
    'mails: returned',
    'mails: returned',
    'texts: invalid',
    'script: returned',
    'trip: returned',
    'trip: returned',
  ])
})

test('one attempt cannot use a key twice, but its retry and a batch can', async () => {
  await using given = await setUp()
  const { dure, write, outcomes } = given
  await dure.queue('transfers').work(async ({ id, attempt }) => {
    await write('debit', id)
    await write('credit', id)
    if (attempt === 1) throw new Error('again')
  })
  await dure.queue('transfers').add(null)
  await dure.advance(MINUTE)
  expect(outcomes.splice(0).join()).toBe('debit: returned,credit: invalid,debit: returned,credit: invalid')
  await dure.queue('batches').addMany([1, 2])
  await dure.queue('batches').workMany(
    async (jobs) => {
      for (const _ of jobs) await write('batch', 'same')
    },
    { size: 10 },
  )
  await dure.advance(MINUTE)
  expect(outcomes).toEqual(['batch: returned', 'batch: returned'])
})

test('steps, an undo, named jobs and their producer do not share a key', async () => {
  await using given = await setUp()
  const { dure, write, outcomes } = given
  const body = async (steps: Steps) => {
    await steps.step('debit', () => write('debit', 'order'), { undo: () => write('refund', 'order') })
    await steps.step('credit', () => write('credit', 'order'))
    throw new RangeError('sold out')
  }
  const order = dure.saga('order', body, { undoOn: [RangeError] })
  await order.work()
  await order.start(undefined, { id: 'a' })
  await dure.advance(MINUTE)
  expect(outcomes.splice(0)).toEqual(['debit: returned', 'credit: invalid', 'refund: invalid'])
  const tasks = dure.queue<string>('tasks')
  await tasks.work(({ name, data }) => write(name, data))
  await write('producer', 'first')
  for (const [name, key] of Object.entries({ mail: 'first', bill: 'second', ship: 'second' }))
    await (await tasks.add(key, { name })).result()
  expect(outcomes).toEqual(['producer: returned', 'mail: invalid', 'bill: returned', 'ship: invalid'])
})

test('a batch cannot use one key for two functions', async () => {
  await using dure = await testDure({ logger: recordingLogger() })
  const queue = dure.queue('transfers')
  const transfer = async () => {
    await dure.transact(() => 'debit', { idempotencyKey: 'a' })
    await dure.transact(() => 'credit', { idempotencyKey: 'a' })
  }
  await queue.workMany(transfer, { size: 5, attempts: 1 })
  await expect((await queue.add(null)).result()).rejects.toThrow('has used its idempotency key')
})

test('a second consumer group cannot decide with the key of the first', async () => {
  await using dure = await testDure()
  const counters = dure.eventStore('counters', { initial: 0, evolve: (count: number) => count + 1 })
  const outcomes: unknown[] = []
  for (const group of ['invoice', 'points'])
    await dure.topic('orders').subscribe(group, async ({ id }) => {
      const deciding = counters.decide('all', () => [{ type: group }], { idempotencyKey: id })
      outcomes.push(await deciding.catch(({ code }) => code))
    })
  await dure.topic('orders').publish('order 7')
  await dure.advance(MINUTE)
  expect(outcomes.sort()).toEqual([1, 'invalid'])
})

test('a handler may repeat a call that failed', async () => {
  await using dure = await testDure()
  const queue = dure.queue<null, number>('payments')
  await queue.work(async () => {
    const once = { idempotencyKey: 'pay' }
    await dure.transact(() => Promise.reject(new Error('declined')), once).catch(() => undefined)
    return dure.transact(() => 7, once)
  })
  expect(await (await queue.add(null)).result()).toBe(7)
})
