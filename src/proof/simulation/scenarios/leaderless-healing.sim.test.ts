import { beforeAll, expect, test } from 'vitest'
import { quorumMembersOf } from '../../../cluster/node/backup/catalog.ts'
import { ReplicaMap } from '../../../cluster/node/membership/replica-map.ts'
import { stableMembersKey } from '../../../cluster/node/state-machine/catalog/keyspaces.ts'
import type { Request } from '../../../cluster/wire/envelope/envelope.ts'
import { SELF_HEALING_VERSION } from '../../../cluster/wire/protocol-version.ts'
import { ring } from '../../../entries/placement.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { type NodeId, nodeId } from '../../../foundation/ids.ts'
import {
  encodeSettings,
  type KeyspaceSettings,
  settingsKey,
} from '../../../ports/cluster/keyspace-settings.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { ask, write, writing } from './testing/ask.ts'
import {
  available,
  get,
  keysOn,
  overFeatures,
  put,
  read,
  remove,
  strict,
} from './testing/leaderless-keyspace.ts'
import type { ClusterShape, ScenarioCluster } from './testing/scenario-cluster.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
beforeAll(() => console.log(describeSeeds(seeds)))

const [n1, n2, n3, n4, n5] = [nodeId(1), nodeId(2), nodeId(3), nodeId(4), nodeId(5)]
const keys = Array.from({ length: 40 }, (_, i) => `user-${i}`)
const five = ring(['1', '2', '3', '4', '5'])
const keysOf = (...nodes: NodeId[]): string[] =>
  keys.filter((key) => nodes.every((node) => five.nodesFor(key, 3).includes(`${node}`)))
const unavailable = { code: 'unavailable', retryable: true }
const scan: Request = {
  kind: 'range',
  to: undefined,
  ...prefixRange(utf8('features\0')),
  consistency: 'own',
  limit: 100,
  snapshot: 0,
}

const recordOn = (cluster: ScenarioCluster, node: NodeId) =>
  cluster.group(node).stateMachine.keyspaces.stableMembers?.record

/** Waits until the other nodes have completed a transition in which exactly these members are dead. */
function rebuiltWithout(cluster: ScenarioCluster, ...dead: NodeId[]): void {
  const isDone = (node: NodeId): boolean =>
    cluster.isUp(node) &&
    recordOn(cluster, node)?.dead.join() === dead.join() &&
    !cluster.node(node).leaderlessStatistics.isMoving
  cluster.until(`rebuilt without [${dead}]`, () => cluster.others(...dead).every(isDone), 60_000)
}

function overFilled(
  settings: KeyspaceSettings,
  scenario: (cluster: ScenarioCluster) => void,
  shape: Partial<ClusterShape> = {},
): void {
  const run = (cluster: ScenarioCluster): void => {
    rebuiltWithout(cluster)
    if (settings.type === undefined) for (const key of keys) put(cluster, n3, key, 'old')
    cluster.run(100)
    scenario(cluster)
  }
  overFeatures(seeds, settings, run, { nodes: 5, deadAfterMs: 4_000, ...shape })
}

function expectAll(cluster: ScenarioCluster, node: NodeId, value: string | undefined, among = keys): void {
  expect(among).not.toEqual([])
  expect(among.map((key) => get(cluster, node, key))).toEqual(among.map(() => value))
}

const backupNeeds = (cluster: ScenarioCluster, settings: KeyspaceSettings, ...silent: NodeId[]): boolean =>
  quorumMembersOf({ soon: (run) => run() }, cluster.group(n3)).mayBeOnlyOn(silent, ['features', settings])

test('keys survive two successive deaths, and stay deleted when the dead return after the tombstones were due', () => {
  const scenario = (cluster: ScenarioCluster): void => {
    cluster.crash(n1)
    rebuiltWithout(cluster, n1)
    cluster.crash(n2)
    expectAll(cluster, n3, 'old')
    expect(ask(cluster, n3, scan)).toMatchObject({ rows: { length: keys.length } })
    expect(backupNeeds(cluster, strict, n1, n2)).toBe(false)
    rebuiltWithout(cluster, n1, n2)
    expect(new ReplicaMap(cluster.group(n3)).lostWith(n1, [n2])).toEqual([])
    for (const node of [n3, n4, n5]) expect(keysOn(cluster, node)).toBe(keys.length)
    for (const key of keys) remove(cluster, n4, key)
    cluster.run(5_000)
    // Together the two hold a read quorum of the first ring.
    cluster.split([n1, n2], [n3, n4, n5])
    for (const node of [n1, n2]) cluster.restart(node)
    cluster.run(500)
    for (const node of [n1, n2])
      expect(ask(cluster, node, read(keysOf(n1, n2)[0]!))).toMatchObject(unavailable)
    cluster.heal()
    rebuiltWithout(cluster)
    cluster.until('the tombstones are gone', () => cluster.ids.every((node) => keysOn(cluster, node) === 0))
    expectAll(cluster, n1, undefined)
    expect(recordOn(cluster, n1)).toMatchObject({ ring: '1,2,3,4,5', earlier: [] })
  }
  overFilled(strict, scenario, { storage: { compareIntervalMs: 2_000, forgetAfterMs: 2_000 } })
})

test('keys whose quorum died at once wait for it, while the other keys and new keyspaces are served', () => {
  overFilled(strict, (cluster) => {
    const shared = keysOf(n1, n2)
    cluster.split([n1, n2], [n3, n4, n5])
    rebuiltWithout(cluster, n1, n2)
    for (const key of shared) put(cluster, n1, key, 'new')
    for (const request of [...shared.map(read), scan])
      expect(ask(cluster, n3, request)).toMatchObject(unavailable)
    expectAll(
      cluster,
      n3,
      'old',
      keys.filter((key) => !shared.includes(key)),
    )
    expect(backupNeeds(cluster, strict, n1, n2)).toBe(true)
    const leader = cluster.leader()
    write(cluster, leader, settingsKey('later'), encodeSettings(strict))
    for (const key of shared) write(cluster, leader, utf8(`later\0${key}`), utf8('x'))
    write(cluster, leader, settingsKey('later'), undefined)
    cluster.crash(n1)
    cluster.heal()
    rebuiltWithout(cluster, n1)
    cluster.crash(n2)
    expectAll(cluster, n3, 'new', shared)
  })
})

test('a death during a rebuild neither blocks it nor hides a write', () => {
  overFilled(strict, (cluster) => {
    const shared = keysOf(n1, n2)
    const others = keys.filter((key) => !shared.includes(key))
    cluster.split([n1, n2], [n3, n4, n5])
    for (const key of shared) put(cluster, n1, key, 'new')
    cluster.crash(n1)
    cluster.heal()
    cluster.until('the rebuild starts', () => recordOn(cluster, n3)!.dead.length > 0)
    cluster.crash(n2)
    cluster.restart(n3)
    cluster.run(2_000)
    expectAll(cluster, n3, 'old', others)
    rebuiltWithout(cluster, n1, n2)
    for (const key of shared) expect(ask(cluster, n3, read(key))).toMatchObject(unavailable)
    for (const node of [n3, n4, n5]) expect(keysOn(cluster, node)).toBe(keys.length)
    cluster.restart(n1)
    rebuiltWithout(cluster, n2)
    expectAll(cluster, n3, 'new', shared)
  })
})

test('additions that only a dead member holds count once when it returns', () => {
  const counters = { ...available, conflicts: 'merge', type: 'counter' } as const
  overFilled(counters, (cluster) => {
    const add = (node: NodeId, amount: number): void => {
      for (const key of keysOf(n1)) {
        const request = {
          kind: 'keyspace',
          action: 'update',
          name: 'features',
          key,
          changes: `[["add",${amount}]]`,
        } as const
        expect(ask(cluster, node, request)).toMatchObject({ status: 'command' })
      }
    }
    add(n1, 1)
    cluster.run(100)
    cluster.cutOff(n1)
    rebuiltWithout(cluster, n1)
    add(n1, 10)
    add(n3, 100)
    expect(backupNeeds(cluster, counters, n1)).toBe(true)
    cluster.heal()
    rebuiltWithout(cluster)
    for (const node of cluster.ids) expectAll(cluster, node, '111', keysOf(n1))
  })
})

test.for(['siblings', 'set'] as const)(
  'a new owner removes values that it has not received yet: %s',
  (type) => {
    const isSet = type === 'set'
    overFilled(
      isSet ? { ...strict, conflicts: 'merge', type } : { ...strict, conflicts: type },
      (cluster) => {
        const gained = keysOf(n1).filter((key) => !keysOf(n3).includes(key))
        const update = (key: string, method: string): void => {
          const request = {
            kind: 'keyspace',
            action: 'update',
            name: 'features',
            key,
            changes: `[["${method}","old"]]`,
          } as const
          expect(ask(cluster, n3, request)).toMatchObject({ status: 'command' })
        }
        if (isSet) for (const key of gained) update(key, 'add')
        cluster.crash(n1)
        cluster.until('the rebuild starts', () => recordOn(cluster, n3)!.dead.length > 0)
        for (const key of gained) {
          if (isSet) update(key, 'delete')
          else remove(cluster, n3, key)
        }
        rebuiltWithout(cluster, n1)
        expectAll(cluster, n3, isSet ? '[]' : '', gained)
      },
    )
  },
)

test('the only replica of a key is not given up until its dead member is removed', () => {
  overFilled({ ...available, copies: 1 }, (cluster) => {
    const key = keys.find((each) => five.nodeFor(each) === '1')!
    cluster.retire(n1)
    rebuiltWithout(cluster, n1)
    for (const node of cluster.present)
      for (const consistency of ['own', 'eventual'])
        expect(ask(cluster, node, { ...read(key), consistency } as Request)).toMatchObject(unavailable)
    cluster.changeMember('remove', n1, { force: true })
    rebuiltWithout(cluster)
    expect(get(cluster, n3, key)).toBeUndefined()
  })
})

test('without a spare node, quorums keep their size, and a member counts as soon as it is back', () => {
  const scenario = (cluster: ScenarioCluster): void => {
    cluster.crash(n1)
    rebuiltWithout(cluster, n1)
    expect(ask(cluster, n3, { ...writing(utf8('features\0a'), utf8('x')), acknowledge: 3 })).toMatchObject(
      unavailable,
    )
    for (const key of keys) put(cluster, n3, key, 'new')
    cluster.crash(n2)
    cluster.restart(n1)
    cluster.run(2_000)
    expectAll(cluster, n3, 'new')
  }
  overFilled(strict, scenario, { nodes: 3 })
})

test('a learner takes over the replicas of a dead voter, which returns without reviving a key', () => {
  const scenario = (cluster: ScenarioCluster): void => {
    cluster.changeMember('add', cluster.join({ empty: true }))
    cluster.crash(n1)
    cluster.until('the learner votes', () => cluster.raft(n3).membership.voters.includes(n4))
    rebuiltWithout(cluster, n1)
    expect(keysOn(cluster, n4)).toBe(keys.length)
    for (const key of keys) remove(cluster, n3, key)
    cluster.run(5_000)
    cluster.restart(n1)
    rebuiltWithout(cluster)
    cluster.until('nothing is left', () => cluster.ids.every((node) => keysOn(cluster, node) === 0))
  }
  overFilled(strict, scenario, { nodes: 3, storage: { compareIntervalMs: 2_000, forgetAfterMs: 2_000 } })
})

test('losing one of three zones loses no key, before or after the rebuild', () => {
  const scenario = (cluster: ScenarioCluster): void => {
    for (const node of [n1, n4]) cluster.crash(node)
    expectAll(cluster, n3, 'old')
    for (const key of keys) put(cluster, n2, key, 'new')
    expect(backupNeeds(cluster, strict, n1, n4)).toBe(false)
    rebuiltWithout(cluster, n1, n4)
    expectAll(cluster, n5, 'new')
    expect(ask(cluster, n3, scan)).toMatchObject({ rows: { length: keys.length } })
  }
  overFilled(strict, scenario, { zones: ['a', 'b', 'c'] })
})

test('a dead coordinator cannot form a quorum of its outdated ring, even with a replica that has restarted', () => {
  overFilled(strict, (cluster) => {
    cluster.split([n1], [n2, n3, n4, n5])
    rebuiltWithout(cluster, n1)
    cluster.crash(n2)
    cluster.run(100)
    cluster.heal()
    cluster.split([n1, n2], [n3, n4, n5])
    cluster.restart(n2)
    cluster.run(2_000)
    expect(recordOn(cluster, n1)).toMatchObject({ dead: [] })
    const key = keysOf(n1, n2)[0]!
    for (const request of [read(key), writing(utf8(`features\0${key}`), utf8('lost'))])
      expect(ask(cluster, n1, request)).toMatchObject({ status: 'error', retryable: true })
  })
})

test('the removal of a demoted voter reports the writes that only it may hold', () => {
  const scenario = (cluster: ScenarioCluster): void => {
    cluster.changeMember('add', cluster.join({ empty: true }))
    cluster.crash(n1)
    cluster.until('the learner votes', () => cluster.raft(n3).membership.voters.includes(n4))
    rebuiltWithout(cluster, n1)
    expect(new ReplicaMap(cluster.group(n3)).lostWith(n1)).toMatchObject([{ extent: 'recent-writes' }])
  }
  overFilled(available, scenario, { nodes: 3 })
})

test('replicas follow a change of zones, and reads miss no write meanwhile', () => {
  const zones: string[] = []
  const scenario = (cluster: ScenarioCluster): void => {
    for (const names of ['abcab', 'aabbc']) {
      zones.splice(0, zones.length, ...names)
      for (const node of cluster.ids) {
        cluster.restart(node)
        cluster.run(1_500)
        for (const key of keys.slice(0, 10)) put(cluster, n3, key, names + node)
        expectAll(cluster, n5, names + node, keys.slice(0, 10))
      }
      const name = zones.map((zone, i) => `${i + 1}@${zone}`).join()
      cluster.until('the ring has the zones', () => recordOn(cluster, n3)!.ring === name)
      rebuiltWithout(cluster)
    }
    cluster.until('one zone has one replica', () => keysOn(cluster, n1) + keysOn(cluster, n2) === keys.length)
    for (const node of [n1, n2]) cluster.crash(node)
    expectAll(cluster, n3, 'aabbc5', keys.slice(0, 10))
    expectAll(cluster, n3, 'old', keys.slice(10))
  }
  overFilled(strict, scenario, { zones, deadAfterMs: 60_000 })
})

test('a keyspace whose ring was stored without an epoch heals once the protocol version is raised', () => {
  const scenario = (cluster: ScenarioCluster): void => {
    for (const key of keys) put(cluster, n3, key, 'old')
    write(cluster, cluster.leader(), stableMembersKey, utf8(cluster.ids.join()))
    cluster.until('the ring is stable', () => !cluster.node(n3).leaderlessStatistics.isMoving)
    for (const node of cluster.ids) {
      expect(recordOn(cluster, n3)).toBeUndefined()
      cluster.restart(node)
      cluster.run(1_500)
    }
    cluster.until(
      'the version is raised',
      () => cluster.group(n3).stateMachine.protocolVersion >= SELF_HEALING_VERSION,
    )
    cluster.crash(n1)
    rebuiltWithout(cluster, n1)
    cluster.crash(n2)
    expectAll(cluster, n3, 'old')
  }
  overFeatures(seeds, strict, scenario, {
    nodes: 5,
    deadAfterMs: 4_000,
    firstProtocolVersion: SELF_HEALING_VERSION - 1,
  })
})

test('a rebuild keeps to the rate of each node', () => {
  const sizeBytes = 2_000
  const rebuildBytesPerSecond = 1_000
  const scenario = (cluster: ScenarioCluster): void => {
    for (const key of keysOf(n1)) put(cluster, n3, key, 'x'.repeat(sizeBytes))
    cluster.crash(n1)
    cluster.until('the rebuild starts', () => recordOn(cluster, n3)!.dead.length > 0)
    const startedMs = cluster.world.nowMs
    rebuiltWithout(cluster, n1)
    const seconds = (cluster.world.nowMs - startedMs) / 1_000
    expect((keysOf(n1).length * sizeBytes) / seconds).toBeLessThan(4 * rebuildBytesPerSecond)
  }
  overFilled(strict, scenario, { rebuildBytesPerSecond })
})

test('no epoch is recorded while a member that is gone holds the protocol version back, until it is removed', () => {
  const scenario = (cluster: ScenarioCluster): void => {
    for (const key of keys) put(cluster, n3, key, 'old')
    write(cluster, cluster.leader(), stableMembersKey, utf8(cluster.ids.join()))
    cluster.crash(n1)
    for (const node of cluster.others(n1)) cluster.restart(node)
    cluster.run(10_000)
    expect(recordOn(cluster, n3)).toBeUndefined()
    expect(cluster.group(n3).stateMachine.keyspaces.recordedHealth.down).toEqual([])
    cluster.changeMember('remove', n1)
    cluster.retire(n1)
    rebuiltWithout(cluster)
    expectAll(cluster, n3, 'old')
  }
  overFeatures(seeds, strict, scenario, { nodes: 5, firstProtocolVersion: SELF_HEALING_VERSION - 1 })
})
