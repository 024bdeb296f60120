import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { fill, link, startRegion, valuesOf } from '../support/clusters/linked-regions.ts'
import { eventually } from '../support/waiting.ts'

const keysOf = (count: number) =>
  Array.from({ length: count }, (_, i) => `item-${String(i).padStart(5, '0')}`)
/** Longer than any difference between the timestamps of two clusters on one machine. */
const APART_MS = 100

test('a correction wins against a bulk load that the link has not caught up with', async () => {
  await using eu = await startRegion('eu')
  await using us = await startRegion('us')
  await link('create', eu, us)
  const keys = keysOf(3_000)
  await fill(eu, keys, 'imported')
  await sleep(APART_MS)
  await us.items.put(keys.at(-1)!, 'corrected')
  const ends = keys.map((key) => (key === keys.at(-1) ? 'corrected' : 'imported'))
  for (const region of [eu, us]) await eventually(() => valuesOf(region, keys)).toEqual(ends)
})

test.for(['newest', 'prefer:us'])(
  'rows from before a link lose to the writes and deletions after it (%s)',
  async (rule) => {
    await using eu = await startRegion('eu')
    await using us = await startRegion('us')
    const keys = keysOf(600)
    for (const region of [eu, us]) await fill(region, keys, 'old')
    await us.items.put('only in us', 'old')
    await link('create', eu, us, '--conflicts', rule)
    const [changed, deleted] = [keys.slice(-20), [...keys.slice(-40, -20), 'only in us']]
    await Promise.all([
      ...changed.map((key) => eu.items.put(key, 'new')),
      ...deleted.map((key) => eu.items.delete(key)),
    ])
    const ends = [...changed.map(() => 'new'), ...deleted.map(() => undefined)]
    for (const region of [us, eu])
      await eventually(() => valuesOf(region, [...changed, ...deleted])).toEqual(ends)
  },
)

test('a region that crashes and returns neither undoes later writes nor stamps its new ones too early', async () => {
  await using eu = await startRegion('eu')
  await using us = await startRegion('us')
  await link('create', eu, us)
  await link('pause', eu, us)
  const keys = keysOf(200)
  await fill(eu, keys, 'before the crash')
  await eu.cluster.kill(1)
  await sleep(APART_MS)
  await fill(us, keys, 'during the outage')
  await eu.cluster.start(1)
  await eu.items.put(keys[0]!, 'after the outage')
  await link('resume', eu, us)
  const ends = keys.map((_, i) => (i === 0 ? 'after the outage' : 'during the outage'))
  for (const region of [eu, us]) await eventually(() => valuesOf(region, keys)).toEqual(ends)
})

test('the preference of a removed link does not outlast it', async () => {
  await using eu = await startRegion('eu')
  await using us = await startRegion('us')
  await link('create', eu, us, '--conflicts', 'prefer:eu')
  await link('pause', eu, us)
  await fill(eu, ['lamp', 'sofa', 'desk'], 'first link')
  await link('remove', eu, us)
  await eu.items.put('sofa', 'no link')
  await link('create', eu, us)
  await us.items.put('lamp', 'second link')
  for (const region of [eu, us])
    await eventually(() => valuesOf(region, ['lamp', 'sofa', 'desk'])).toEqual([
      'second link',
      'no link',
      'first link',
    ])
})

test('link list names a key that is too long to be replicated, until it is deleted', async () => {
  await using eu = await startRegion('eu')
  await using us = await startRegion('us')
  await link('create', eu, us)
  const key = 'k'.repeat(1_016)
  await eu.items.put(key, 'long')
  await eventually(eu.problem).toEqual(expect.stringContaining('has 1016 bytes'))
  await eu.items.delete(key)
  await eventually(eu.problem).toEqual(undefined)
})
