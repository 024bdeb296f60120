import { expect, test } from 'vitest'
import { getLink, putLink, putLinkState } from '../../../src/blocks/link/admin.ts'
import { listLinks } from '../../../src/blocks/link/inspect.ts'
import { countOf, fill, KEYSPACE, type SimulatedLink, withSimulatedLink } from './simulated-link.ts'

/** The progress is reported four times a second. */
const TOLERANCE_MS = 500

/** Checks the lag until `count` keys have arrived, all of which have waited since `sinceMs` or longer. */
async function expectLagUntilArrived(link: SimulatedLink, count: number, sinceMs: number): Promise<void> {
  let checks = 0
  for (; ; checks++) {
    await link.sleep(500)
    const [lagMs, waitedMs] = [link.lagMs, link.nowMs - sinceMs]
    if ((await countOf(link.us)) === count) break
    expect(lagMs).toBeGreaterThan(waitedMs - TOLERANCE_MS)
  }
  expect(checks).toBeGreaterThan(2)
  expect(await link.until(() => link.lagMs === 0)).toBeLessThan(4_000)
}

test('the lag counts the changes of a burst that have not been sent', () =>
  withSimulatedLink(async (link) => {
    await link.create()
    link.start()
    await link.caughtUp()
    link.path.roundTripMs = 400
    await fill(link.eu, 3_000)
    await expectLagUntilArrived(link, 3_000, link.nowMs)
  }))

test('the lag of a first sync counts from its start, also after a restart', () =>
  withSimulatedLink(async (link) => {
    await fill(link.eu, 3_000)
    await link.create()
    link.path.isCut = true
    const startedMs = link.nowMs
    const stop = link.start()
    await link.sleep(30_000)
    await stop()
    Object.assign(link.path, { isCut: false, roundTripMs: 400 })
    link.progress = undefined
    link.start()
    await expectLagUntilArrived(link, 3_000, startedMs)
  }))

test.for([false, true])(
  'the lag counts the time without a sender (the feed has dropped the position: %s)',
  (isDropped) =>
    withSimulatedLink(async (link) => {
      await link.create()
      const stop = link.start()
      await link.caughtUp()
      await stop()
      await fill(link.eu, 2_000)
      const writtenMs = link.nowMs
      if (isDropped) await link.turnFeedOver()
      await link.sleep(60_000)
      link.path.roundTripMs = 400
      link.start()
      await expectLagUntilArrived(link, 2_000, writtenMs)
    }),
)

test('a write after a long idle time and a restart has only its own age as lag', () =>
  withSimulatedLink(async (link) => {
    await link.create()
    const stop = link.start()
    await link.arrivalMs('lamp')
    await link.sleep(120_000)
    await stop()
    await link.eu.items.put('chair', 1)
    link.path.isCut = true
    link.start()
    await link.sleep(5_000)
    expect(Math.round(link.lagMs / 1_000)).toBe(5)
    expect(link.progress?.problem).toBe('the path is cut')
  }))

test('a row from before the link whose key is too long is reported until it is deleted', () =>
  withSimulatedLink(async (link) => {
    const key = 'x'.repeat(1_012)
    await link.eu.items.put(key, 1)
    await link.eu.items.put('lamp', 1)
    await link.create()
    link.start()
    await link.until(() => link.hasArrived('lamp'))
    await link.until(() => link.progress?.problem?.includes('has 1012 bytes') === true)
    await link.eu.items.delete(key)
    await link.caughtUp()
  }))

test('a resumed link does not count as caught up before its sender has reported', () =>
  withSimulatedLink(async (link) => {
    const { store } = link.eu
    const id = { keyspace: KEYSPACE, other: 'us' }
    const state = { copied: 0, waitingSinceMs: undefined, problem: undefined, notedMs: 1_000 }
    const waitingSinceMs = async () => (await listLinks(store, {}))[0]?.state?.waitingSinceMs
    await link.create()
    await putLinkState(store, id, state)
    const stored = await getLink(store, id, {})
    await putLink(store, stored, stored.link!, {})
    expect(await waitingSinceMs()).toBe(1_000)
    await putLinkState(store, id, state)
    expect(await waitingSinceMs()).toBeUndefined()
  }))
