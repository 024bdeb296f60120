import { beforeAll, expect, test } from 'vitest'
import { encodeInternalCommit } from '../../../cluster/wire/command/internal-commit.ts'
import type { Response } from '../../../cluster/wire/envelope/envelope.ts'
import { ring } from '../../../entries/placement.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { type NodeId, nodeId } from '../../../foundation/ids.ts'
import { SimulatedTestCluster } from '../../clusters/simulated/simulated-test-cluster.ts'
import { ask } from './testing/ask.ts'
import { available, get, keysOn, overFeatures, put, strict } from './testing/leaderless-keyspace.ts'
import type { ScenarioCluster } from './testing/scenario-cluster.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
beforeAll(() => console.log(describeSeeds(seeds)))

const [n1, n2, n3] = [nodeId(1), nodeId(2), nodeId(3)]
const VALUE = 'x'.repeat(100)
const HOUR_MS = 3_600_000
const shape = { nodes: 3, storage: { compareIntervalMs: 1_000, forgetAfterMs: 2_000 } }
const committed = { result: { kind: 'committed' } }

function putFor(cluster: ScenarioCluster, node: NodeId, ttlMs: number): Response {
  const operations = [{ kind: 'put', key: utf8('features\0a'), value: utf8(VALUE), ttlMs }] as const
  return ask(cluster, node, {
    kind: 'command',
    command: encodeInternalCommit({ comparisons: [], operations }),
  })
}

const holdsValue = (cluster: ScenarioCluster, node: NodeId): boolean =>
  cluster.node(node).leaderlessStatistics.keyspaces[0]!.bytes > VALUE.length

const untilEmpty = (cluster: ScenarioCluster): void =>
  cluster.until('no row is left', () => cluster.ids.every((node) => keysOn(cluster, node) === 0), 30_000)

test.for([{}, { write: 3, read: 1 }])(
  'every read omits a value as soon as it has expired: %j',
  async (options) => {
    const cluster = new SimulatedTestCluster(3, 7)
    const dure = await cluster.open()
    await dure.createKeyspace('data', options)
    await cluster.sleep(5_000)
    const data = dure.keyspace<number>('data')
    const keys = ['brief', 'permanent', 'renewed']
    const expectPresent = async (expected: readonly string[]): Promise<void> => {
      const listed: string[] = []
      for await (const { key } of data.list({ pageSize: 1 })) listed.push(key)
      expect(listed).toEqual(expected)
      for (const entries of [await data.getMany(keys), await Promise.all(keys.map((key) => data.get(key)))])
        expect(keys.filter((_, i) => entries[i]!.exists)).toEqual(expected)
    }
    for (const key of keys) await data.put(key, 1, { ttlMs: 400 })
    await data.put('permanent', 2)
    await data.put('renewed', 2, { ttlMs: 2_000 })
    await expectPresent(keys)
    // The first sweep has not run yet.
    await cluster.sleep(400)
    await expectPresent(['permanent', 'renewed'])
    expect(await data.delete('brief')).toEqual({ existed: false })
    await cluster.sleep(3_000)
    await expectPresent(['permanent'])
  },
)

test('space is reclaimed after a restart, and a returning node does not revive the replaced value', () => {
  const scenario = (cluster: ScenarioCluster): void => {
    put(cluster, n3, 'a', 'old')
    cluster.run(100)
    cluster.crash(n3)
    expect(putFor(cluster, n1, 3_000)).toMatchObject(committed)
    for (const node of [n1, n2]) cluster.restart(node)
    cluster.run(10_000)
    expect([n1, n2].filter((node) => holdsValue(cluster, node))).toEqual([])
    cluster.restart(n3)
    cluster.until('the node is back', () => cluster.isUp(n3))
    untilEmpty(cluster)
    expect(get(cluster, n3, 'a')).toBeUndefined()
  }
  overFeatures(seeds, strict, scenario, shape)
})

test.for(['before', 'after'])('a hint that expires replaces only a value written before it: %s', (when) => {
  const scenario = (cluster: ScenarioCluster): void => {
    const homes = ring(cluster.ids.map(String)).nodesFor('a', 2).map(Number) as NodeId[]
    const [home, substitute] = [homes[0]!, cluster.others(...homes)[0]!]
    put(cluster, substitute, 'a', 'before')
    cluster.cutOff(substitute)
    expect(putFor(cluster, substitute, 3_000)).toMatchObject(committed)
    cluster.run(500)
    if (when === 'after') put(cluster, home, 'a', when)
    cluster.run(5_000)
    expect(keysOn(cluster, substitute)).toBe(1)
    cluster.reconnect(substitute)
    cluster.until('the hint is handed off', () => keysOn(cluster, substitute) === 0, 30_000)
    expect(get(cluster, home, 'a')).toBe(when === 'after' ? when : undefined)
  }
  overFeatures(seeds, { ...available, copies: 2 }, scenario, shape)
})

test.for([HOUR_MS, -HOUR_MS])(
  'a node that restarts alone with a clock error of %d ms changes no expiry',
  (byMs) => {
    const scenario = (cluster: ScenarioCluster): void => {
      expect(putFor(cluster, n1, 15_000)).toMatchObject(committed)
      cluster.run(100)
      cluster.cutOff(n3)
      cluster.world.member(n3)!.clock.jump(byMs)
      cluster.restart(n3)
      cluster.run(5_000)
      cluster.reconnect(n3)
      cluster.run(5_000)
      for (const node of cluster.ids) expect(get(cluster, node, 'a')).toBe(VALUE)
      cluster.run(5_000)
      for (const node of cluster.ids) expect(get(cluster, node, 'a')).toBeUndefined()
    }
    overFeatures(seeds, available, scenario, shape)
  },
)

test.for([{ conflicts: 'siblings' }, { conflicts: 'merge', type: 'counter' }] as const)(
  'a TTL is refused with %j',
  (settings) => {
    const refusal = {
      code: 'unsupported',
      outcome: 'failed',
      message: expect.stringContaining('conflicts newest'),
    }
    const scenario = (cluster: ScenarioCluster): void =>
      expect(putFor(cluster, n1, 1_000)).toMatchObject(refusal)
    overFeatures(seeds, { ...strict, ...settings }, scenario, { nodes: 3 })
  },
)

test('an update refuses a TTL instead of ignoring it', async () => {
  const dure = await new SimulatedTestCluster(3, 7).open()
  await dure.createKeyspace('likes', { type: 'counter' })
  const options = { timeoutMs: 5_000, ttlMs: 1_000 }
  const updated = dure.keyspace('likes').update('a', (count) => count.add(1), options)
  await expect(updated).rejects.toThrow('counters and sets cannot expire')
})
