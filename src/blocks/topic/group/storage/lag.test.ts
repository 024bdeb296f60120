import { expect, test } from 'vitest'
import { utf8 } from '../../../../foundation/bytes.ts'
import { positionToText } from '../../../../ports/event-log/position.ts'
import { ReferenceEventLog } from '../../../../ports/event-log/testing/reference-event-log.ts'
import { ReferenceModel } from '../../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../../runtime/node/node-time.ts'
import { GroupRows, SLOTS, slotOf } from './group-rows.ts'
import { lagOf } from './lag.ts'

const EVENTS = 60

test.each([1, 3])('the lag of a group is computed from its rows, with %i partitions', async (partitions) => {
  const { clock, timer } = nodeTime
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  const log = new ReferenceEventLog({ partitions })
  const rows = new GroupRows('orders', 'payment')
  const events = []
  for (let i = 0; i < EVENTS; i++) {
    const event = { id: `e${i}`, key: `k${i % 20}`, timeMs: 1_000 + i, data: utf8('') }
    events.push({ ...event, ...(await log.append('orders', [event]))[0]! })
  }
  const { start, end } = await log.extent('orders')
  const lag = (eventsMax?: number) =>
    lagOf(store, log, rows, { start, end }, { ...(eventsMax !== undefined && { eventsMax }) })
  expect(await lag()).toEqual({ events: EVENTS, oldestAtMs: 1_000 })

  // Store progress in which one slot (virtual partition) is stuck at the start. The other slots have handled the first
  // half of the log, and some later events.
  const half = end.map((offset) => Math.floor(offset / 2))
  const stuck = slotOf('k3')
  for (let slot = 0; slot < SLOTS; slot++) {
    await store.put(rows.position(slot), utf8(positionToText(slot === stuck ? start : half)))
  }
  const after = events.filter(({ partition, offset }) => offset >= half[partition]!)
  const done = after.filter((_, i) => i % 4 === 0)
  for (const event of done) await store.put(rows.done(slotOf(event.key), event), utf8(''))
  const left = events.filter(
    (event) => !done.includes(event) && (after.includes(event) || slotOf(event.key) === stuck),
  )
  const oldestAtMs = Math.min(...left.map(({ timeMs }) => timeMs))
  expect(await lag()).toEqual({ events: left.length, oldestAtMs })

  for (let slot = 0; slot < SLOTS; slot++) await store.put(rows.position(slot), utf8(positionToText(end)))
  expect(await lag()).toEqual({ events: 0, oldestAtMs: undefined })
})

test.each([0, 1, 2])(
  'the age of the lag is that of partition %i if it has the oldest event',
  async (oldest) => {
    const { clock, timer } = nodeTime
    const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
    const all = [0, 1, 2].flatMap((partition) =>
      [0, 1, 2].map((offset) => {
        const timeMs = (partition === oldest ? 100 : 500) + offset
        return { id: `${partition}.${offset}`, key: 'k', timeMs, data: utf8(''), partition, offset }
      }),
    )
    const log = new ReferenceEventLog()
    // As on Kafka, a batch comes from one partition.
    log.read = async function* (_topic, { from, to }) {
      for (const event of all)
        if (event.offset >= from[event.partition]! && event.offset < to![event.partition]!) yield [event]
    }
    const rows = new GroupRows('orders', 'payment')
    for (const others of ['1.1.1', '3.3.3']) {
      for (let slot = 0; slot < SLOTS; slot++)
        await store.put(rows.position(slot), utf8(slot === slotOf('k') ? '1.1.1' : others))
      expect(await lagOf(store, log, rows, { start: [0, 0, 0], end: [3, 3, 3] })).toEqual({
        events: 6,
        oldestAtMs: 101,
      })
    }
  },
)

test.each([1, 3])(
  'a lag beyond the events that are checked is estimated, with %i partitions',
  async (partitions) => {
    const store = new ReferenceStore(new ReferenceModel())
    const log = new ReferenceEventLog({ partitions })
    const rows = new GroupRows('orders', 'payment')
    const keys = Array.from({ length: 6_000 }, (_, i) => `k${i % 50}`)
    await log.append(
      'orders',
      keys.map((key, i) => ({ id: `e${i}`, key, timeMs: i, data: utf8('') })),
    )
    const { start, end } = await log.extent('orders')
    // One of two members has stalled at the start, and the other has finished.
    for (let slot = 0; slot < SLOTS; slot++)
      await store.put(rows.position(slot), utf8(positionToText(slot % 2 === 0 ? start : end)))
    const left = keys.filter((key) => slotOf(key) % 2 === 0).length
    const lag = (eventsMax: number) => lagOf(store, log, rows, { start, end }, { eventsMax })
    expect((await lag(3_000)).events).toBe(left)
    expect((await lag(500)).events / left).toBeCloseTo(1, 1)
  },
)
