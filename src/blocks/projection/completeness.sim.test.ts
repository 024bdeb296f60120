import { expect, onTestFinished, test, vi } from 'vitest'
import { testDure } from '../../entries/testing.ts'
import { internal } from '../../foundation/internal.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { ProjectionOptions } from './projection.ts'
import { StoreTarget } from './store-target.ts'

const MINUTE_MS = 60_000

async function setUp(keepMs?: number) {
  const logger = recordingLogger()
  const dure = await testDure({ logger })
  onTestFinished(() => dure.close())
  const payments = dure.topic<number>('payments', { keepMs })
  type Options = Partial<ProjectionOptions<number, number>> & { before?: () => unknown }
  const totals = (version: number, { before, ...options }: Options = {}) =>
    dure.projection<number, number>('totals', {
      from: payments,
      version,
      async handle({ data }, view) {
        const { value = 0 } = await view.get('all')
        await before?.()
        view.put('all', value + data)
      },
      ...options,
    })
  return {
    dure,
    logger,
    payments,
    totals,
    total: async () => (await totals(1).get('all')).value,
    async pay(count: number) {
      for (let i = 0; i < count; i++) await payments.publish(1)
    },
    /** Runs a version for two minutes, and returns its health. */
    async deploy(version: number, options?: Options) {
      await using _running = await totals(version, options).run()
      await dure.advance(2 * MINUTE_MS)
      return (await dure.health()).workers[0]!
    },
  }
}

test("a projection neither uses nor deletes the application's keyspace of the same name", async () => {
  const { dure, pay, deploy, total } = await setUp()
  await dure.keyspace('totals-v1').put('all', 700)
  await pay(1)
  expect((await deploy(1)).error).toContain('keyspace totals-v1')
  await deploy(2)
  expect([await total(), (await dure.keyspace('totals-v1').get('all')).value]).toEqual([1, 700])
})

test('retention waits for a projection that is stuck on its first event, until it is fixed or deleted', async () => {
  const { dure, payments, pay, deploy, total } = await setUp(MINUTE_MS)
  await pay(3)
  await deploy(1, { before: () => Promise.reject(new Error('a bug')) })
  await deploy(1)
  expect(await total()).toBe(3)
  await payments.trim({ upTo: '3' })
  await pay(1)
  expect(await payments.trim({ upTo: '4' })).toBe(0)
  await dure.deleteKeyspace('totals-v1')
  expect(await payments.trim({ upTo: '4' })).toBe(1)
})

test('on a trimmed log, the first build and a rebuild need consent', async () => {
  const { payments, pay, deploy, total } = await setUp()
  await pay(4)
  await payments.trim({ upTo: '1' })
  expect(await deploy(1)).toMatchObject({ state: 'failed', error: expect.stringContaining('allowTrimmed') })
  await expect(total()).rejects.toMatchObject({ code: 'unavailable' })
  await deploy(1, { allowTrimmed: true })
  await payments.trim({ upTo: '3' })
  expect((await deploy(2)).error).toContain('allowTrimmed')
  expect(await total()).toBe(3)
  await deploy(2, { allowTrimmed: true })
  expect(await total()).toBe(1)
})

test('new code cannot read the rows of an older version, and can as soon as its own is live', async () => {
  const { dure, pay, deploy, total, totals } = await setUp()
  await pay(4)
  await deploy(1)
  const next = totals(2)
  const refused = { code: 'unavailable', retryable: true }
  await expect(next.get('all')).rejects.toMatchObject(refused)
  await expect(Array.fromAsync(next.list())).rejects.toMatchObject(refused)
  expect(await total()).toBe(4)
  await totals(2).run()
  await dure.advance(500)
  expect((await next.get('all')).value).toBe(4)
})

/** Applies the first batch of 50 events, and then fails. */
function firstBatchOnly() {
  let calls = 0
  return { before: () => ++calls > 50 && Promise.reject(new Error('down')) }
}

test('a build that a trim overtakes starts again without its rows, and only with consent', async () => {
  const { dure, logger, pay, deploy, total } = await setUp()
  await pay(200)
  await deploy(1, firstBatchOnly())
  expect((await dure.keyspace('totals-v1').get('all')).value).toBe(50)
  await dure[internal].log.trim('payments', [70])
  expect((await deploy(1)).error).toContain('allowTrimmed')
  await deploy(1, { allowTrimmed: true })
  expect(await total()).toBe(130)
  expect(logger.events()).toContain('projection-restarted')
  await deploy(2, firstBatchOnly())
  await dure[internal].log.trim('payments', [190])
  expect((await deploy(2)).error).toContain('allowTrimmed')
  await deploy(2, { allowTrimmed: true })
  expect(await total()).toBe(10)
})

test('a live version keeps its rows if it has lost events', async () => {
  const { dure, pay, deploy, total, totals } = await setUp()
  await pay(5)
  await deploy(1)
  await pay(2)
  await dure[internal].log.trim('payments', [6])
  expect((await deploy(1, { allowTrimmed: true })).error).toContain('raise the version to 2')
  // A promotion can commit just after the leader has read the live version.
  await using _running = await totals(1, { allowTrimmed: true }).run()
  await dure.advance(MINUTE_MS)
  using _stale = vi.spyOn(StoreTarget.prototype, 'live').mockResolvedValueOnce(undefined)
  using discard = vi.spyOn(StoreTarget.prototype, 'discard')
  await dure.advance(2 * MINUTE_MS)
  expect(discard).toHaveResolvedWith(false)
  expect(await total()).toBe(5)
})

test('a rebuild needs no consent if the live version lacks the same events', async () => {
  const { payments, pay, deploy, totals } = await setUp()
  await pay(2)
  await payments.trim({ upTo: '1' })
  await deploy(1, { allowTrimmed: true })
  await deploy(2)
  await totals(2).upTo('2', { waitMs: 1 })
})

test('a projection that is behind the start of the log retains nothing', async () => {
  const { payments, pay, deploy } = await setUp()
  await deploy(1)
  await pay(1)
  await payments.remove()
  await pay(1)
  expect(await payments.trim({ upTo: '2' })).toBe(1)
})

test('a checkpoint is not used for another topic', async () => {
  const { dure, pay, deploy, totals } = await setUp()
  await pay(1)
  await deploy(1)
  const from = dure.topic<number>('refunds')
  const { cursor } = await from.publish(1)
  expect((await deploy(1, { from })).error).toContain('belongs to the topic payments')
  await expect(totals(1, { from }).upTo(cursor)).rejects.toThrow('belongs to the topic payments')
})

test('a rollback is reported, and a rolling deploy is not', async () => {
  const { dure, logger, pay, deploy, totals } = await setUp()
  await totals(1).run()
  const newer = await totals(2).run()
  await dure.advance(MINUTE_MS)
  await pay(1)
  await dure.advance(5 * MINUTE_MS)
  expect(logger.events()).toEqual([])
  await newer.close()
  await pay(1)
  expect(await deploy(1)).toMatchObject({ state: 'degraded', error: expect.stringContaining('version to 3') })
  const rejected = vi.fn()
  totals(1).upTo('end').catch(rejected)
  await dure.advance(6 * MINUTE_MS)
  expect(rejected).toHaveBeenCalledWith(expect.objectContaining({ code: 'invalid' }))
  await deploy(3)
  expect(logger.events()).toEqual(['stuck', 'recovered'])
})

test('a new version goes live only after the events that arrived during its build', async () => {
  const { dure, pay, totals, total } = await setUp()
  await pay(150)
  await totals(1).run()
  await dure.advance(1_000)
  await totals(2, { before: () => dure.sleep(50) }).run()
  for (let second = 1; second <= 25; second++) {
    await pay(10)
    await dure.advance(1_001)
    expect(await total()).toBe(150 + 10 * second)
  }
  await totals(2).upTo('400', { waitMs: 1 })
})

test.for([
  [60, 120],
  [2, 12_000],
] as const)('a slow handler makes progress: %i events of %i ms', async ([count, durationMs]) => {
  const { dure, pay, deploy, total } = await setUp()
  await pay(count)
  await deploy(1, { before: () => dure.sleep(durationMs) })
  expect(await total()).toBe(count)
})

test('topic.trim warns on an event store without a projection, and refuses one with a projection', async () => {
  const logger = recordingLogger()
  await using dure = await testDure({ logger })
  const carts = dure.eventStore('carts', { initial: 0, evolve: (count: number) => count + 1 })
  for (const item of [1, 2, 3]) await carts.decide('ann', () => [item])
  expect([await dure.topic('carts').trim({ upTo: '1' }), logger.events()]).toEqual([
    1,
    ['event-store-trimmed'],
  ])
  await dure.projection('sizes', { from: carts, version: 1, allowTrimmed: true, handle() {} }).run()
  await dure.advance(5_000)
  await expect(dure.topic('carts').trim({ upTo: '2' })).rejects.toMatchObject({
    code: 'invalid',
    message: expect.stringContaining("the event store's own trim"),
  })
  expect(await carts.trim({ upTo: '2' })).toBe(1)
})
