import { expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { rowKey } from '../../../src/blocks/saga/storage/saga-rows.ts'
import { readRequest } from '../../../src/blocks/service/request.ts'
import type { Step, Steps } from '../../../src/entries/index.ts'
import { type TestDure, testDure } from '../../../src/entries/testing.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'

const MINUTE = 60_000
const DAY = 86_400_000

const open = (): Promise<TestDure> => testDure({ logger: recordingLogger() })

async function sagaRows(dure: TestDure): Promise<string[]> {
  const rows = await Promise.all(
    ['+saga\0', '+queue\0+'].map((prefix) => Array.fromAsync(dure.store.range(prefixRange(utf8(prefix))))),
  )
  return rows.flat().map(({ key }) => text(key))
}

/** A call that takes an idempotency key, and a function that counts its effects. */
type Effect = readonly [call: (idempotencyKey: string) => Promise<unknown>, count: () => Promise<number>]

const jobCount = async (dure: TestDure) => (await dure.queue('q').count()).waiting
const eventCount = async (dure: TestDure) => (await dure.published(dure.topic('t'))).length

const effects: Readonly<Record<string, (dure: TestDure) => Effect | Promise<Effect>>> = {
  transact: (dure) => [
    (idempotencyKey) => dure.transact((tx) => tx.add(dure.queue('q'), 1), { idempotencyKey }),
    () => jobCount(dure),
  ],
  'queue.add': (dure) => [
    (idempotencyKey) => dure.queue('q').add(1, { idempotencyKey }),
    () => jobCount(dure),
  ],
  'tx.add': (dure) => [
    (idempotencyKey) => dure.transact((tx) => tx.add(dure.queue('q'), 1, { idempotencyKey })),
    () => jobCount(dure),
  ],
  'topic.publish': (dure) => [
    (idempotencyKey) => dure.topic('t').publish(1, { idempotencyKey }),
    () => eventCount(dure),
  ],
  'tx.publish': (dure) => [
    (idempotencyKey) => dure.transact((tx) => dure.topic('t').publish(1, { tx, idempotencyKey })),
    () => eventCount(dure),
  ],
  'keyspace.put'(dure) {
    const versions = new Set<unknown>()
    return [
      async (idempotencyKey) =>
        versions.add((await dure.keyspace('k').put('a', 1, { idempotencyKey })).version),
      async () => versions.size,
    ]
  },
  'eventStore.decide'(dure) {
    const store = dure.eventStore<number, { type: 'added' }>('e', {
      initial: 0,
      evolve: (count) => count + 1,
    })
    return [
      (idempotencyKey) => store.decide('s', () => [{ type: 'added' }], { idempotencyKey }),
      async () => (await store.get('s')).length,
    ]
  },
  'saga.start'(dure) {
    const other = dure.saga('other', () => 1)
    return [(id) => other.start(null, { id }), async () => (await Array.fromAsync(other.list())).length]
  },
  async 'run.send'(dure) {
    const counter = dure.saga('counter', async (steps) => {
      for (let i = 0; ; i++) await steps.receive(`${i}`, { sentAs: 'add' })
    })
    await counter.work()
    const run = await counter.start(null, { id: 'c' })
    return [
      (idempotencyKey) => run.send('add', 1, { idempotencyKey }),
      async () => (await run.state())!.steps.length - 1,
    ]
  },
  'service.fetch'() {
    const sent = new Set<unknown>()
    return [
      async (idempotencyKey) =>
        sent.add(
          new Headers((await readRequest('s', '/', { idempotencyKey }, undefined)).init.headers).get(
            'idempotency-key',
          ),
        ),
      async () => sent.size,
    ]
  },
}

test.for(Object.keys(effects).flatMap((name) => [[name, 1] as const, [name, 2] as const]))(
  '%s takes effect once for a step, its undo and each run with its id (attempts: %d)',
  async ([name, attempts]) => {
    await using dure = await open()
    const [call, count] = await effects[name]!(dure)
    const keys = new Set<string>()
    const handler = async ({ key, attempt }: Step) => {
      keys.add(key)
      await call(key)
      await call(`x-${key}/y`)
      if (attempt < attempts) throw new Error('the response was lost')
    }
    const saga = dure.saga('order', (steps) => steps.step('pay', handler, { undo: handler }), {
      keepMs: 5 * MINUTE,
    })
    await saga.work()
    for (const [round, pauseMs] of [10 * MINUTE, 5 * DAY, 0].entries()) {
      const run = await saga.start(null, { id: 'a' })
      await dure.advance(MINUTE)
      await run.cancel()
      await dure.advance(MINUTE)
      // The stand-ins for a service and for the store never forget a key, but real ones do within a day.
      if (!['service.fetch', 'keyspace.put'].includes(name) || round < 2)
        expect(await count()).toBe(4 * (round + 1))
      await dure.advance(pauseMs)
    }
    expect([...keys]).toEqual(['order/a/pay'])
  },
)

test('an undo finds the job of its step by the key, also in a later generation of a reused id', async () => {
  await using dure = await open()
  const queue = dure.queue('q')
  const undoKeys: string[] = []
  const undo = ({ key, undoKey }: Step) => undoKeys.push(undoKey) && queue.get(key).cancel()
  const saga = dure.saga(
    'order',
    (steps, isFirst: boolean) =>
      isFirst
        ? steps.continueAsNew(false)
        : steps.step('add', async ({ key }) => (await queue.add(1, { idempotencyKey: key })).id, { undo }),
    { keepMs: MINUTE },
  )
  await saga.work()
  expect(await (await saga.start(true, { id: 'a' })).result()).toBe('order#1/a/add')
  await dure.advance(10 * MINUTE)
  const run = await saga.start(true, { id: 'a' })
  const id = await run.result()
  await run.cancel()
  await dure.advance(1_000)
  expect(await queue.get(id).state()).toMatchObject({ state: 'cancelled' })
  expect([await jobCount(dure), undoKeys]).toEqual([1, ['undo:order#1/a/add']])
  await queue.work(() => {})
  await dure.advance(3 * DAY)
  expect(await sagaRows(dure)).toEqual([])
})

test('the handle of a removed run does not reach its successor, and does not wait', async () => {
  await using dure = await open()
  const saga = dure.saga('order', (steps) => steps.receive('go'), { keepMs: 1_000 })
  await saga.work()
  const handles = [await saga.start(null, { id: 'a' }), await saga.start(null, { id: 'a' })]
  await saga.get('a').send('go', 1)
  await dure.advance(MINUTE)
  await expect(handles[0]!.result()).rejects.toThrow('was removed')
  const next = await saga.start(null, { id: 'a' })
  for (const stale of handles) {
    await expect(stale.result()).rejects.toThrow('was removed')
    await expect(stale.send('go', 1)).rejects.toMatchObject({ code: 'not-found' })
    expect([await stale.state(), await stale.cancel(), await stale.skip('go')]).toEqual([
      undefined,
      false,
      false,
    ])
  }
  await saga.get('a').send('go', 2)
  expect(await next.result()).toBe(2)
})

/** Starts the workers of a child saga, whose own child charges and refunds. */
async function family(dure: TestDure, keepMs: number) {
  const calls: string[] = []
  const card = dure.saga(
    'card',
    (steps, what: string) =>
      steps.step('charge', () => calls.push(`charge ${what}`), { undo: () => calls.push(`refund ${what}`) }),
    { keepMs },
  )
  const pay = dure.saga('pay', (steps, what: string) => steps.call('card', card, what), { keepMs })
  await Promise.all([card.work(), pay.work()])
  return { calls, callChild: (steps: Steps, what: string) => steps.call('pay', pay, what) }
}

test('parents with the same id have children of their own', async () => {
  await using dure = await open()
  const { calls, callChild } = await family(dure, DAY)
  const sagas = ['a', 'b'].map((name) => dure.saga(name, callChild, { keepMs: 5 * MINUTE }))
  for (const saga of sagas) await saga.work()
  for (const round of [1, 2]) {
    const runs = await Promise.all(sagas.map((saga) => saga.start(saga.name + round, { id: '17' })))
    await dure.advance(MINUTE)
    await runs[1]!.cancel()
    await dure.advance(10 * MINUTE)
    expect(calls.splice(0).sort()).toEqual([`charge a${round}`, `charge b${round}`, `refund b${round}`])
  }
})

test.for([true, false])(
  'descendants are kept while they can be compensated, and no longer (cancelled: %s)',
  async (isCancelled) => {
    await using dure = await open()
    const { calls, callChild } = await family(dure, MINUTE)
    const saga = dure.saga('order', (steps) => callChild(steps, 'a').then(() => steps.receive('go')), {
      keepMs: MINUTE,
    })
    await saga.work()
    const run = await saga.start(null, { id: 'a' })
    await dure.advance(8 * DAY)
    await (isCancelled ? run.cancel() : run.send('go'))
    await dure.advance(10 * MINUTE)
    expect(calls).toEqual(isCancelled ? ['charge a', 'refund a'] : ['charge a'])
    expect(await sagaRows(dure)).toEqual([])
  },
)

test('a parent whose child was removed is stuck instead of undone', async () => {
  await using dure = await open()
  const saga = dure.saga('order', (await family(dure, DAY)).callChild)
  await saga.work()
  const run = await saga.start('a', { id: 'a' })
  await dure.advance(MINUTE)
  await dure.store.delete(rowKey('pay', 'run', 'a/pay'))
  await run.cancel()
  await dure.advance(MINUTE)
  expect(await run.state()).toMatchObject({ state: 'stuck', error: expect.stringContaining('was removed') })
})
