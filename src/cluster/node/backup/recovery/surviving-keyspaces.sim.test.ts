import { expect, test } from 'vitest'
import { sleep } from '../../../../blocks/core/block-context.ts'
import { createKeyspace, settingsFrom } from '../../../../blocks/keyspace/create-keyspace.ts'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import { encodeSettings, settingsKey } from '../../../../ports/cluster/keyspace-settings.ts'
import { lostKey } from '../../../../ports/cluster/lost-writes.ts'
import { encodePlacement, placementKey } from '../../../../ports/cluster/primary-settings.ts'
import { prefixRange } from '../../../../ports/key-value/prefix-range.ts'
import { RESTORED_INDEX_GAP } from '../seed-directory.ts'
import { incompleteKeyspaces, rankForRecovery } from './incomplete-keyspaces.ts'
import { doomedCluster } from './testing/doomed-cluster.ts'

type Cluster = ReturnType<typeof doomedCluster>
type Keyspaces = Readonly<Record<string, Parameters<typeof settingsFrom>[0]>>

const KEYS = 12

async function filled(nodeCount: number, keyspaces: Keyspaces): Promise<Cluster> {
  const cluster = doomedCluster(nodeCount)
  await cluster.byClient(async (store, runtime) => {
    for (const [name, options] of Object.entries(keyspaces)) {
      await createKeyspace({ store, runtime }, name, settingsFrom(options))
      for (let i = 0; i < KEYS; i++) await store.put(utf8(`${name}\0k${i}`), utf8('1'))
    }
    await sleep(runtime, 4_000)
  })
  return cluster
}

/** Writes one more key, and returns all keys. */
async function writeAndList(
  cluster: Cluster,
  name: string,
  added: string,
  versionMin = RESTORED_INDEX_GAP,
): Promise<string[]> {
  const keys: string[] = []
  await cluster.byClient(async (store) => {
    const { version } = await store.put(utf8(`${name}\0${added}`), utf8('1'))
    expect(version).toBeGreaterThan(versionMin)
    for await (const { key } of store.range(prefixRange(utf8(`${name}\0`)))) keys.push(text(key))
  })
  return keys
}

/**
 * Checks that neither the recovered keys nor new writes are lost across restarts and membership changes. Returns the
 * number of keys that each keyspace had right after the recovery.
 */
async function expectToLast(cluster: Cluster, names: readonly string[]): Promise<number[]> {
  const counts: number[] = []
  for (const name of names) counts.push((await writeAndList(cluster, name, 'later0')).length - 1)
  const { restart, addMember } = cluster
  const settle = () => cluster.byClient((_store, runtime) => sleep(runtime, 5_000))
  for (const [step, change] of [restart, addMember, restart, addMember, settle, restart].entries()) {
    await change()
    for (const [i, name] of names.entries())
      expect(await writeAndList(cluster, name, `later${step + 1}`)).toHaveLength(counts[i]! + step + 2)
  }
  return counts
}

const placementOf = ({ nodes }: Cluster, name: string) =>
  nodes[0]!.node!.groups[0]!.stateMachine.keyspaces.primaries.placementOf(name)!

test('keyspaces keep their keys and later writes across restarts and new members, also after changes of the primary', async () => {
  const keyspaces: Keyspaces = {
    one: { copy: 'primary', acknowledge: 1 },
    two: { copy: 'primary' },
    all: { copy: 'primary', acknowledge: 'all' },
    carts: { write: 3, read: 3 },
  }
  const names = Object.keys(keyspaces)
  const cluster = await filled(3, keyspaces)
  for (let i = 0; i < 2; i++) {
    cluster.restart()
    await cluster.byClient(async (store, runtime) => {
      for (const name of names) await store.put(utf8(`${name}\0k0`), utf8('2'))
      await sleep(runtime, 500)
    })
  }
  expect(placementOf(cluster, 'one').beginnings.length).toBeGreaterThan(2)
  expect((await cluster.recover(cluster.nodes[1]!)).incompleteKeyspaces).toEqual([])
  expect(await expectToLast(cluster, names)).toEqual(names.map(() => KEYS))
  for (const name of ['one', 'two', 'all']) {
    const { primaries } = cluster.nodes[1]!.node!.groups[0]!.stateMachine.keyspaces
    expect(primaries.placementOf(name)!.inStep).toEqual([2, 4, 5])
  }
})

test('a node without a replica is not recommended; a recovery from it names what is lost, and the keyspaces serve', async () => {
  const cluster = await filled(4, { orders: { copy: 'primary' }, carts: { copies: 2, write: 2, read: 1 } })
  const { copies } = placementOf(cluster, 'orders')
  const outsider = cluster.nodes.find(({ id }) => !copies.includes(id))!
  expect(rankForRecovery(await cluster.inspect()).at(-1)!.nodeId).toBe(outsider.id)
  expect((await cluster.recover(outsider)).incompleteKeyspaces).toMatchObject([
    { name: 'carts', kind: 'quorum', state: 'incomplete', reason: expect.stringMatching(/(49|50)%/) },
    { name: 'orders', kind: 'primary', state: 'empty' },
  ])
  const [orders, carts] = await expectToLast(cluster, ['orders', 'carts'])
  expect(orders).toBe(0)
  expect(carts).toBeGreaterThan(0)
})

test.for([2, 'all'] as const)(
  'a replica that missed writes is named, with acknowledge %s',
  async (acknowledge) => {
    const cluster = await filled(3, { orders: { copy: 'primary', acknowledge } })
    const { primary } = placementOf(cluster, 'orders')
    const behind = cluster.nodes.find(({ id }) => id !== primary)!
    behind.process.crash()
    await cluster.byClient(async (store, runtime) => {
      await store.put(utf8('orders\0missed'), utf8('1'))
      await sleep(runtime, 200)
    })
    const ranked = rankForRecovery(await cluster.inspect())
    expect(ranked.at(-1)!.nodeId).toBe(behind.id)
    expect(ranked.map((report) => incompleteKeyspaces(report, ranked))).toMatchObject([
      [],
      [],
      [{ name: 'orders', state: 'incomplete' }],
    ])
  },
)

test('a keyspace whose placement came with a backup of another cluster starts empty, and keeps its writes', async () => {
  const cluster = doomedCluster(3)
  const settings = encodeSettings({ copy: 'primary', copies: 3, acknowledge: 1 })
  const nodes = [1, 2, 3]
  const beginnings = [
    { epoch: 1, index: 0, after: 0 },
    { epoch: 2, index: 4, after: 1 },
  ]
  const place = {
    history: 7,
    group: 0x1_0001,
    epoch: 2,
    primary: 2,
    copies: nodes,
    inStep: nodes,
    beginnings,
  }
  await cluster.byClient(async (store, runtime) => {
    await store.put(placementKey(''), utf8(String(place.group)))
    await store.put(placementKey('logs'), encodePlacement(place))
    await store.put(settingsKey('logs'), settings)
    await sleep(runtime, 2_000)
  })
  expect(await writeAndList(cluster, 'logs', 'a', 0)).toHaveLength(1)
  await cluster.byClient((_store, runtime) => sleep(runtime, 500))
  cluster.restart()
  expect(await writeAndList(cluster, 'logs', 'b', 0)).toHaveLength(2)
})

/**
 * Builds a one-node cluster in the state that an earlier release's recovery left behind: the keyspace is assigned to a
 * new, empty replication group, while its keys are still in the old group.
 */
async function abandoned(): Promise<Cluster> {
  const cluster = await filled(1, { logs: { copy: 'primary', acknowledge: 1 } })
  const { hasNoPredecessor: _, ...place } = placementOf(cluster, 'logs')
  const empty = { ...place, group: place.group + 1, epoch: 0, primary: 0, beginnings: [] }
  await cluster.byClient((store) => store.put(placementKey('logs'), encodePlacement(empty)))
  const { table } = cluster.nodes[0]!.node!.groups[0]!
  const { index } = table.position
  await cluster.until(() => table.durablePosition.index >= index)
  return cluster
}

test('keys that an earlier release abandoned are restored if nothing has been written since', async () => {
  const cluster = await abandoned()
  for (const count of [KEYS + 1, KEYS + 2]) {
    cluster.restart()
    expect(await writeAndList(cluster, 'logs', `later${count}`, 0)).toHaveLength(count)
  }
})

test('keys that an earlier release abandoned are recorded as lost if the new group has writes', async () => {
  const cluster = await abandoned()
  await writeAndList(cluster, 'logs', 'a', 0)
  cluster.restart()
  expect(await writeAndList(cluster, 'logs', 'b', 0)).toHaveLength(2)
  await cluster.byClient(async (store, runtime) => {
    await sleep(runtime, 3_000)
    const { value } = await store.get(lostKey('logs', 0, 1))
    expect(JSON.parse(text(value!))).toMatchObject({
      count: KEYS,
      recovery: expect.stringContaining('group 65537'),
    })
  })
})
