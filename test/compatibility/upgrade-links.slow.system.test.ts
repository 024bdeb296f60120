import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { link, type Region, valuesOf } from '../support/clusters/linked-regions.ts'
import { isLong } from '../support/size.ts'
import { eventually } from '../support/waiting.ts'
import { catchUpBySnapshot, createKeyspaces, startReleased, type UpgradedRegion } from './upgraded-region.ts'

const WRITES_PER_STEP = 20
const SLOW = { timeoutMs: 30_000 }

/** In `eu`, the first node gets its snapshots from old leaders, and the last one from new leaders. */
async function upgrade(region: UpgradedRegion, node: number): Promise<void> {
  const { name, cluster } = region
  await cluster.stop(node)
  if (name === 'eu' && node === cluster.nodes[0]) {
    return catchUpBySnapshot(region, node, async () => {
      const { commit_index } = await cluster.status(await cluster.leader())
      await region.startUpgraded(node)
      // An upgraded node is ready only when it has caught up, even under an old leader.
      expect((await cluster.status(node)).applied_index).toBeGreaterThanOrEqual(commit_index)
    })
  }
  if (name === 'eu' && node === cluster.nodes.at(-1)) {
    await catchUpBySnapshot(region, node, () => region.start(node))
    await cluster.stop(node)
  }
  await region.startUpgraded(node)
}

test('two linked clusters of the previous release are upgraded node by node under load, catch up by snapshots, and lose no write or deletion', {
  timeout: isLong ? 1_800_000 : 600_000,
}, async () => {
  await using eu = await startReleased('eu', 3)
  await using us = await startReleased('us', isLong ? 3 : 1)
  await link('create', eu, us)

  const keyspaces = await createKeyspaces(eu)
  const expected = new Map<string, string | undefined>()
  const writing = new AbortController()
  const writers = Promise.all(
    [eu, us].map(async ({ name, items }) => {
      for (let i = 0; !writing.signal.aborted; i++) {
        await items.put(`${name} ${i}`, name, SLOW)
        expected.set(`${name} ${i}`, name)
        if (i % 3 === 2) {
          await items.delete(`${name} ${i - 2}`, SLOW)
          expected.set(`${name} ${i - 2}`, undefined)
        }
        await sleep(50)
      }
    }),
  )
  /** Both clusters write one key while the link is paused. Afterwards, both must have the later value. */
  const conflict = async (key: string, earlier: Region, later: Region) => {
    const before = expected.size
    await link('pause', eu, us)
    for (const region of [earlier, later]) {
      await region.items.put(key, region.name, SLOW)
      await sleep(50)
    }
    await link('resume', eu, us)
    expected.set(key, later.name)
    for (const region of [eu, us]) await eventually(() => valuesOf(region, [key])).toEqual([later.name])
    await Promise.race([writers, eventually(() => expected.size - before > WRITES_PER_STEP).toEqual(true)])
  }

  try {
    for (const region of [eu, us]) {
      for (const node of region.cluster.nodes) {
        await keyspaces.writeDuring(() => upgrade(region, node))
        const [earlier, later] = node % 2 === 0 ? [eu, us] : [us, eu]
        await conflict(`after node ${node} of ${region.name}`, earlier, later)
      }
    }
  } finally {
    writing.abort()
    await writers
  }
  for (const region of [eu, us]) {
    await eventually(() => valuesOf(region, [...expected.keys()])).toEqual([...expected.values()])
  }
})
