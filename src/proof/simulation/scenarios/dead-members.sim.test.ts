import { expect, test } from 'vitest'
import { createKeyspace } from '../../../blocks/keyspace/create-keyspace.ts'
import {
  movePartition,
  setBalancing,
  setDrained,
} from '../../../cluster/client/partitions/move-partitions.ts'
import { splitAndWait } from '../../../cluster/client/partitions/split-keyspace.ts'
import { encodeReservedOperation } from '../../../cluster/wire/envelope/reserved-operation.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { type NodeId, nodeId } from '../../../foundation/ids.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { votersOf } from '../../../protocols/partitions/partition-map.ts'
import { allHealthy } from '../../../protocols/placement/member-health.ts'
import { survivesZoneLoss } from '../../../protocols/placement/zones.ts'
import { pendingPartitionWork } from '../pending-partition-work.ts'
import { ask } from './testing/ask.ts'
import { byClient } from './testing/by-client.ts'
import { type ClusterShape, ScenarioCluster } from './testing/scenario-cluster.ts'
import { testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
const [one, two, three, four, five] = [nodeId(1), nodeId(2), nodeId(3), nodeId(4), nodeId(5)]
const DEAD_AFTER_MS = 8_000
const keys = [...'abcdefghijkl']
const keyOf = (keyspace: string, key: string): Uint8Array => utf8(`${keyspace}\0${key}`)

type Kinds = Readonly<Record<string, NonNullable<Parameters<typeof createKeyspace>[2]>>>
const split = (partitions: number) => ({ copy: 'consensus', split: 'ring', partitions }) as const
const everyKind: Kinds = {
  visits: split(5),
  safe: { copy: 'primary', copies: 3, acknowledge: 2 },
  lossy: { copy: 'primary', copies: 3, acknowledge: 1 },
  every: { copy: 'primary', copies: 3, acknowledge: 'all' },
  strict: { copy: 'primary', copies: 3, acknowledge: 3 },
}

class HealingCluster extends ScenarioCluster {
  readonly names: string[] = []

  get catalog() {
    return this.group(this.leader()).stateMachine.keyspaces
  }

  get voters(): readonly NodeId[] {
    return this.raft(this.leader()).membership.voters
  }

  get partitions() {
    return [...this.catalog.maps.values()].flatMap(({ partitions }) => partitions)
  }

  /** The nodes that have the data of each partition and primary-replica keyspace. */
  get replicaSets(): (readonly number[])[] {
    const { primaries } = this.catalog
    return [
      ...this.partitions.map(votersOf),
      ...[...primaries.settings.keys()].map((name) => primaries.placementOf(name)!.inStep),
    ]
  }

  get isSpread(): boolean {
    return this.replicaSets.every(
      (nodes) => nodes.length === 3 && survivesZoneLoss(nodes, this.catalog.memberHealth.zones),
    )
  }

  /** Like `until`, for a condition that itself waits for a leader. */
  eventually(what: string, holds: () => boolean): void {
    for (let i = 0; i < 240 && !holds(); i++) this.run(250)
    expect(holds(), what).toBe(true)
  }

  rebuiltWithout(...dead: number[]): void {
    this.eventually(`rebuilt without ${dead}`, () =>
      this.replicaSets.every((nodes) => nodes.length === 3 && !nodes.some((node) => dead.includes(node))),
    )
  }

  addLearner(): NodeId {
    const learner = this.join({ empty: true })
    this.changeMember('add', learner)
    return learner
  }

  async create(kinds = everyKind, valueBytes = 1): Promise<void> {
    await byClient(this, async (store, runtime) => {
      for (const [name, options] of Object.entries(kinds)) {
        await createKeyspace({ store, runtime }, name, options)
        for (const key of keys) await store.put(keyOf(name, key), utf8(key.padEnd(valueBytes)))
        this.names.push(name)
      }
    })
    this.run(100)
  }

  expectKeys(expected = keys, names = this.names): Promise<void> {
    return byClient(this, async (store) => {
      for (const name of names) {
        const found: string[] = []
        for await (const { value } of store.range(prefixRange(keyOf(name, ''))))
          found.push(text(value).trim())
        expect(found, name).toEqual(expected)
      }
    })
  }
}

function scenario(
  title: string,
  shape: ClusterShape,
  run: (cluster: HealingCluster, zones: string[]) => unknown,
): void {
  test.for(seeds)(`${title} (seed %i)`, async (seed) => {
    const zones = [...(shape.zones ?? [])]
    const storage = { flushIntervalMs: 2_000, logKeepBytes: 0 }
    const cluster = new HealingCluster(seed, { deadAfterMs: DEAD_AFTER_MS, storage, ...shape, zones })
    cluster.leader()
    if (shape.firstProtocolVersion === undefined) cluster.becomeQuiet()
    await run(cluster, zones)
  })
}

scenario(
  'five nodes survive two successive deaths, and the dead return without reviving keys',
  { nodes: 5 },
  async (cluster) => {
    await cluster.create()
    cluster.crash(one)
    cluster.rebuiltWithout(one)
    cluster.crash(two)
    cluster.rebuiltWithout(one, two)
    await cluster.expectKeys()
    await byClient(cluster, (store) =>
      Promise.all(cluster.names.map((name) => store.delete(keyOf(name, 'a')))),
    )
    for (const node of [one, two]) cluster.restart(node)
    cluster.eventually('both are back', () => cluster.catalog.memberHealth.dead.length === 0)
    cluster.eventually(
      'old partitions are freed',
      () => pendingPartitionWork(cluster.ids.map((id) => cluster.node(id))) === undefined,
    )
    const expectDeleted = (): void => {
      for (const name of cluster.names)
        for (const node of [one, two])
          expect(
            ask(cluster, node, { kind: 'get', key: keyOf(name, 'a'), consistency: 'eventual' }),
          ).not.toMatchObject({ value: utf8('a') })
    }
    expectDeleted()
    cluster.crash(three)
    cluster.rebuiltWithout(three)
    expectDeleted()
    await cluster.expectKeys(keys.slice(1))
  },
)

scenario(
  'an asynchronous primary takes over although its log is flushed just after its election',
  { nodes: 5, storage: { flushIntervalMs: 20, logKeepBytes: 0 } },
  async (cluster) => {
    await cluster.create({ lossy: everyKind.lossy! })
    for (let failovers = 0; failovers < 2; failovers++) {
      const { primary } = cluster.catalog.primaries.placementOf('lossy')!
      cluster.crash(nodeId(primary))
      cluster.rebuiltWithout(primary)
    }
    await cluster.expectKeys()
  },
)

scenario(
  'new keyspaces avoid nodes that have hung or just crashed',
  { nodes: 5, deadAfterMs: 300_000 },
  async (cluster) => {
    cluster.pause(five)
    cluster.cutOff(five)
    cluster.eventually('node 5 is down', () => cluster.catalog.memberHealth.down.includes(five))
    cluster.crash(four)
    cluster.run(100)
    await cluster.create()
    expect(new Set(cluster.replicaSets.flat())).toEqual(new Set([1, 2, 3]))
  },
)

scenario(
  'without a spare node nothing is given up, and a new learner replaces the dead voter',
  { nodes: 3 },
  async (cluster) => {
    await cluster.create()
    cluster.crash(one)
    cluster.run(2 * DEAD_AFTER_MS)
    expect(cluster.catalog.memberHealth.dead).toEqual([one])
    expect(cluster.partitions.every(({ members }) => members.includes(one))).toBe(true)
    expect(cluster.catalog.primaries.placementOf('safe')!.inStep).toEqual([1, 2, 3])
    cluster.addLearner()
    cluster.rebuiltWithout(one)
    expect(cluster.raft(cluster.leader()).membership).toMatchObject({ voters: [2, 3, 4], learners: [1] })
    cluster.restart(one)
    cluster.crash(two)
    cluster.rebuiltWithout(two)
    expect(cluster.voters).toEqual([1, 3, 4])
    cluster.changeMember('remove', two)
    await cluster.expectKeys()
  },
)

scenario(
  'a last replica and a partition without a majority wait for their nodes',
  { nodes: 5 },
  async (cluster) => {
    await cluster.create({ visits: split(5), alone: { copy: 'primary', copies: 1, acknowledge: 1 } })
    const only = nodeId(cluster.catalog.primaries.placementOf('alone')!.primary)
    const partition = cluster.partitions.find(({ members }) => members.includes(only))!
    for (const node of [only, partition.members.find((node) => node !== only)!]) cluster.crash(node)
    cluster.run(2 * DEAD_AFTER_MS)
    expect(cluster.partitions).toContainEqual(partition)
    expect(cluster.catalog.primaries.placementOf('alone')!.copies).toEqual([only])
    cluster.restart(only)
    await cluster.expectKeys()
  },
)

scenario('a minority declares nobody dead', { nodes: 5 }, (cluster) => {
  const minority = [cluster.leader(), cluster.others(cluster.leader())[0]!].sort()
  cluster.split(minority, cluster.others(...minority))
  cluster.run(2 * DEAD_AFTER_MS)
  for (const node of minority)
    expect(cluster.group(node).stateMachine.keyspaces.memberHealth).toEqual(allHealthy)
  expect(cluster.catalog.memberHealth.dead).toEqual(minority)
})

scenario(
  'a change of leader every second neither postpones a death nor causes one',
  { nodes: 3 },
  (cluster) => {
    cluster.crash(three)
    for (let i = 0; i < 16; i++) {
      const leader = cluster.leader()
      cluster.group(leader).transferLeadership(leader === one ? two : one)
      cluster.run(1_000)
    }
    expect(cluster.catalog.memberHealth).toMatchObject({ down: [three], dead: [three] })
  },
)

scenario('after a restart of the cluster, a late node gets the full time', { nodes: 3 }, (cluster) => {
  cluster.crash(three)
  cluster.run(DEAD_AFTER_MS)
  for (const node of [one, two]) cluster.crash(node)
  cluster.restart(one)
  cluster.run(3 * DEAD_AFTER_MS)
  cluster.restart(two)
  cluster.run(DEAD_AFTER_MS - 1_000)
  expect(cluster.catalog.memberHealth).toMatchObject({ down: [three], dead: [] })
})

scenario(
  'a flapping node is declared dead once, and is back only when it stays up',
  { nodes: 3 },
  (cluster) => {
    const states = Array.from({ length: 5 }, () => {
      cluster.crash(three)
      cluster.run(7_000)
      cluster.restart(three)
      cluster.run(2_000)
      return cluster.catalog.memberHealth.dead.length
    })
    expect(states.join('')).toMatch(/^0+111+$/)
    cluster.run(DEAD_AFTER_MS)
    expect(cluster.catalog.memberHealth).toEqual(allHealthy)
  },
)

scenario('a node in a fast crash loop is declared dead', { nodes: 3 }, (cluster) => {
  for (let crashes = 0; crashes < 20; crashes++) {
    cluster.crash(three)
    cluster.run(800)
    cluster.restart(three)
    cluster.run(300)
  }
  expect(cluster.catalog.memberHealth.dead).toEqual([three])
})

scenario('a keyspace keeps its quorum sizes while a node is down', { nodes: 3 }, async (cluster) => {
  const settings = { copy: 'primary', copies: 3, acknowledge: 2 } as const
  await cluster.create({ orders: settings })
  cluster.crash(three)
  cluster.run(4_000)
  await byClient(cluster, async (store, runtime) => {
    expect(await createKeyspace({ store, runtime }, 'orders', settings)).toBeUndefined()
  })
})

scenario('a learner that hears no leader forgets it, and finds the next one', { nodes: 3 }, (cluster) => {
  const learner = cluster.addLearner()
  const knowsLeader = () => cluster.raft(learner).leader !== undefined
  cluster.run(1_000)
  expect(knowsLeader()).toBe(true)
  for (const node of [one, two, three]) cluster.crash(node)
  cluster.run(1_000)
  expect(knowsLeader()).toBe(false)
  for (const node of [one, two]) cluster.restart(node)
  cluster.eventually('the learner follows again', knowsLeader)
})

scenario('maintenance mode suspends healing, also after a restart', { nodes: 4 }, async (cluster) => {
  await cluster.create({ visits: split(2) })
  expect(
    ask(cluster, two, { ...encodeReservedOperation({ type: 'maintenance', isOn: true }), changes: 'yes' }),
  ).toMatchObject({
    code: 'invalid',
  })
  expect(ask(cluster, two, encodeReservedOperation({ type: 'maintenance', isOn: true })).status).toBe('json')
  const before = cluster.partitions
  cluster.restartAll()
  cluster.crash(one)
  cluster.run(2 * DEAD_AFTER_MS)
  expect(cluster.catalog.memberHealth).toMatchObject({ down: [one], dead: [], isPaused: true })
  expect(cluster.partitions).toEqual(before)
  expect(ask(cluster, three, encodeReservedOperation({ type: 'maintenance', isOn: false })).status).toBe(
    'json',
  )
  cluster.rebuiltWithout(one)
})

scenario(
  'a rebuild keeps to its rate, and gets another target if the first one dies',
  { nodes: 5, rebuildBytesPerSecond: 4_000 },
  async (cluster) => {
    await cluster.create({ visits: split(1) }, 2_000)
    cluster.crash(three)
    cluster.eventually('the move starts', () => cluster.partitions[0]!.movingFrom !== undefined)
    cluster.run(5_000)
    expect(cluster.partitions[0]).toMatchObject({ members: [1, 2, 4], movingFrom: [1, 2, 3] })
    cluster.crash(four)
    cluster.restart(cluster.leader())
    cluster.rebuiltWithout(three, four)
    await cluster.expectKeys()
  },
)

scenario(
  'a partition that is split during its rebuild does not look rebuilt',
  { nodes: 4, rebuildBytesPerSecond: 4_000 },
  async (cluster) => {
    await cluster.create({ visits: split(1) }, 2_000)
    cluster.crash(three)
    cluster.eventually('the move starts', () => cluster.partitions[0]!.movingFrom !== undefined)
    await byClient(cluster, (store, runtime) => splitAndWait({ store, runtime }, 'visits', { partition: 1 }))
    expect(cluster.replicaSets.map(String)).toEqual(['1,2,3', '1,2,3'])
    cluster.rebuiltWithout(three)
    await cluster.expectKeys()
  },
)

scenario('at most four partitions are rebuilt at a time', { nodes: 4 }, async (cluster) => {
  await cluster.create({ visits: split(12) })
  cluster.crash(one)
  const counts: number[] = []
  cluster.eventually('all have moved', () => {
    counts.push(cluster.partitions.filter(({ movingFrom }) => movingFrom).length)
    return !cluster.replicaSets.flat().includes(one)
  })
  expect(Math.max(...counts)).toBe(4)
})

scenario('a drain moves no partition to a dead node', { nodes: 4 }, async (cluster) => {
  await cluster.create({ visits: split(2) })
  cluster.crash(one)
  cluster.rebuiltWithout(one)
  await byClient(cluster, (store) => setDrained({ store, voters: cluster.ids }, two, true))
  cluster.run(2_000)
  expect(cluster.partitions.flatMap(({ members }) => members)).not.toContain(one)
})

const zones = ['a', 'b', 'c']

scenario(
  'the first keyspaces survive the loss of a zone, and spread again when it returns',
  { nodes: 5, zones },
  async (cluster) => {
    expect(cluster.catalog.memberHealth.zones).toEqual({ 1: 'a', 2: 'b', 3: 'c', 4: 'a', 5: 'b' })
    await cluster.create()
    expect(cluster.isSpread).toBe(true)
    for (const node of [one, four]) cluster.crash(node)
    await cluster.expectKeys(keys, ['visits', 'safe'])
    cluster.rebuiltWithout(one, four)
    for (const node of [one, four]) cluster.restart(node)
    cluster.eventually('spread again', () => cluster.isSpread)
    await cluster.expectKeys()
  },
)

scenario(
  'zones can be added later, and neither the balancer nor a move breaks the spread',
  { nodes: 5 },
  async (cluster, given) => {
    await cluster.create()
    given.push(...zones)
    for (const node of cluster.ids) {
      cluster.restart(node)
      cluster.eventually('its zone is recorded', () => node in cluster.catalog.memberHealth.zones)
    }
    cluster.eventually('spread', () => cluster.isSpread)
    await byClient(cluster, async (store) => {
      await expect(movePartition({ store, voters: cluster.ids }, 'visits', 1, [one, four])).rejects.toThrow(
        'in zone a',
      )
      await setBalancing({ store, voters: cluster.ids }, true)
    })
    cluster.eventually(
      'at rest',
      () => pendingPartitionWork(cluster.ids.map((id) => cluster.node(id))) === undefined,
    )
    expect(cluster.isSpread).toBe(true)
    await cluster.expectKeys()
  },
)

scenario('a zone gets its vote back after an outage', { nodes: 3, zones }, async (cluster) => {
  await cluster.create()
  cluster.addLearner()
  cluster.crash(three)
  cluster.rebuiltWithout(three)
  expect(cluster.voters).toEqual([1, 2, 4])
  cluster.restart(three)
  cluster.eventually('spread again', () => cluster.voters.includes(three) && cluster.isSpread)
  expect(cluster.voters).toHaveLength(3)
  await cluster.expectKeys()
})

scenario(
  'healing and zones start only when every node is upgraded',
  { nodes: 5, zones, firstProtocolVersion: 11 },
  async (cluster) => {
    await cluster.create()
    const before = cluster.partitions
    for (const node of [one, two, three, four]) cluster.restart(node)
    cluster.crash(five)
    cluster.run(2 * DEAD_AFTER_MS)
    expect(cluster.catalog.memberHealth).toEqual(allHealthy)
    expect(cluster.partitions).toEqual(before)
    cluster.restart(five)
    cluster.becomeQuiet()
    cluster.eventually('spread', () => five in cluster.catalog.memberHealth.zones && cluster.isSpread)
    await cluster.expectKeys()
  },
)
