import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { reconcile } from './reconcile.ts'
import { readRuns } from './schedule-rows.ts'

test('differences that persist across two passes are repaired, and the result is recorded', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const { dure } = start()
    const products = dure.keyspace<{ price: number }>('products')
    const index = dure.keyspace<{ price: number }>('index')
    await products.put('tea', { price: 4 })
    await products.put('pot', { price: 30 })
    await index.put('tea', { price: 3 })
    await index.put('cup', { price: 8 })
    const mended: string[] = []
    let passes = 0
    await using _running = dure.reconcile(
      'index',
      { everyMs: 10_000 },
      {
        source: () => products.list(),
        async *target() {
          // Simulate an update that is still in flight during the first pass, and arrives before the second.
          if (++passes === 2) await index.put('pot', { price: 30 })
          yield* index.list()
        },
        settleMs: 1_000,
        async mend({ key, source }) {
          mended.push(key)
          if (source === undefined) await index.delete(key)
          else await index.put(key, source)
        },
      },
    )
    const runs = async () => (await readRuns(dure.store, 'index')).map(({ result }) => result)
    await eventually(async () => (await runs()).length >= 2, true)
    expect(mended).toEqual(['tea', 'cup'])
    expect((await runs()).slice(-2)).toEqual([
      '{"compared":2,"mended":0}',
      '{"compared":3,"mended":2,"keys":["tea","cup"]}',
    ])
  }))

test('a failed repair does not block the others, and fails the run', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const { dure } = start()
    const mended: string[] = []
    await using _running = dure.reconcile(
      'index',
      { everyMs: 10_000 },
      {
        source: () => ['a', 'b'].map((key) => ({ key, value: 1 })),
        target: () => [],
        settleMs: 1_000,
        mend({ key }) {
          if (key === 'a') throw new Error('no such product')
          mended.push(key)
        },
      },
      { attempts: 1 },
    )
    const error = '1 of 2 differences could not be repaired: no such product'
    await eventually(async () => (await readRuns(dure.store, 'index'))[0]?.error, error)
    expect(mended).toEqual(['b'])
    const wrong = { source: () => [], target: [], mend: () => {} } as never
    expect(() => dure.reconcile('index', { everyMs: 60_000 }, wrong)).toThrow('target is')
  }))

test('a numeric key matches its string, and an entry without a key fails the run', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const run = (entry: unknown) =>
      reconcile(
        { store: start().store, runtime },
        { source: () => [entry as never], target: () => [{ key: '1', value: 4 }], mend() {} },
        new AbortController().signal,
      )
    expect(await run({ key: 1, value: 4 })).toEqual({ compared: 1, mended: 0 })
    await expect(run({ id: '1', value: 4 })).rejects.toThrow('source listed an entry whose key is undefined')
  }))
