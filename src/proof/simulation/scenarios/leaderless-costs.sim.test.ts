import { afterEach, expect, test, vi } from 'vitest'
import { AntiEntropy } from '../../../cluster/node/replication/quorum/anti-entropy.ts'
import { Handoffs } from '../../../cluster/node/replication/quorum/handoffs.ts'
import { Peers } from '../../../cluster/node/replication/quorum/peers.ts'
import { ReplicaTable } from '../../../cluster/node/replication/quorum/replica-table.ts'
import { encodeInternalCommit } from '../../../cluster/wire/command/internal-commit.ts'
import { INDEPENDENT_PUTS } from '../../../cluster/wire/envelope/independent-puts.ts'
import { ring } from '../../../entries/placement.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { type NodeId, nodeId } from '../../../foundation/ids.ts'
import { ask } from './testing/ask.ts'
import { available, get, keysOn, overFeatures, put, remove, strict } from './testing/leaderless-keyspace.ts'
import type { ScenarioCluster } from './testing/scenario-cluster.ts'
import { testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
const [ONE, TWO, THREE, FOUR, FIVE] = [1, 2, 3, 4, 5].map(nodeId) as [NodeId, NodeId, NodeId, NodeId, NodeId]
const placement = ring(['1', '2', '3', '4', '5'])
afterEach(() => vi.restoreAllMocks())

const users = (count: number): string[] => Array.from({ length: count }, (_, i) => `user-${i}`)
const rowsOn = (cluster: ScenarioCluster): number =>
  cluster.ids.reduce((sum, node) => sum + keysOn(cluster, node), 0)

function batch(keys: readonly string[], ttlMs?: number) {
  const operations = keys.map((key) => ({
    kind: 'put' as const,
    key: utf8(`features\0${key}`),
    value: utf8(key),
    ...(ttlMs && { ttlMs }),
  }))
  return {
    kind: 'command',
    command: encodeInternalCommit({ comparisons: [], operations }),
    requirements: INDEPENDENT_PUTS,
  } as const
}

function load(cluster: ScenarioCluster, keys: readonly string[], ttlMs?: number): void {
  cluster.until('the ring is recorded', () => !cluster.node(ONE).leaderlessStatistics.isMoving)
  for (let at = 0; at < keys.length; at += 500)
    expect(ask(cluster, ONE, batch(keys.slice(at, at + 500), ttlMs))).toMatchObject({
      result: { kind: 'committed' },
    })
}

/** Counts the rows that all nodes log from now on. */
function countWritten(): () => number {
  const { mock } = vi.spyOn(ReplicaTable.prototype, 'write').mockClear()
  return () => mock.calls.reduce((sum, [rows]) => sum + rows.length, 0)
}

test('a batch takes one log entry on each node, and is acknowledged when all replicas have it', () => {
  overFeatures(seeds, available, (cluster) => {
    load(cluster, [])
    const writes = vi.spyOn(ReplicaTable.prototype, 'write').mockClear()
    load(cluster, users(500))
    expect([writes.mock.calls.length, rowsOn(cluster), get(cluster, TWO, 'user-7')]).toEqual([
      5,
      1_500,
      'user-7',
    ])
    const { command } = batch(users(2))
    expect(ask(cluster, ONE, { kind: 'command', command })).toMatchObject({ code: 'unsupported' })
  })
})

test('a batch needs the quorum of every key, and no more', () => {
  overFeatures(seeds, strict, (cluster) => {
    load(cluster, [])
    cluster.pause(FIVE)
    load(cluster, users(500))
    cluster.pause(FOUR)
    expect(ask(cluster, ONE, batch(users(500)))).toMatchObject({ outcome: 'unknown', retryable: true })
    cluster.run(3_000)
    expect(ask(cluster, ONE, batch(users(500)))).toMatchObject({ code: 'unsupported', outcome: 'failed' })
    for (const node of [FOUR, FIVE]) cluster.resume(node)
  })
})

test('an isolated node reads none of its hints, however many slots they fill', () => {
  overFeatures(seeds, available, (cluster) => {
    load(cluster, [])
    cluster.split([ONE], cluster.others(ONE))
    cluster.run(3_000)
    load(
      cluster,
      users(120_000).filter((key) => !placement.nodesFor(key, 3).includes('1')),
    )
    const reads = vi.spyOn(ReplicaTable.prototype, 'keysIn').mockClear()
    cluster.run(61_000)
    expect(reads).not.toHaveBeenCalled()
    put(cluster, ONE, 'alive', 'yes')
  })
})

test('hints and their deletions go to each owner once, while another owner stays away', () => {
  overFeatures(seeds, available, (cluster) => {
    const keys = users(8_000).filter((key) => placement.nodesFor(key, 3).toSorted().join() === '2,3,5')
    const [deleted, ...hints] = keys as [string, ...string[]]
    load(cluster, [deleted])
    cluster.split([ONE], cluster.others(ONE))
    cluster.run(3_000)
    load(cluster, hints)
    remove(cluster, ONE, deleted)
    cluster.split([FIVE], cluster.others(FIVE))
    cluster.run(10_000)
    expect([keysOn(cluster, ONE), keysOn(cluster, THREE), get(cluster, TWO, deleted)]).toEqual([
      keys.length,
      keys.length,
      undefined,
    ])
    const written = countWritten()
    cluster.run(61_000)
    expect(written()).toBe(0)
    cluster.heal()
    cluster.until('the hints are gone', () => keysOn(cluster, ONE) === 0)
    expect(keysOn(cluster, FIVE)).toBe(keys.length)
  })
})

test('a new node gets each of its rows once, and a timeout repeats only one message of each sender', () => {
  const grow = (cluster: ScenarioCluster): void => {
    load(cluster, users(20_000))
    const written = countWritten()
    const added = cluster.join()
    cluster.changeMembers({ kind: 'add-voter', node: added })
    cluster.until('half has arrived', () => written() > 7_000)
    cluster.pause(added)
    cluster.run(8_000)
    cluster.resume(added)
    cluster.until('the old owners have dropped them', () => rowsOn(cluster) === 60_000, 60_000)
    expect(keysOn(cluster, added)).toBeGreaterThan(14_000)
    expect(written() - keysOn(cluster, added)).toBeLessThanOrEqual(3 * 1_024)
  }
  overFeatures(seeds, available, grow, { nodes: 3 })
})

test('a new node is not sent the rows that writes have brought it during its rebuild', () => {
  const grow = (cluster: ScenarioCluster): void => {
    const writeAll = (letter: string): void => {
      for (const key of users(600)) put(cluster, ONE, key, letter.repeat(100_000))
    }
    load(cluster, [])
    writeAll('a')
    // The first message of each sender waits until all keys are overwritten.
    const sendRows = vi.spyOn(AntiEntropy.prototype, 'sendRows').mockImplementation(() => {})
    const { mock } = sendRows.mockClear()
    const added = cluster.join()
    cluster.changeMembers({ kind: 'add-voter', node: added })
    cluster.until('the streams have begun', () => mock.calls.length === 3)
    writeAll('b')
    const held = mock.calls.map(([, , ended]) => ended)
    sendRows.mockReset()
    for (const ended of held) ended(true)
    cluster.until('the transition has ended', () => !cluster.node(ONE).leaderlessStatistics.isMoving)
    const sent = sendRows.mock.calls.filter(([node]) => node === added).flatMap(([, rows]) => rows)
    expect(sent.length).toBeLessThan(keysOn(cluster, added) / 2)
  }
  overFeatures(seeds, available, grow, { nodes: 3 })
})

test('a new node offers clients no replica until it has its rows', () => {
  const grow = (cluster: ScenarioCluster): void => {
    const isOffered = (node: NodeId): boolean => {
      const response = ask(cluster, node, { kind: 'probe' })
      return response.status === 'json' && JSON.parse(response.json).applied.length > 0
    }
    load(cluster, users(200))
    const written = countWritten()
    const added = cluster.join()
    cluster.changeMembers({ kind: 'add-voter', node: added })
    cluster.until('it receives rows', () => written() > 0)
    cluster.run(500)
    expect([ONE, added].map(isOffered)).toEqual([true, false])
    cluster.until('the transition has ended', () => !cluster.node(added).leaderlessStatistics.isMoving)
    expect([ONE, added].map(isOffered)).toEqual([true, true])
  }
  overFeatures(seeds, available, grow, { nodes: 3 })
})

test('a list with the limit 1 skips a thousand tombstones in each request', () => {
  const list = (cluster: ScenarioCluster): void => {
    load(cluster, users(3_000), 1_000)
    put(cluster, ONE, 'zoe', 'new')
    cluster.run(4_000)
    const asked = vi.spyOn(Peers.prototype, 'ask').mockClear()
    for (let from = utf8('features\0'); ;) {
      const page = ask(cluster, ONE, {
        kind: 'range',
        from,
        to: utf8('features\x01'),
        limit: 1,
        consistency: 'own',
        snapshot: 0,
      })
      if (page.status !== 'rows') expect.fail(JSON.stringify(page))
      if (page.rows.length > 0) break
      from = page.next!
    }
    expect(asked.mock.calls.filter(([, { action }]) => action === 'scan').length).toBeLessThanOrEqual(16)
  }
  overFeatures(seeds, available, list, { nodes: 3 })
})

test('a ring transition ends only when the new owners have their rows, even if streaming has missed them', () => {
  vi.spyOn(Handoffs.prototype, 'stream').mockImplementation((_keyspace, _isCurrent, _progressed, done) =>
    done(),
  )
  const grow = (cluster: ScenarioCluster): void => {
    load(cluster, users(200))
    const added = cluster.join()
    cluster.changeMembers({ kind: 'add-voter', node: added })
    for (const isMoving of [true, false])
      cluster.until('the next phase', () => cluster.node(ONE).leaderlessStatistics.isMoving === isMoving)
    const grown = ring(['1', '2', '3', '4'])
    expect(keysOn(cluster, added)).toBe(
      users(200).filter((key) => grown.nodesFor(key, 3).includes('4')).length,
    )
  }
  overFeatures(seeds, strict, grow, { nodes: 3 })
})
