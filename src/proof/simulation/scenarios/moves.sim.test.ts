import { expect, test, vi } from 'vitest'
import { sleep } from '../../../blocks/core/block-context.ts'
import { createKeyspace } from '../../../blocks/keyspace/create-keyspace.ts'
import { readLayout } from '../../../cluster/client/partitions/layout.ts'
import {
  movePartition,
  setBalancing,
  setDrained,
} from '../../../cluster/client/partitions/move-partitions.ts'
import { splitAndWait, splitKeyspace } from '../../../cluster/client/partitions/split-keyspace.ts'
import type { BackupSource } from '../../../cluster/node/backup/backups.ts'
import type { Response } from '../../../cluster/wire/envelope/envelope.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { groupId, logIndex, type NodeId, nodeId, term } from '../../../foundation/ids.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { ExactSuccessors, rowsOf } from '../invariants/exact-successors.ts'
import { JointMoves } from '../invariants/joint-moves.ts'
import { PartitionMaps } from '../invariants/partition-maps.ts'
import { pendingPartitionWork } from '../pending-partition-work.ts'
import { byClient } from './testing/by-client.ts'
import { ScenarioCluster } from './testing/scenario-cluster.ts'
import { testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
const [one, two, three, four, five] = [nodeId(1), nodeId(2), nodeId(3), nodeId(4), nodeId(5)]
const names = [...'abcdefghijkl']
const keyOf = (name: string): Uint8Array => utf8(`visits\0${name}`)
const all = prefixRange(keyOf(''))

/** Five nodes. Partition 1 has replicas on nodes 1, 2 and 3. */
async function filledCluster(seed: number, partitions = 1) {
  const watched = new PartitionMaps()
  const invariants = [watched, new ExactSuccessors(watched.maps), new JointMoves()]
  const storage = { flushIntervalMs: 2_000, logKeepBytes: 0 }
  const cluster = new ScenarioCluster(seed, { nodes: 5, invariants, storage })
  cluster.becomeQuiet()
  await byClient(cluster, async (store, runtime) => {
    await createKeyspace({ store, runtime }, 'visits', { copy: 'consensus', split: 'ring', partitions })
    for (const name of names) await store.put(keyOf(name), utf8(name), { idempotencyKey: name })
  })
  return {
    cluster,
    map: () => watched.maps.get('visits')!,
    async move(...on: NodeId[]): Promise<void> {
      await byClient(cluster, (store) => movePartition({ store, voters: cluster.ids }, 'visits', 1, on))
      cluster.run(4_000)
    },
    rest(withinMs = 90_000): void {
      const unrest = () => pendingPartitionWork(cluster.ids.map((id) => cluster.node(id)))
      cluster.run(1_000)
      for (let leftMs = withinMs; leftMs > 0 && unrest() !== undefined; leftMs -= 1_000) cluster.run(1_000)
      expect(unrest()).toBeUndefined()
    },
  }
}

async function expectAllRows(store: KeyValueStore, meanwhile?: () => Promise<unknown>): Promise<void> {
  const found: string[] = []
  for await (const { value } of store.range(all, { pageSize: 2 }))
    if (found.push(text(value)) === 1) await meanwhile?.()
  expect(found).toEqual(names)
}

test.for(seeds)(
  'a node frees the rows of a partition that has left, and can get them again (seed %i)',
  async (seed) => {
    const { cluster, move, rest } = await filledCluster(seed)
    await move(four, two, three)
    cluster.crash(two)
    cluster.run(20_000)
    expect(rowsOf(cluster.group(one, 1)).size, 'a member has not confirmed it').toBeGreaterThan(0)
    cluster.restart(two)
    rest()
    cluster.crash(one)
    cluster.restart(one)
    cluster.run(6_000)
    const left = cluster.group(one, 1)
    expect(rowsOf(left).size).toBe(0)
    expect(left.raft.base.index).toBe(left.appliedIndex)
    const log = { term: term(99), lastLogTerm: term(98), lastLogIndex: logIndex(999) }
    left.receive({ type: 'vote-request', from: five, to: one, preVote: true, transfer: true, ...log })
    await move(one, two, three)
    expect(cluster.group(one, 1).raft.role).toBe('leader')
    await byClient(cluster, (store) => expectAllRows(store))
  },
)

test.for(seeds)(
  'a replica that missed its move serves neither backups nor reads from its old rows (seed %i)',
  async (seed) => {
    const { cluster, move } = await filledCluster(seed)
    cluster.cutOff(one)
    await move(four, two, three)
    cluster.reconnect(one)
    cluster.run(1_000)
    let source: BackupSource | undefined
    cluster.node(one).backups.open(2_000, (_error, opened) => {
      source = opened
    })
    cluster.until('a backup', () => source !== undefined, 2_000)
    source!.close()
    await byClient(cluster, (store, runtime) => splitAndWait({ store, runtime }, 'visits', { partition: 1 }))
    cluster.run(500)
    const answers: Response[] = []
    const read = { kind: 'get', key: keyOf('a'), consistency: 'eventual' } as const
    cluster.node(one).request(read, 1_000, (answer) => answers.push(answer), undefined, groupId(1))
    cluster.run(100)
    expect(answers).toMatchObject([{ code: 'unsupported' }])
  },
)

test.for(seeds)(
  'voters that the partition map no longer names still vote after a restart (seed %i)',
  async (seed) => {
    const { cluster, move, rest } = await filledCluster(seed)
    await move(four, five, three)
    // With node 1 down, the move back to nodes 1, 2 and 3 cannot finish, so nodes 4 and 5 remain a majority of the
    // voters.
    cluster.crash(one)
    await move(one, two, three)
    for (const node of [four, five]) {
      expect(cluster.group(node, 1).raft.membership.voters).toContain(node)
      cluster.crash(node)
    }
    for (const node of [one, four, five]) cluster.restart(node)
    rest()
    await byClient(cluster, (store) => expectAllRows(store))
  },
)

test.for(seeds)(
  'a node that learns of a split late does not create a successor partition that no longer exists (seed %i)',
  async (seed) => {
    const { cluster, map, rest } = await filledCluster(seed)
    const split = (partition: number) =>
      byClient(cluster, (store, runtime) => splitAndWait({ store, runtime }, 'visits', { partition }))
    const deaf = vi.spyOn(cluster.group(one, 1), 'receive').mockImplementation(() => {})
    await split(1)
    await byClient(cluster, (store) =>
      movePartition({ store, voters: cluster.ids }, 'visits', 2, [four, two, three]),
    )
    cluster.run(4_000)
    await split(2)
    const ancestors = () => map().partitions[0]!.parents!
    cluster.until('partition 2 is gone', () => ancestors()[0]!.isGone === true, 40_000)
    cluster.run(500)
    expect(cluster.group(one, 1).stateMachine.ownedRange.isSealed).toBe(false)
    deaf.mockRestore()
    cluster.until('the seal', () => cluster.group(one, 1).stateMachine.ownedRange.isSealed)
    rest()
  },
)

test.for(seeds)(
  'a split that cannot finish says so, and its plan follows a drain (seed %i)',
  async (seed) => {
    const { cluster, map, rest } = await filledCluster(seed)
    cluster.cutOff(one, two)
    await byClient(cluster, async (store, runtime) => {
      await sleep(runtime, 3_000)
      const split = splitAndWait({ store, runtime }, 'visits', { partition: 1 }, { timeoutMs: 5_000 })
      await expect(split).rejects.toThrow('partition 1 of visits is still being split')
      await setDrained({ store, voters: cluster.ids }, one, true)
    })
    cluster.run(500)
    expect(map().planned!.map(({ members }) => members.toSorted().join())).toEqual(['2,3,4', '2,3,4'])
    cluster.heal()
    rest()
    await byClient(cluster, (store) => expectAllRows(store))
  },
)

test.for(seeds)('the ids of a planned split are given to no other partition (seed %i)', async (seed) => {
  const { cluster, map, rest } = await filledCluster(seed, 2)
  // Partition 1 loses its majority, so its split is planned but cannot proceed.
  cluster.cutOff(...map().partitions[0]!.members.slice(0, 2))
  await byClient(cluster, async (store, runtime) => {
    await sleep(runtime, 3_000)
    const split = async (partition: number) => (await splitKeyspace(store, 'visits', { partition })).into
    expect([await split(1), await split(2)].flat()).toEqual([3, 4, 5, 6])
    await createKeyspace({ store, runtime }, 'orders', { copy: 'consensus', split: 'ring', partitions: 1 })
    expect((await readLayout(store)).maps.get('orders')!.partitions).toMatchObject([{ id: 7 }])
  })
  cluster.heal()
  rest()
  await byClient(cluster, (store) => expectAllRows(store))
})

test.for(seeds)('a node that is sent a sealed partition creates its successors (seed %i)', async (seed) => {
  const { cluster, rest } = await filledCluster(seed)
  cluster.crash(three)
  await byClient(cluster, (store) => splitKeyspace(store, 'visits', { partition: 1 }))
  cluster.run(5_000)
  for (const node of [one, two]) cluster.crash(node)
  for (const node of [one, three]) cluster.restart(node)
  // Node 2 is down, so these reads succeed only if node 3, which missed the split, has created the new partitions.
  await byClient(cluster, (store) => expectAllRows(store))
  cluster.restart(two)
  rest()
})

test.for(seeds)(
  'a list continues while its partition is split, and a repeated write counts once (seed %i)',
  async (seed) => {
    const { cluster } = await filledCluster(seed)
    await byClient(cluster, async (store, runtime) => {
      const before = await store.getMany(names.map(keyOf))
      await expectAllRows(store, async () => {
        await splitAndWait({ store, runtime }, 'visits', { partition: 1 })
        await sleep(runtime, 1_000)
      })
      for (const name of names) await store.put(keyOf(name), utf8(name), { idempotencyKey: name })
      expect(await store.getMany(names.map(keyOf))).toEqual(before)
    })
  },
)

// With seed 4, the list begins on a follower, which forwards it to the leader.
test.for([...new Set([...seeds, 4])])(
  'a list continues while its partition moves (seed %i)',
  async (seed) => {
    const { cluster } = await filledCluster(seed)
    await byClient(cluster, (store, runtime) =>
      expectAllRows(store, async () => {
        await movePartition({ store, voters: cluster.ids }, 'visits', 1, [four, five, three])
        await sleep(runtime, 3_000)
      }),
    )
  },
)

test.for(seeds)(
  'the balancer waits until it is enabled and all nodes are up, gives a reason for each move, and converges (seed %i)',
  async (seed) => {
    const { cluster, map, rest } = await filledCluster(seed, 5)
    const onFive = () => map().partitions.filter(({ members }) => members.includes(five))
    for (const isDrained of [true, false]) {
      await byClient(cluster, (store) => setDrained({ store, voters: cluster.ids }, five, isDrained))
      cluster.run(3_000)
    }
    cluster.crash(five)
    cluster.run(2_000)
    await byClient(cluster, (store) => setBalancing({ store, voters: cluster.ids }, true))
    cluster.run(2_000)
    expect(onFive()).toEqual([])
    cluster.restart(five)
    cluster.until('a move', () => onFive().length > 0)
    expect(onFive()).toMatchObject([{ reason: expect.stringMatching(/partitions, node 5 keeps 0$/) }])
    cluster.crash(cluster.leader())
    cluster.restartAll()
    rest()
    expect(onFive()).toHaveLength(3)
    const atRest = map()
    await byClient(cluster, (store) => expectAllRows(store))
    cluster.run(3_000)
    expect(map()).toEqual(atRest)
  },
)
