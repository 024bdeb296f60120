import { expect, test } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import type { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import { type ClusterPlan, SimulatedCluster } from '../../../proof/simulation/simulated-cluster.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import { Client } from '../../client/client.ts'
import { ClientStore } from '../../client/client-store.ts'
import { remoteGuarantees } from '../../client/remote/connect-remote.ts'
import { RemoteTransport } from '../../client/remote/remote-transport.ts'
import { decodeChunk } from '../../storage/table/chunk-codec.ts'
import { MemoryTableStore } from '../../storage/table/memory/memory-table-store.ts'
import type { Row } from '../../storage/table/table.ts'
import { chunksOf } from './backup-bytes.ts'
import { ContentsCounter } from './backup-contents.ts'
import type { BackupSource } from './backups.ts'
import { restoredPositions, seedLog, seedTables } from './seed-directory.ts'

const tableFaults = { delayMs: () => 1, flushError: () => undefined, chunkBytes: 4_000 }

async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = []
  for await (const item of items) all.push(item)
  return all
}

/** A simulated cluster with a client. Its node ids begin after `idsAfter`. */
class Site {
  readonly world: Simulation
  readonly cluster: SimulatedCluster
  readonly #clusterId: string

  constructor(nodeCount: number, idsAfter = 0, plan: Partial<ClusterPlan> = {}) {
    this.world = new Simulation({ seed: 7 + idsAfter })
    this.cluster = new SimulatedCluster(
      this.world,
      { nodeCount, idsAfter, raft: {}, storage: {}, tableFaults, ...plan },
      [],
    )
    this.#clusterId = `simulated${idsAfter}`
  }

  async run<Value>(call: Promise<Value>): Promise<Value> {
    let isOver = false
    const ended = (): void => void (isOver = true)
    call.then(ended, ended)
    // Run the simulation in 5 ms steps so that promise callbacks can run in between. The simulator does not run them
    // after a node's events.
    for (let i = 0; i < 20_000 && !isOver; i++) await this.world.runAwaiting(() => isOver, { withinMs: 5 })
    expect(isOver).toBe(true)
    return call
  }

  async start(): Promise<Dure> {
    this.cluster.start()
    const runtime = await new Promise<Runtime>((resolve) => this.world.spawn('client').startNow(resolve))
    const client = new Client(runtime, new RemoteTransport(runtime, this.cluster.addresses))
    return new Dure(new ClientStore(runtime, client, remoteGuarantees), runtime)
  }

  crash(...ids: readonly number[]): void {
    for (const { id, process } of this.cluster.nodes)
      if (ids.length === 0 || ids.includes(id)) process.crash()
  }

  open(from: number, allowIncomplete = false): Promise<BackupSource> {
    return this.run(this.cluster.nodes[from - 1]!.node!.backups.opened(8_000, { allowIncomplete }))
  }

  async read(source: BackupSource) {
    const chunks = (await this.run(collect(chunksOf(source)))).map(decodeChunk)
    const counter = new ContentsCounter()
    for (const rows of chunks) counter.add(rows)
    return { header: source.header, chunks, ...counter.contents(source.header, source.missing) }
  }

  async restore({ header, chunks }: { header: BackupSource['header']; chunks: Row[][] }): Promise<Dure> {
    const nodes = this.cluster.nodes.map(({ id }) => id)
    const clusterId = this.#clusterId
    for (const { id, process, tables } of this.cluster.nodes) {
      const runtime = await new Promise<Runtime>((resolve) => process.startNow(resolve))
      await this.run(
        seedLog(runtime, { clusterId, nodeId: id, places: restoredPositions(header, nodes, id) }),
      )
      const store = new MemoryTableStore({ runtime, durable: tables, faults: tableFaults })
      async function* rows() {
        yield* chunks
      }
      await this.run(
        seedTables((done) => done(undefined, store), { header, clusterId, nodes, node: id }, rows()),
      )
      process.crash()
    }
    return this.start()
  }

  /** Waits until every running node knows that the leaderless replicas are complete on this ring. */
  async untilRing(ring: string): Promise<void> {
    const isComplete = (): boolean =>
      this.cluster.nodes.every(
        ({ node, process }) =>
          !process.isRunning || node?.groups[0]?.stateMachine.keyspaces.stableMembers?.ring === ring,
      )
    await this.world.runAwaiting(isComplete, { withinMs: 30_000 })
    expect(isComplete()).toBe(true)
  }

  placementOf(keyspace: string) {
    const { node } = this.cluster.nodes.find(({ node }) => node !== undefined)!
    return node!.groups[0]!.stateMachine.keyspaces.primaries.placementOf(keyspace)!
  }
}

async function overwrite(keyspace: Keyspace<unknown>, key: string) {
  const replaces = await keyspace.get(key)
  return keyspace.put(key, 'new', replaces.context === undefined ? {} : { replaces })
}

const kinds = {
  carts: { copies: 3, write: 2, read: 2 },
  drafts: { conflicts: 'siblings' },
  fast: { copy: 'primary', copies: 2, acknowledge: 1 },
  orders: { copy: 'primary', copies: 3, acknowledge: 2 },
  safe: { copy: 'primary', copies: 2, acknowledge: 'all' },
  single: { copies: 1, write: 1, read: 1 },
  visits: { split: 'ring', partitions: 2 },
} as const
const KEYS = Array.from({ length: 12 }, (_, i) => `k${i}`)
const names = [...Object.keys(kinds), 'plain']

async function fill(dure: Dure): Promise<void> {
  for (const [name, options] of Object.entries(kinds)) await dure.createKeyspace(name, options)
  await dure.createKeyspace('likes', { type: 'counter' })
  await dure.createKeyspace('tags', { type: 'set' })
  for (const name of names) {
    await Promise.all([...KEYS, 'gone'].map((key) => dure.keyspace(name).put(key, 'old')))
    await dure.keyspace(name).delete('gone')
  }
  const drafts = dure.keyspace('drafts')
  const seen = await drafts.get('k0')
  for (const value of ['left', 'right']) await drafts.put('k0', value, { replaces: seen })
  await change(dure, 'old')
  await dure.queue('mails').add(1)
}

async function change(dure: Dure, tag: string): Promise<void> {
  await dure.keyspace<number>('likes').update('post', (count) => count.add(5))
  await dure.keyspace<string[]>('tags').update('post', (tags) => tags.add(tag))
}

async function stateOf(dure: Dure): Promise<Record<string, unknown>> {
  const state: Record<string, unknown> = {}
  for (const name of [...names, 'likes', 'tags']) {
    for (const key of [...KEYS, 'gone', 'post']) {
      const entry = await dure.keyspace(name).get(key)
      if (entry.exists) state[`${name}/${key}`] = entry.siblings?.toSorted() ?? entry.value
    }
  }
  return state
}

test('every kind of keyspace is backed up from any node, and survives a restore, new writes and a restart', async () => {
  const old = new Site(5)
  const dure = await old.start()
  await old.run(fill(dure))
  const before = await old.run(stateOf(dure))
  expect(before['drafts/k0']).toEqual(['left', 'right'])
  const outsider = [1, 2, 3, 4, 5].find((node) => !old.placementOf('orders').copies.includes(node))!
  const backup = await old.read(await old.open(outsider))
  expect(backup.keyspaces.map((each) => Object.values(each).join(' '))).toEqual([
    'carts quorum 12 1 per-key',
    'drafts siblings 12 1 per-key',
    'fast primary 12 0 own-snapshot',
    'likes counter 1 0 per-key',
    'orders primary 12 0 own-snapshot',
    'plain strong 12 0 snapshot',
    'safe primary 12 0 own-snapshot',
    'single quorum 12 1 per-key',
    'tags set 1 0 per-key',
    'visits split 12 0 per-partition',
  ])
  expect(backup).toMatchObject({ missing: [], blocks: [{ kind: 'queues', names: ['mails'] }] })

  for (const nodeCount of [1, 4]) {
    const site = new Site(nodeCount, 10)
    const restored = await site.restore(backup)
    expect(await site.run(stateOf(restored))).toEqual(before)
    const expected: Record<string, unknown> = { ...before, 'likes/post': 10, 'tags/post': ['new', 'old'] }
    for (const name of names) {
      const keyspace = restored.keyspace(name)
      const { version } = await site.run(keyspace.get('k1'))
      expect((await site.run(overwrite(keyspace, 'k1'))).version).toBeGreaterThan(version)
      await site.run(keyspace.delete('k2'))
      expected[`${name}/k1`] = 'new'
      delete expected[`${name}/k2`]
    }
    await site.run(change(restored, 'new'))
    await site.world.runAwaiting(() => false, { withinMs: 3_000 })
    site.crash()
    const after = await site.run(stateOf(await site.start()))
    expect({ ...after, 'tags/post': (after['tags/post'] as string[]).toSorted() }).toEqual(expected)
    expect((await site.read(await site.open(1))).missing).toEqual([])
  }
})

test('with replicas down the backup names the keyspaces and fails, unless an incomplete one is accepted', async () => {
  const old = new Site(5)
  await old.run(fill(await old.start()))
  const [asked, ...down] = old.placementOf('orders').copies
  old.crash(down[0]!)
  // With one node down, only the keyspace `single` is incomplete, because it stores some writes on just one node.
  await expect(old.open(asked!)).rejects.toThrow(/keyspaces? .*single \(node \d did not respond/)
  const withOneDown = await old.read(await old.open(asked!, true))
  expect(withOneDown.missing.map(({ keyspace }) => keyspace)).not.toContain('carts')
  expect(withOneDown.keyspaces.find(({ name }) => name === 'carts')).toMatchObject({ keys: 12 })

  old.crash(down[1]!)
  const backup = await old.read(await old.open(asked!, true))
  expect(backup.missing.map(({ keyspace }) => keyspace)).toEqual(
    expect.arrayContaining(['carts', 'orders', 'single']),
  )
  // The backup includes the data of the last surviving replica, but marks it incomplete because it could be stale.
  expect(backup.keyspaces.find(({ name }) => name === 'orders')).toMatchObject({
    keys: 12,
    consistency: 'incomplete',
  })

  const site = new Site(3, 10)
  const restored = await site.restore(backup)
  const state = await site.run(stateOf(restored))
  for (const { name, keys } of backup.keyspaces) {
    expect(
      Object.keys(state).filter((key) => key.startsWith(`${name}/`)),
      name,
    ).toHaveLength(keys)
  }
  for (const name of names) for (const key of KEYS) await site.run(overwrite(restored.keyspace(name), key))
})

test('after a rebuild, a quorum keyspace is backed up without two members, and restored into other zones', async () => {
  const old = new Site(5, 0, { deadAfterMs: 4_000, zones: ['a', 'b', 'c'] })
  const dure = await old.start()
  await old.run(dure.createKeyspace('carts', kinds.carts))
  for (const key of KEYS) await old.run(dure.keyspace('carts').put(key, key))
  await old.untilRing('1@a,2@b,3@c,4@a,5@b')
  old.crash(1)
  await old.untilRing('2@b,3@c,4@a,5@b;1')
  old.crash(2)
  const backup = await old.read(await old.open(3))
  expect(backup).toMatchObject({ missing: [], keyspaces: [{ keys: KEYS.length }] })

  const site = new Site(5, 10, { zones: ['x', 'x', 'y', 'y', 'z'] })
  const carts = (await site.restore(backup)).keyspace('carts')
  const readAll = () => site.run(Promise.all(KEYS.map(async (key) => (await carts.get(key)).value)))
  expect(await readAll()).toEqual(KEYS)
  await site.untilRing('11@x,12@x,13@y,14@y,15@z')
  site.crash(11, 12)
  expect(await readAll()).toEqual(KEYS)
})

test('a quorum keyspace is read in bounded pages, and a replica that dies meanwhile fails the backup or is recorded', async () => {
  const site = new Site(3)
  const dure = await site.start()
  await site.run(dure.createKeyspace('single', kinds.single))
  const value = 'x'.repeat(100_000)
  for (let i = 0; i < 40; i++) await site.run(dure.keyspace('single').put(`k${i}`, value))
  const whole = await site.read(await site.open(1))
  expect(whole.keyspaces).toMatchObject([{ keys: 40 }])
  expect(
    Math.max(...whole.chunks.map((rows) => rows.filter(({ value }) => value.length > 100_000).length)),
  ).toBe(3)

  const [strict, lenient] = [await site.open(1), await site.open(1, true)]
  site.crash(3)
  await expect(site.read(strict)).rejects.toThrow('keyspace single (node 3 did not respond')
  expect((await site.read(lenient)).missing).toMatchObject([{ keyspace: 'single' }])
})

test('a backup of a quorum keyspace asks again when the only replica responds too late', async () => {
  const site = new Site(3)
  const dure = await site.start()
  await site.run(dure.createKeyspace('single', kinds.single))
  for (let i = 0; i < 20; i++) await site.run(dure.keyspace('single').put(`k${i}`, i))
  const source = await site.open(1)
  const { process } = site.cluster.nodes[2]!
  process.pause()
  // A request waits for a third of the backup's timeout of 8 seconds.
  site.world.spawn('operator').startNow((runtime) => runtime.timer(4_000, () => process.resume()))
  expect(await site.read(source)).toMatchObject({ keyspaces: [{ keys: 20 }], missing: [] })
})

test('a partition without a majority is named, and restored empty when that is accepted', async () => {
  const old = new Site(5)
  const dure = await old.start()
  await old.run(dure.createKeyspace('visits', { split: 'range', at: ['m'] }))
  for (const key of ['a', 'z']) await old.run(dure.keyspace('visits').put(key, 1))
  const [first, second] =
    old.cluster.nodes[0]!.node!.groups[0]!.stateMachine.keyspaces.maps.get('visits')!.partitions
  const down = first!.members
    .toSorted((a, b) => +second!.members.includes(a) - +second!.members.includes(b))
    .slice(0, 2)
  old.crash(...down)
  const asked = [1, 2, 3].find((node) => !down.some((id) => id === node))!
  await expect(old.open(asked)).rejects.toThrow(`visits (partition ${first!.id} did not respond`)
  const backup = await old.read(await old.open(asked, true))
  expect(backup.keyspaces).toMatchObject([{ keys: 1, consistency: 'incomplete' }])

  const site = new Site(3, 10)
  const visits = (await site.restore(backup)).keyspace('visits')
  await site.run(visits.put('b', 2))
  expect((await site.run(collect(visits.list()))).map(({ key }) => key)).toEqual(['b', 'z'])
})

test('a restored leaderless value still expires, and its space is reclaimed', async () => {
  const [old, restored] = [new Site(3), new Site(3, 10)]
  const dure = await old.start()
  await old.run(dure.createKeyspace('carts', kinds.carts))
  await old.run(dure.keyspace('carts').put('a', 'x'.repeat(100), { ttlMs: 10_000 }))
  const carts = (await restored.restore(await old.read(await old.open(1)))).keyspace('carts')
  expect((await restored.run(carts.get('a'))).exists).toBe(true)
  const isReclaimed = (): boolean =>
    restored.cluster.nodes.every(({ node }) => node!.leaderlessStatistics.keyspaces[0]!.bytes < 100)
  await restored.world.runAwaiting(isReclaimed, { withinMs: 30_000 })
  expect(isReclaimed()).toBe(true)
  expect((await restored.run(carts.get('a'))).exists).toBe(false)
})

test.for([1, 2, 3])('a backup from node %i counts the idle time before it against TTLs', async (from) => {
  const [site, restored] = [new Site(3), new Site(3, 10)]
  const dure = await site.start()
  await site.run(dure.createKeyspace('split', { split: 'ring', partitions: 2 }))
  await site.run(dure.createKeyspace('primary', { copy: 'primary' }))
  const names = ['ordinary', 'split', 'primary']
  for (const name of names) await site.run(dure.keyspace(name).put('a', 1, { ttlMs: 50_000 }))
  await site.world.runAwaiting(() => false, { withinMs: 30_000 })
  const copy = await restored.restore(await site.read(await site.open(from)))
  const exist = () =>
    restored.run(Promise.all(names.map(async (name) => (await copy.keyspace(name).get('a')).exists)))
  expect(await exist()).toEqual([true, true, true])
  await restored.world.runAwaiting(() => false, { withinMs: 25_000 })
  expect(await exist()).toEqual([false, false, false])
})
