import { expect, test, vi } from 'vitest'
import { createKeyspace, settingsFrom } from '../../../src/blocks/keyspace/create-keyspace.ts'
import { checkpointKey, linkPositionKey } from '../../../src/blocks/link/link-rows.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { DureError } from '../../../src/foundation/errors.ts'
import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'
import { countOf, fill, itemKey, KEYSPACE, withSimulatedLink } from './simulated-link.ts'

const positionKey = linkPositionKey({ keyspace: KEYSPACE, other: 'us' })

test('a first sync is sent in batches, and a new write does not wait for it', () =>
  withSimulatedLink(async (link) => {
    await fill(link.eu, 6_000)
    await link.create()
    link.path.roundTripMs = 600
    link.start()
    await link.sleep(1_500)
    expect(await link.arrivalMs('new')).toBeLessThan(1_500)
    expect(await countOf(link.us)).toBeLessThan(3_000)
    await link.caughtUp()
    expect(await countOf(link.us)).toBe(6_001)
    expect(link.traffic.keysRead).toBeLessThan(6_200)
    expect(link.traffic.requests).toBeLessThan(250)
  }))

test('a new write does not wait for a backlog of changes', () =>
  withSimulatedLink(async (link) => {
    await link.create()
    link.start()
    await link.caughtUp()
    Object.assign(link.path, { roundTripMs: 70, bytesPerSecond: 100_000 })
    await fill(link.eu, 2_000, { value: 'x'.repeat(1_000) })
    await link.sleep(2_000)
    expect(await link.arrivalMs('new')).toBeLessThan(4_000)
    expect(await countOf(link.us)).toBeLessThan(1_000)
    await link.caughtUp()
    expect(await countOf(link.us)).toBe(2_001)
    expect(link.traffic.requests).toBeLessThan(150)
  }))

test('rows that both clusters had before the link are merged in batches', () =>
  withSimulatedLink(async (link) => {
    await fill(link.eu, 1_000, { value: 'eu' })
    await fill(link.us, 1_000, { value: 'us' })
    await link.create()
    link.start()
    await link.caughtUp()
    // Both values have an unknown age, so the name of the cluster decides.
    expect((await link.us.items.get(itemKey(999))).value).toBe('us')
    expect(link.traffic.requests).toBeLessThan(120)
  }))

test.for([
  ['an ordinary', undefined],
  ['a partitioned', { split: 'ring', partitions: 2 }],
  ['a leaderless', { copies: 1 }],
  ['a primary-replica', { copy: 'primary' }],
] as const)('a restart of a busy cluster that also has %s keyspace needs no scan', ([, options]) =>
  withSimulatedLink(async (link) => {
    if (options !== undefined) await createKeyspace(link.eu, 'carts', settingsFrom(options))
    await link.create()
    const stop = link.start()
    await fill(link.eu, 500)
    await link.caughtUp()
    await link.turnFeedOver()
    await link.sleep(12_000)
    await stop()
    const range = vi.spyOn(link.eu.store, 'range')
    link.start()
    expect(await link.arrivalMs('new')).toBeLessThan(500)
    await link.caughtUp()
    expect([range.mock.calls.length, link.progress?.copied]).toEqual([0, 1])
    expect(link.logger.entries).toEqual([])
  }),
)

test('the links of an idle cluster stop writing', () =>
  withSimulatedLink(async (link) => {
    for (const keyspace of [KEYSPACE, 'prices', 'stock']) {
      await link.create(keyspace)
      link.start({ keyspace })
    }
    await link.arrivalMs('lamp')
    await link.sleep(20_000)
    const [cursor, progress] = [await link.eu.store.cursor(), link.progress]
    await link.sleep(120_000)
    expect(await link.eu.store.cursor()).toBe(cursor)
    expect(link.progress).toBe(progress)
  }))

test('after a pause that outlasts the feed, only the missed keys are compared, although the feed keeps moving', () =>
  withSimulatedLink(async (link) => {
    await link.create()
    const stop = link.start()
    await fill(link.eu, 1_000, { ttlMs: 2_000 })
    await link.sleep(5_000)
    await fill(link.eu, 500)
    await link.arrivalMs('renewed')
    await link.caughtUp()
    await stop()
    await link.eu.items.put('missed', 1)
    await link.eu.items.delete(itemKey(0))
    // The other cluster has an older value without a TTL, so this expiry must be sent.
    await link.eu.items.put('renewed', 2, { ttlMs: 100 })
    await link.sleep(1_000)
    await link.turnFeedOver()
    link.path.roundTripMs = 3_000
    link.start()
    await link.sleep(1_000)
    await link.turnFeedOver()
    await link.caughtUp()
    const arrived = await Promise.all(['missed', itemKey(0), 'renewed'].map((key) => link.hasArrived(key)))
    expect(arrived).toEqual([true, false, false])
    expect(link.progress?.copied).toBe(3)
  }))

test('a link that has never seen a change does not compare all keys again when the feed drops its position', () =>
  withSimulatedLink(async (link) => {
    await link.create()
    await fill(link.eu, 300)
    const stop = link.start()
    await link.caughtUp()
    await stop()
    await link.turnFeedOver()
    link.start()
    await link.caughtUp()
    expect([await countOf(link.us), link.progress?.copied]).toEqual([300, 0])
  }))

test('a first sync that is paused until the feed drops its position compares each key once', () =>
  withSimulatedLink(async (link) => {
    await link.create()
    await fill(link.eu, 3_000)
    link.path.isCut = true
    const stop = link.start()
    await link.sleep(3_000)
    await stop()
    await link.turnFeedOver()
    link.path.isCut = false
    link.start()
    await link.caughtUp()
    expect([await countOf(link.us), link.progress?.copied]).toEqual([3_000, 3_000])
  }))

test('a scan resumes after a restart', () =>
  withSimulatedLink(async (link) => {
    await link.create()
    await fill(link.eu, 5_000)
    Object.assign(link.path, { roundTripMs: 70, bytesPerSecond: 20_000 })
    const stop = link.start()
    await link.until(() => (link.progress?.copied ?? 0) > 3_000, 600_000)
    await stop()
    link.path.bytesPerSecond = Number.POSITIVE_INFINITY
    link.start()
    await link.caughtUp()
    expect(await countOf(link.us)).toBe(5_000)
    expect(link.progress?.copied).toBeLessThanOrEqual(3_000)
  }))

test('a transient error does not restart a scan', () =>
  withSimulatedLink(async (link) => {
    await link.create()
    await fill(link.eu, 3_500)
    const store: KeyValueStore = link.eu.store
    const range = store.range.bind(store)
    let pages = 0
    vi.spyOn(store, 'range').mockImplementation((keys, options) => {
      const isTagScan =
        options?.limit === 1_000 && options.valueBytesMax === 0 && keys.from[0] === utf8('+')[0]
      if (isTagScan && ++pages % 2 === 0) throw new DureError('timeout', 'no response')
      return range(keys, options)
    })
    link.start()
    await link.caughtUp()
    expect([await countOf(link.us), link.progress?.copied]).toEqual([3_500, 3_500])
  }))

test('a position that was stored as a bare cursor is continued', () =>
  withSimulatedLink(async (link) => {
    await link.create()
    const stop = link.start()
    await link.caughtUp()
    await stop()
    await fill(link.eu, 200)
    await link.eu.store.delete(checkpointKey(positionKey))
    await link.eu.store.put(positionKey, utf8(await link.eu.store.cursor()))
    await link.eu.items.put('unsent', 1)
    link.start()
    await link.caughtUp()
    expect([await link.hasArrived('unsent'), link.progress?.copied]).toEqual([true, 1])
  }))

test('a malformed checkpoint is logged, and no key is lost', () =>
  withSimulatedLink(async (link) => {
    await link.create()
    await fill(link.eu, 10)
    await link.eu.store.put(checkpointKey(positionKey), utf8('{}'))
    link.start()
    await link.caughtUp()
    expect([await countOf(link.us), link.logger.events()]).toEqual([10, ['malformed-row']])
  }))

test('changes beyond the memory limit are left to a scan, and all arrive after the outage', () =>
  withSimulatedLink(async (link) => {
    await link.create()
    link.start()
    await link.caughtUp()
    link.path.isCut = true
    const padding = 'x'.repeat(880)
    await fill(link.eu, 16_000, { suffix: padding })
    await link.sleep(2_000)
    const range = vi.spyOn(link.eu.store, 'range')
    await link.eu.items.put('last', 1)
    await link.sleep(2_000)
    expect(range).toHaveBeenCalled()
    link.path.isCut = false
    await link.caughtUp()
    expect(await countOf(link.us)).toBe(16_001)
  }))

test('a slow path carries each value about once, and a new write does not queue behind them', () =>
  withSimulatedLink(async (link) => {
    await fill(link.eu, 1_000, { value: 'x'.repeat(10_000) })
    await link.create()
    Object.assign(link.path, { roundTripMs: 70, bytesPerSecond: 100_000 })
    link.start()
    for (let i = 0; i < 10; i++) {
      await link.sleep(2_000)
      expect(await link.arrivalMs(`new-${i}`)).toBeLessThan(5_000)
    }
    await link.caughtUp()
    expect(await countOf(link.us)).toBe(1_010)
    expect(link.traffic.bytes).toBeLessThan(12_000_000)
  }))
