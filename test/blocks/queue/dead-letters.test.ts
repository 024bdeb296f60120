import { expect, test } from 'vitest'
import { discardDeadLetter } from '../../../src/blocks/queue/admin.ts'
import { internal } from '../../../src/foundation/internal.ts'
import { DAY, fail, HOUR, MINUTE, start } from '../../support/virtual-dure.ts'

test.each(['producer', 'worker'])(
  'a dead letter expires after the keepFailedMs of its %s, and frees its key',
  async (owner) => {
    const { dure } = await start()
    const queueOf = (role: string) => dure.queue('mails', role === owner ? { keepFailedMs: 2 * HOUR } : {})
    const queue = queueOf('producer')
    await queueOf('worker').work(() => fail(), { attempts: 1 })
    await queue.add(1, { idempotencyKey: 'a' })
    await dure.advance(2 * HOUR - MINUTE)
    expect((await queue.count()).failed).toBe(1)
    await dure.advance(2 * MINUTE)
    expect(await Array.fromAsync(queue.list())).toEqual([])
    expect((await queue.add(2, { idempotencyKey: 'a' })).isDuplicate).toBe(false)
  },
)

test('a dead letter keeps its expiry when a later job with its id fails too', async () => {
  const { dure } = await start()
  const queue = dure.queue<number>('mails', { keepFailedMs: 3 * DAY })
  await queue.work(() => fail(), { attempts: 1 })
  for (const n of [1, 2]) {
    await queue.add(n, { idempotencyKey: 'a' })
    await dure.advance(2 * DAY)
  }
  expect(await Array.fromAsync(queue.deadLetters())).toMatchObject([{ data: 2 }])
})

test("discarding a dead letter frees its idempotency key, but not that key's later use", async () => {
  const { dure } = await start()
  const queue = dure.queue<number>('syncs')
  await queue.work(() => fail(), { attempts: 1 })
  await queue.add(1, { idempotencyKey: 'a' })
  await dure.advance(MINUTE)
  expect(await queue.discardDeadLetters()).toBe(1)
  expect((await queue.add(2, { idempotencyKey: 'a' })).isDuplicate).toBe(false)
  await dure.advance(2 * DAY)
  await queue.add(3, { idempotencyKey: 'a', delayMs: DAY })
  expect(await queue.discardDeadLetters()).toBe(1)
  expect((await queue.add(4, { idempotencyKey: 'a' })).isDuplicate).toBe(true)
})

test.each([
  ['short', 'ann'],
  ['long', `${'a'.repeat(114)}😀${'b'.repeat(10)}`],
])('a dead letter whose %s id names a later job is listed under an id of its own', async (_, key) => {
  const { dure } = await start()
  const queue = dure.queue<string>('reminders')
  const ran: string[] = []
  let isBroken = true
  await queue.work(({ data }) => void (isBroken ? fail() : ran.push(data)), { attempts: 1 })
  for (const idempotencyKey of [key, `${key}2`]) await queue.add('Monday', { idempotencyKey })
  await dure.advance(2 * DAY)
  isBroken = false
  for (const idempotencyKey of [key, `${key}2`]) await queue.add('Thursday', { idempotencyKey, delayMs: DAY })
  const [first, second] = await Array.fromAsync(queue.list({ state: 'failed' }))
  expect(await queue.get(first!.id).state()).toMatchObject({ id: first!.id, state: 'failed', data: 'Monday' })
  expect(await queue.get(first!.id).retry()).toBe(true)
  expect(await discardDeadLetter(dure[internal].context, 'reminders', second!.id)).toBe(true)
  await dure.advance(MINUTE)
  expect(ran).toEqual(['Monday'])
  expect(await queue.get(first!.id).state()).toMatchObject({ state: 'done' })
  expect(await queue.count()).toMatchObject({ delayed: 2, failed: 0 })
})

test.for(['all', 'one'])('discarding %s with keepKeys leaves the idempotency key taken', async (how) => {
  const { dure } = await start()
  const payouts = dure.queue<number>('payouts')
  await payouts.work(() => fail(), { attempts: 1 })
  await payouts.add(100, { idempotencyKey: 'event-7' })
  await dure.advance(MINUTE)
  await expect(payouts.discardDeadLetters({ keepKeys: 'yes' as never })).rejects.toThrow('use true or false')
  if (how === 'all') await payouts.discardDeadLetters({ keepKeys: true })
  else for await (const letter of payouts.deadLetters()) await letter.discard({ keepKeys: true })
  expect((await payouts.count()).failed).toBe(0)
  expect((await payouts.add(100, { idempotencyKey: 'event-7' })).isDuplicate).toBe(true)
  await dure.advance(25 * 60 * MINUTE)
  expect((await payouts.add(100, { idempotencyKey: 'event-7' })).isDuplicate).toBe(false)
})
