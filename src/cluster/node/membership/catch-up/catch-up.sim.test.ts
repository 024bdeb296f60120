import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { isLong } from '../../../../../test/support/size.ts'
import type { Dure } from '../../../../app/dure.ts'
import { decodePlacement, placementKey } from '../../../../ports/cluster/primary-settings.ts'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'
import { ownLag } from '../../../wire/catching-up.ts'
import { keyspacesOf } from '../../../wire/node-status.ts'
import { Router } from '../../routing/router.ts'
import { notReadyBecause } from '../readiness.ts'
import { CatchUp } from './catch-up.ts'
import { OwnReplica } from './own-replica.ts'

type Settings = Parameters<Dure['createKeyspace']>[1]

const kinds: Readonly<Record<string, Settings | undefined>> = {
  '+system': undefined,
  visits: { split: 'ring', partitions: 3 },
  bills: { copy: 'primary', acknowledge: 2 },
  ledger: { copy: 'primary', acknowledge: 'all' },
  clicks: { copy: 'primary', acknowledge: 1 },
  carts: { copies: 3, write: 2, read: 2 },
}
const allKinds = Object.keys(kinds)
const VALUE = 'x'.repeat(4_000)
const SLOW_BYTES_PER_SECOND = 200_000

async function start(keyspaces: Readonly<Record<string, Settings | undefined>>, nodeCount = 3, storage = {}) {
  const cluster = new SimulatedTestCluster(nodeCount, 1, { storage })
  onTestFinished(() => cluster.close())
  await cluster.sleep(5_000)
  const leader = await cluster.leader()
  const dure = await cluster.open({ node: leader })
  for (const [name, settings] of Object.entries(keyspaces))
    if (settings !== undefined) await dure.createKeyspace(name, settings)
  await cluster.sleep(8_000)
  const [other, late] = cluster.nodes.filter((node) => node !== leader) as [number, number]
  const keyspace = (name: string) => dure.keyspace(name === '+system' ? 'ordinary' : name)
  let written = 0
  const write = (name: string, count: number, value = VALUE) =>
    Promise.all(
      Array.from({ length: count }, () => keyspace(name).put(`k${++written}`, value, { timeoutMs: 20_000 })),
    )
  const reasonAt = (node: number) => notReadyBecause(cluster.statusOf(node))
  return {
    cluster,
    dure,
    leader,
    other,
    late,
    write,
    reasonAt,
    /** Writes 8 MB, which takes the slow path 40 seconds from one node. */
    async writeBacklog(name: string) {
      for (let i = 0; i < 20; i++) await write(name, 100)
    },
    healthAt: (node: number, name: string) =>
      keyspacesOf(cluster.statusOf(node)).find((each) => each.name === name)!,
    async untilReady(node: number, limitMs: number) {
      for (let ms = 0; ms < limitMs && reasonAt(node) !== undefined; ms += 20) await cluster.sleep(20)
      expect(reasonAt(node)).toBeUndefined()
    },
    /** The number of keys that a node's own replica holds. */
    async storedAt(node: number, name: string) {
      await cluster.partition([[node], cluster.nodes.filter((each) => each !== node)])
      const local = (await cluster.open({ node })).keyspace(name === '+system' ? 'ordinary' : name)
      const options = { consistency: 'eventual', timeoutMs: 2_000 } as const
      const reads = Array.from({ length: written }, (_, i) => local.get(`k${i + 1}`, options))
      return (await Promise.allSettled(reads)).filter((read) => read.status === 'fulfilled' && read.value)
        .length
    },
  }
}

function stub(...spies: { mockRestore(): void }[]): void {
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore()
  })
}

describe.for(allKinds)('a replica of %s', (name) => {
  const faults = ['restart', 'network partition', 'pause'] as const

  test.for(isLong ? faults : [faults[allKinds.indexOf(name) % faults.length]!])(
    'is not ready after a %s until it has what it missed, and every node says how far it is behind',
    async (fault) => {
      const { cluster, leader, other, late, ...given } = await start({ [name]: kinds[name] })
      if (fault === 'restart') await cluster.kill(late)
      else if (fault === 'pause') await cluster.pause(late)
      else await cluster.partition([[leader, other], [late]])
      cluster.limitBandwidthTo(late, SLOW_BYTES_PER_SECOND)
      await cluster.sleep(6_000)
      await given.writeBacklog(name)
      await cluster.sleep(3_000)
      if (fault === 'restart') await cluster.start(late)
      else if (fault === 'pause') await cluster.resume(late)
      else await cluster.heal()
      const told = new Set<number>()
      for (let ms = 0; ms < 12_000; ms += 20) {
        expect(given.reasonAt(late), `after ${ms} ms`).toBeDefined()
        await cluster.sleep(20)
        for (const node of [leader, other]) {
          expect(given.reasonAt(node)).toBeUndefined()
          if (ms > 2_000)
            expect(given.healthAt(node, name).state, `node ${node} after ${ms} ms`).toBe('under-replicated')
          const [found] = cluster.statusOf(node).catching_up.filter((each) => each.keyspace === name)
          if (found?.node === late && found.behind! > 100) told.add(node)
        }
      }
      expect(told.size).toBe(2)
      await given.untilReady(late, 300_000)
      // With acknowledge all, it serves reads only once the primary has taken it back into the in-sync set.
      if (name === 'ledger') await cluster.sleep(1_000)
      expect(await given.storedAt(late, name)).toBe(2_000)
    },
  )

  test('is reported when its path becomes too slow for the writes, and is ready again afterwards', async () => {
    const { cluster, leader, ...given } = await start({ [name]: kinds[name] })
    // A slow path to the primary would slow the writes down, and leave no replica behind.
    const { value } = await given.dure.store.get(placementKey(name))
    const late = value && decodePlacement(value)?.primary === given.late ? given.other : given.late
    cluster.limitBandwidthTo(late, SLOW_BYTES_PER_SECOND)
    // With acknowledge all, the writes wait for the slow replica until it is dropped. They are sent together,
    // so that those for a partition that the slow node leads hold up no others.
    const backlog = given.write(name, 2_000)
    await cluster.sleep(12_000)
    expect(given.reasonAt(late)).toBeDefined()
    expect(given.healthAt(leader, name).state).toBe('under-replicated')
    cluster.limitBandwidthTo(late, Number.POSITIVE_INFINITY)
    await backlog
    await cluster.sleep(90_000)
    expect(cluster.nodes.map(given.reasonAt)).toEqual([undefined, undefined, undefined])
    expect(cluster.nodes.map((node) => given.healthAt(node, name).state)).toEqual(Array(3).fill('healthy'))
  })
})

test('a node that needs a snapshot is ready only when the next node can be stopped', async () => {
  const storage = { flushBytesMax: 1 << 20, flushLogBytesMax: 1 << 20, logKeepBytes: 1 << 16 }
  const { cluster, other, late, ...given } = await start({}, 3, storage)
  await cluster.kill(late)
  await given.writeBacklog('+system')
  cluster.limitBandwidthTo(late, 5 * SLOW_BYTES_PER_SECOND)
  await cluster.start(late)
  await cluster.sleep(2_000)
  expect(ownLag(cluster.statusOf(late))).toMatchObject([{ snapshot_bytes: expect.any(Number) }])
  await given.untilReady(late, 300_000)
  await cluster.kill(other)
  await given.dure.keyspace('ordinary').put('next', 1, { timeoutMs: 1_000 })
})

test('a node is not ready while others hold hints for it', async () => {
  const { cluster, leader, late, ...given } = await start({
    likes: { copies: 1, write: 1, read: 1, conflicts: 'siblings' },
  })
  await cluster.kill(late)
  await cluster.sleep(7_000)
  for (let i = 0; i < 3; i++) await given.writeBacklog('likes')
  cluster.limitBandwidthTo(late, SLOW_BYTES_PER_SECOND)
  await cluster.start(late)
  const hints = () =>
    cluster.nodes.reduce((sum, node) => sum + (given.healthAt(node, 'likes').background?.hints ?? 0), 0)
  expect(hints()).toBeGreaterThan(1_000)
  await given.untilReady(late, 300_000)
  await cluster.sleep(1_000)
  expect(hints()).toBe(0)
})

test('no node flaps under load, or when keyspaces are created and split', async () => {
  const { cluster, dure, ...given } = await start(kinds)
  const changes = (async () => {
    await cluster.sleep(3_000)
    await dure.createKeyspace('new-split', { split: 'ring', partitions: 2 })
    await dure.createKeyspace('new-primary', { copy: 'primary' })
    await dure.createKeyspace('new-leaderless', { copies: 3 })
    await dure.splitKeyspace('visits', { partition: 1 })
  })()
  for (let round = 0; round < 700; round++) {
    await Promise.all([...allKinds.map((name) => given.write(name, 2, 'x')), cluster.sleep(100)])
    expect(cluster.nodes.flatMap((node) => cluster.statusOf(node).catching_up)).toEqual([])
  }
  await changes
})

test('a whole cluster starts again within seconds', async () => {
  const { cluster, ...given } = await start(kinds)
  for (const name of allKinds) await given.write(name, 10)
  for (const node of cluster.nodes) await cluster.kill(node)
  await Promise.all(cluster.nodes.map((node) => cluster.start(node)))
  await Promise.all(cluster.nodes.map((node) => given.untilReady(node, 5_000)))
})

describe('keyspaces without a majority', () => {
  const fragile = {
    ...kinds,
    strict: { copy: 'primary', acknowledge: 3 },
    visits: { split: 'ring', partitions: 10 },
  } as const

  test('do not make the remaining nodes unready, even under writes', async () => {
    const { cluster, leader, other, late, ...given } = await start(fragile, 5)
    const left = cluster.nodes.filter((node) => node !== other && node !== late)
    for (let round = 0; round < 200; round++) {
      if (round === 30) for (const node of [other, late]) await cluster.kill(node)
      // The writes fail once the majority is lost.
      for (const name of Object.keys(fragile)) given.write(name, 1, 'x').catch(() => {})
      await cluster.sleep(100)
      expect(left.map(given.reasonAt)).toEqual([undefined, undefined, undefined])
    }
    expect(given.healthAt(leader, 'visits').state).toBe('unavailable')
  })

  test('delay the readiness of a starting cluster only for a while', async () => {
    const { cluster, ...given } = await start(fragile, 5)
    for (const node of cluster.nodes) await cluster.kill(node)
    for (const node of [1, 2, 3]) await cluster.start(node)
    await Promise.all([1, 2, 3].map((node) => given.untilReady(node, 15_000)))
    for (let second = 0; second < 40; second++) {
      await cluster.sleep(1_000)
      expect([1, 2, 3].map(given.reasonAt)).toEqual([undefined, undefined, undefined])
    }
    expect(given.healthAt(1, 'visits').state).toBe('unavailable')
  })
})

describe('beside nodes of a release that reports no lag', () => {
  async function restartWithBacklog(name: string) {
    const started = await start({ [name]: kinds[name] })
    const { cluster, late } = started
    await cluster.kill(late)
    await cluster.sleep(6_000)
    await started.writeBacklog(name)
    cluster.limitBandwidthTo(late, 2 * SLOW_BYTES_PER_SECOND)
    await cluster.sleep(6_000)
    await cluster.start(late)
    return started
  }

  test.for(['+system', 'visits', 'bills', 'carts'])('a replica of %s finds out by itself', async (name) => {
    stub(vi.spyOn(CatchUp.prototype, 'report', 'get').mockReturnValue([]))
    const { late, ...given } = await restartWithBacklog(name)
    await given.untilReady(late, 300_000)
    expect(await given.storedAt(late, name)).toBe(2_000)
  })

  test.for(['+system', 'visits', 'bills'])('the leaders of %s report a silent follower', async (name) => {
    stub(vi.spyOn(OwnReplica.prototype, 'shortfall').mockReturnValue(undefined))
    const { cluster, other, late, healthAt } = await restartWithBacklog(name)
    await cluster.sleep(7_000)
    expect(ownLag(cluster.statusOf(late))).toEqual([])
    expect(healthAt(other, name).warning).toMatch(
      new RegExp(`2 of 3 replicas are up to date; node ${late} is catching up \\([\\d,]+ entries behind\\)$`),
    )
  })
})

test('idle partitions ask no questions, and neither do those with an occasional write', async () => {
  const { cluster, write } = await start({ visits: { split: 'ring', partitions: 50 } })
  const forward = vi.spyOn(Router.prototype, 'forward')
  stub(forward)
  for (let second = 0; second < 20; second++) {
    if (second % 4 === 0) await write('visits', 20, 'x')
    await cluster.sleep(1_000)
  }
  expect(forward.mock.calls.filter(([, group, { kind }]) => group !== 0 && kind === 'cursor')).toEqual([])
})
