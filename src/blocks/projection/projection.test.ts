import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'

interface Sale {
  readonly item: string
  readonly count: number
}

const sales = (dure: Dure) => dure.topic<Sale>('sales')

/** Counts the sales of each item, multiplied by `times`. */
const sold = (dure: Dure, version = 1, times = 1) =>
  dure.projection<Sale, number>('sold', {
    from: sales(dure),
    version,
    handle: async ({ data }, view) => {
      const { value = 0 } = await view.get(data.item)
      view.put(data.item, value + data.count * times)
    },
  })

const rowsOf = async (projection: ReturnType<typeof sold>): Promise<Record<string, number>> => {
  const rows: Record<string, number> = {}
  for await (const { key, value } of projection.list()) rows[key] = value
  return rows
}

test('each event is applied once, even if the leader dies', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const publisher = start().dure
    let cursor = ''
    const publish = async (count: number) => {
      for (let i = 0; i < count; i++) {
        ;({ cursor } = await sales(publisher).publish({ item: i % 2 ? 'tea' : 'rice', count: 1 }))
      }
    }
    await publish(120)
    const processes = Array.from({ length: 4 }, () => start())
    for (const { dure } of processes) await sold(dure).run()
    for (const { kill } of processes.slice(0, 3)) {
      await publish(20)
      await sleep(3)
      kill()
    }
    await publish(20)
    const reader = sold(publisher)
    await reader.upTo(cursor)
    expect(await rowsOf(reader)).toEqual({ rice: 100, tea: 100 })
    expect(await reader.get('tea')).toMatchObject({ exists: true, value: 100 })
  }))

test('a new version is built while the old one is live, and replaces it when it has caught up', () =>
  inVirtualTime(async ({ start, eventually, sleep }) => {
    const { dure } = start()
    const old = sold(dure)
    await expect(old.get('tea')).rejects.toMatchObject({ code: 'unavailable' })
    await using _old = await old.run()
    const { cursor } = await sales(dure).publish({ item: 'tea', count: 1 })
    await old.upTo(cursor)
    await using _next = await sold(start().dure, 2, 10).run()
    await eventually(() => rowsOf(old), { tea: 10 })
    const later = await sales(dure).publish({ item: 'tea', count: 1 })
    await sold(dure, 2, 10).upTo(later.cursor)
    expect(await rowsOf(old)).toEqual({ tea: 20 })
    await sleep(15_000)
    const left = []
    for await (const { key } of dure.keyspace('sold-v1').list()) left.push(key)
    expect(left).toEqual([])
  }))

test('upTo still works in a process with an older version after a newer one has gone live', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const old = sold(dure)
    await using _old = await old.run()
    await old.upTo((await sales(dure).publish({ item: 'tea', count: 1 })).cursor)
    await using _next = await sold(start().dure, 2, 10).run()
    await sleep(15_000)
    await old.upTo((await sales(dure).publish({ item: 'tea', count: 1 })).cursor, { waitMs: 5_000 })
    expect(await rowsOf(old)).toEqual({ tea: 20 })
  }))

test('a version whose rows were removed does not restart from the middle of the topic', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    await using _old = await sold(dure).run()
    const { cursor } = await sales(dure).publish({ item: 'tea', count: 1 })
    await sold(dure).upTo(cursor)
    await using _next = await sold(start().dure, 2).run()
    await sold(dure, 2).upTo(cursor)
    await sleep(15_000)
    await sold(dure, 2).upTo((await sales(dure).publish({ item: 'tea', count: 1 })).cursor)
    await sleep(1_000)
    const left = []
    for await (const { key } of dure.keyspace('sold-v1').list()) left.push(key)
    expect(left).toEqual([])
  }))

test('an older version that catches up later does not replace a newer one', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const { cursor } = await sales(dure).publish({ item: 'tea', count: 1 })
    let goOn = (): void => {}
    const slow = dure.projection<Sale, number>('sold', {
      from: sales(dure),
      version: 1,
      handle: async ({ data }, view) => {
        await new Promise<void>((resolve) => (goOn = resolve))
        view.put(data.item, -1)
      },
    })
    await using _old = await slow.run()
    await sleep(1_000)
    await using _next = await sold(start().dure, 2).run()
    await sold(dure, 2).upTo(cursor)
    goOn()
    await sleep(2_000)
    expect(await rowsOf(sold(dure))).toEqual({ tea: 1 })
  }))

test('an event that cannot be handled is retried, and reported to onTrouble', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const { dure } = start()
    const reported: string[] = []
    let isBroken = true
    const projection = dure.projection<Sale, number>('sold', {
      from: sales(dure),
      version: 1,
      handle: ({ data }, view) => {
        if (isBroken && data.item === 'salt') throw new Error('no such item')
        view.put(data.item, data.count)
      },
      onTrouble: ({ where, error }) => reported.push(`${where}: ${error}`),
    })
    await using _running = await projection.run()
    for (const item of ['tea', 'salt', 'rice']) await sales(dure).publish({ item, count: 1 })
    await eventually(async () => reported.length, 1)
    expect(reported[0]).toMatch(
      /^projection sold: cannot handle event \w+ .*: no such item. To continue, deploy/,
    )
    isBroken = false
    await eventually(() => rowsOf(projection).catch(() => ({})), { rice: 1, salt: 1, tea: 1 })
  }))

test('an event store is a source that includes all its streams', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const { dure } = start()
    const carts = dure.eventStore('carts', {
      initial: 0,
      evolve: (sum: number, event: { readonly n: number }) => sum + event.n,
    })
    const largest = dure.projection<{ readonly n: number }, number>('largest', {
      from: carts,
      version: 1,
      handle: ({ key, data }, view) => view.put(key, data.n),
    })
    await using _running = await largest.run()
    await carts.decide('a', () => [{ n: 1 }, { n: 5 }])
    await eventually(async () => (await largest.get('a').catch(() => undefined))?.value, 5)
  }))

test('a view cannot be cleared, and is rebuilt if it is deleted while its projection is stopped', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    await sales(dure).publish({ item: 'tea', count: 30 })
    const running = await sold(dure).run()
    await sleep(2_000)
    await expect(dure.deleteKeyspace('sold-v1')).rejects.toThrow('the projection sold')
    await running.close()
    await expect(dure.clearKeyspace('sold-v1')).rejects.toThrow('the projection sold')
    expect(await rowsOf(sold(dure))).toEqual({ tea: 30 })
    await dure.clearKeyspace('sold-v2')

    expect(await dure.deleteKeyspace('sold-v1')).toBe(true)
    await sales(dure).publish({ item: 'tea', count: 1 })
    await sold(dure).run()
    await sleep(2_000)
    expect(await rowsOf(sold(dure))).toEqual({ tea: 31 })
  }))
