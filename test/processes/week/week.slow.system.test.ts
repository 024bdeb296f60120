import { expect, test, vi } from 'vitest'
import { TestCluster } from '../../../src/cli/testing/command-line.ts'
import { ALL, Features, type Tenths } from '../../support/clusters/features.ts'
import { isLong } from '../../support/size.ts'
import { FeatureStore } from './feature-store.ts'
import { kinds as allKinds } from './kinds.ts'
import { Usage } from './usage.ts'

/** A multiple of ten. */
const KEYS = Number(process.env.DURE_WEEK_KEYS ?? (isLong ? 1_000_000 : 2_000))
const NODES = isLong ? 5 : 3
/** A tenth of the keys takes about 20 seconds in the long suite. */
const SLOW_BYTES_PER_SECOND = Math.max(KEYS, 100_000)
const HOUR_MS = 60 * 60_000
const PATIENT = { timeout: 120_000 + KEYS / 2, interval: 250 + KEYS / 200 }

/** At a small size, starting nodes costs the most, so the kinds share a cluster. Its faults then aim at the first kind. */
const weeks = (isLong ? allKinds.map((kind) => [kind]) : [allKinds]).map(
  (kinds) => [kinds.map(({ name }) => name).join(', '), kinds] as const,
)

// Each load after the first two has tenths of its own, so that it cannot hide what an earlier day has lost.
test.for(weeks)('every key survives a week of operations: %s', { timeout: HOUR_MS }, async ([, kinds]) => {
  const cluster = await TestCluster.create()
  await using store = new FeatureStore(cluster)
  const keyspaces = kinds.map((kind) => ({ ...kind, features: new Features(KEYS) }))
  const { busiestNode } = kinds[0]!
  const usage = new Usage()
  let tombstoneCount = 0

  async function load(tenths: Tenths, { ttl, fault }: { ttl?: string; fault?: () => Promise<unknown> } = {}) {
    let injected: Promise<unknown> | undefined
    const interrupt = async () => (injected ??= fault?.())
    await Promise.all(
      keyspaces.map(({ name, features }) =>
        store.import(name, features.load(tenths, ttl !== undefined, interrupt), ttl),
      ),
    )
  }

  async function audit(through: 'list' | 'export'): Promise<void> {
    for (const { name, features } of keyspaces) await features.audit(store[through](name))
  }

  /** Does the work, and waits until the cluster has recovered from it without an operator's help. */
  async function step(name: string, work: () => Promise<unknown>): Promise<void> {
    await work()
    await vi.waitFor(async () => {
      for (const status of await store.statuses())
        expect(status).toMatchObject({
          keyspaces: kinds.map(() => ({ state: 'healthy' })),
          copies_differ: false,
        })
      for (const { expectReplicated, features, hasTombstones } of keyspaces)
        await expectReplicated(store, features.liveCount + (hasTombstones ? tombstoneCount : 0))
    }, PATIENT)
    console.log(`${name}: ${usage.describe(await store.pids())}`)
  }

  await step('load', async () => {
    await cluster.up('--nodes', `${NODES}`)
    for (const { name, flags } of kinds) await store.run('keyspace', 'create', name, ...flags)
    await load(ALL)
  })

  await step('reload with TTLs', () => load(ALL.slice(1), { ttl: '30d' }))

  await step('cut off a node during a load', async () => {
    const node = await busiestNode(store)
    await load([1, 2, 3, 4], { ttl: '30d', fault: () => store.cutOff(node) })
    // The node still has older values of these keys, which must not come back.
    await load([5], { ttl: '1s' })
    for (const { features } of keyspaces) features.expire([5])
    tombstoneCount = KEYS / 10
    await store.run('heal')
  })

  await step('kill a node during a load', async () => {
    const node = await busiestNode(store)
    await load([6, 7], { fault: () => store.run('kill', node) })
    await store.run('start', node)
  })

  await step('add a node', () => store.addNode(NODES + 1))

  await step('remove a node', async () => {
    expect(await store.run('member', 'remove', await busiestNode(store))).toMatchObject({ lost: [] })
  })

  await step('restart one by one during a load, over a slow path', async () => {
    const node = await busiestNode(store)
    const path = await store.restartWithPathTo(node)
    await vi.waitFor(() => store.run('status', '--strict'), PATIENT)
    await store.run('kill', node)
    await load([8])
    path.bytesPerSecond = SLOW_BYTES_PER_SECOND
    await store.run('start', node)
    await store.whileWriting(() => Promise.all([store.run('restart', '--rolling'), load([9])]))
    path.bytesPerSecond = Number.POSITIVE_INFINITY
  })

  if (kinds.some(({ hasTombstones }) => hasTombstones))
    await step('collect tombstones', async () => {
      await store.restartLater(2 * HOUR_MS)
      tombstoneCount = 0
    })

  await step('audit', () => audit('list'))
  await step('back up', () => store.backUp())
  await step('restore', () => store.restore())
  await step('audit with TTLs', () => audit('export'))
})
