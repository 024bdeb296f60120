import { beforeAll, expect, test } from 'vitest'
import { createKeyspace } from '../../../blocks/keyspace/create-keyspace.ts'
import { GroupStore } from '../../../cluster/client/group-store.ts'
import { splitAndWait } from '../../../cluster/client/partitions/split-keyspace.ts'
import { remoteGuarantees } from '../../../cluster/client/remote/connect-remote.ts'
import type { BackupSource } from '../../../cluster/node/backup/backups.ts'
import type { Group } from '../../../cluster/node/group/group.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { groupId } from '../../../foundation/ids.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import {
  decodeRecord,
  encodeIntent,
  encodeRecord,
  intentKey,
  recordKey,
} from '../../../protocols/partitions/intent.ts'
import { partitionOf } from '../../../protocols/partitions/partition-map.ts'
import { characters } from '../../../protocols/partitions/split-rule.ts'
import { byClient } from './testing/by-client.ts'
import { ScenarioCluster } from './testing/scenario-cluster.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
beforeAll(() => console.log(describeSeeds(seeds)))

const PARTITIONS = 5
const ids = Array.from({ length: PARTITIONS }, (_, i) => groupId(i + 1))
const keyOf = (name: string): Uint8Array => utf8(`visits\0${name}`)

test.for(seeds)('partitions leave a node before it leaves the cluster (seed %i)', async (seed) => {
  const cluster = new ScenarioCluster(seed, { nodes: 5 })
  cluster.becomeQuiet()
  await byClient(cluster, async (store, runtime) => {
    const settings = { copy: 'consensus', split: 'ring', partitions: PARTITIONS } as const
    await createKeyspace({ store, runtime }, 'visits', settings)
    for (let i = 0; i < 20; i++) await store.put(keyOf(`user-${i}`), utf8(`${i}`))
  })

  const leaving = cluster.ids.slice(0, 2)
  for (const node of leaving) cluster.changeMember('remove', node)
  const staying = cluster.ids.slice(2)
  // These nodes have already been removed from the cluster, so crashing them must not cost any partition its majority.
  for (const node of leaving) cluster.crash(node)
  const votersOf = (id: (typeof ids)[number]) =>
    staying.map((node) => cluster.node(node).group(id)?.raft).find((raft) => raft?.role === 'leader')
      ?.membership.voters
  cluster.until('each partition is where it should be', () =>
    ids.every((id) => votersOf(id)?.toSorted().join() === staying.join()),
  )
  const { maps } = cluster.group(staying[0]!).stateMachine.keyspaces
  for (let i = 0; i < 20; i++) {
    const { id } = partitionOf(maps.get('visits')!, utf8(`user-${i}`))
    const leader = staying.find((node) => cluster.node(node).group(id)?.raft.role === 'leader')!
    const found = cluster
      .node(leader)
      .group(id)!
      .stateMachine.get(keyOf(`user-${i}`))
    expect(found.value && text(found.value)).toBe(`${i}`)
  }
})

test.for(seeds)(
  'a transaction whose client dies commits in all partitions or in none (seed %i)',
  async (seed) => {
    const cluster = new ScenarioCluster(seed, { nodes: 3 })
    cluster.becomeQuiet()
    const names = ['a', 'n', 'z'] as const
    await byClient(cluster, async (store, runtime) => {
      await createKeyspace({ store, runtime }, 'visits', {
        copy: 'consensus',
        split: 'range',
        at: ['m', 'y'],
      })
      for (const name of names) await store.put(keyOf(name), utf8('0'))
    })
    const ends = new Set<string>()
    for (let lifeMs = 20; lifeMs < 400; lifeMs += 20) {
      const value = utf8(`${lifeMs}`)
      await byClient(
        cluster,
        (store) =>
          store.commit({ operations: names.map((name) => ({ kind: 'put', key: keyOf(name), value })) }),
        (process) => cluster.world.after(lifeMs, () => process.isRunning && process.crash()),
      )
      await byClient(cluster, async (store) => {
        const found = (await store.getMany(names.map(keyOf))).map(({ value }) => text(value!))
        expect(new Set(found).size, `${found}`).toBe(1)
        ends.add(found[0]!)
        // Every key must soon be writable again, so no transaction may have left one locked.
        for (const name of names) await store.put(keyOf(name), utf8('0'), { timeoutMs: 3_000 })
      })
    }
    expect(ends.size, 'some happened, and some did not').toBeGreaterThan(1)
  },
)

test.for(seeds)(
  'a client that finds a write intent resolves the outcome of its transaction (seed %i)',
  async (seed) => {
    const cluster = new ScenarioCluster(seed, { nodes: 3 })
    cluster.becomeQuiet()
    await byClient(cluster, async (store, runtime, client) => {
      await createKeyspace({ store, runtime }, 'visits', { copy: 'consensus', split: 'range', at: ['m'] })
      const [key, group, home] = [keyOf('a'), groupId(1), groupId(2)]
      await store.put(key, utf8('old'))
      const [here, there] = [group, home].map(
        (id) => new GroupStore(runtime, client.toGroup(id), remoteGuarantees),
      )
      const hold = async (id: string): Promise<void> => {
        const intent = { id, home, startedMs: 0, kind: 'put', value: utf8(id) } as const
        await here!.put(intentKey(key), encodeIntent(intent))
      }
      const read = async (): Promise<string[]> => {
        const found = [text((await store.get(key)).value!), text((await store.getMany([key]))[0]!.value!)]
        for await (const { value } of store.range(prefixRange(keyOf('')))) found.push(text(value))
        return found
      }
      // An undecided transaction is not visible.
      await hold('first')
      expect(await read()).toEqual(['old', 'old', 'old'])
      // Record the transaction as committed, but leave its write intent unresolved. Reads must see the new value.
      const parts = [{ group, keys: [characters(key)] }]
      await there!.put(recordKey({ id: 'first' }), encodeRecord({ state: 'committed', parts }))
      expect(await read()).toEqual(['first', 'first', 'first'])
      // A writer that needs the key aborts an undecided transaction, which then can never commit.
      await hold('second')
      await store.put(key, utf8('new'))
      expect(await read()).toEqual(['new', 'new', 'new'])
      const record = await there!.get(recordKey({ id: 'second' }))
      expect(decodeRecord(record.value!)).toEqual({ state: 'aborted' })
      // A write intent must not lock its key forever, even if its transaction record never existed.
      const stray = { id: 'third', home: groupId(99), startedMs: 0, kind: 'put', value: utf8('') } as const
      await here!.put(intentKey(key), encodeIntent(stray))
      await store.put(key, utf8('newer'))
    })
  },
)

test.for(seeds)(
  'a committed transaction is finished in both halves of a partition that was split (seed %i)',
  async (seed) => {
    const cluster = new ScenarioCluster(seed, { nodes: 3 })
    cluster.becomeQuiet()
    const names = ['a', 'k'] as const
    await byClient(cluster, async (store, runtime, client) => {
      await createKeyspace({ store, runtime }, 'visits', { copy: 'consensus', split: 'range', at: ['m'] })
      const [group, home] = [groupId(1), groupId(2)]
      const [here, there] = [group, home].map(
        (id) => new GroupStore(runtime, client.toGroup(id), remoteGuarantees),
      )
      // The client recorded the decision, and then crashed.
      const value = utf8('new')
      for (const name of names) {
        const intent = { id: 'first', home, startedMs: 0, kind: 'put', value } as const
        await here!.put(intentKey(keyOf(name)), encodeIntent(intent))
      }
      const parts = [{ group, keys: names.map((name) => characters(keyOf(name))) }]
      await there!.put(recordKey({ id: 'first' }), encodeRecord({ state: 'committed', parts }))
      await splitAndWait({ store, runtime }, 'visits', { at: 'c' })
    })
    await byClient(cluster, async (store) => {
      for (const name of names)
        expect(text((await store.get(keyOf(name))).value ?? utf8('nothing'))).toBe('new')
      await store.put(keyOf('k'), utf8('newer'))
    })
  },
)

test.for(seeds)(
  'a node that was disconnected learns of all partitions before it serves a backup (seed %i)',
  async (seed) => {
    const cluster = new ScenarioCluster(seed, { nodes: 3 })
    const away = cluster.others(cluster.leader())[0]!
    cluster.becomeQuiet()
    cluster.cutOff(away)
    await byClient(cluster, async (store, runtime) => {
      await createKeyspace({ store, runtime }, 'visits', { copy: 'consensus', split: 'ring', partitions: 2 })
      await store.put(keyOf('user-1'), utf8('1'))
    })
    cluster.reconnect(away)
    let source: BackupSource | undefined
    cluster.node(away).backups.open(20_000, (_error, opened) => {
      source = opened
    })
    cluster.until('a backup', () => source !== undefined)
    expect(source!.header.partitions).toHaveLength(2)
    source!.close()
  },
)

test.for(seeds)(
  'an older transaction takes a locked key at once, and a younger one has to retry (seed %i)',
  async (seed) => {
    const cluster = new ScenarioCluster(seed, { nodes: 3 })
    cluster.becomeQuiet()
    await byClient(cluster, async (store, runtime, client) => {
      await createKeyspace({ store, runtime }, 'visits', { copy: 'consensus', split: 'range', at: ['m'] })
      const [group, home] = [groupId(1), groupId(2)]
      const here = new GroupStore(runtime, client.toGroup(group), remoteGuarantees)
      for (const [id, startedMs, wins] of [
        ['a', 4, true],
        ['b', 6, false],
      ] as const) {
        const key = keyOf(id)
        await here.put(
          intentKey(key),
          encodeIntent({ id, home, startedMs: 5, kind: 'put', value: utf8('1') }),
        )
        const writer = { id: 'other', home, startedMs }
        expect(await here.resolveTransaction({ kind: 'free', group, key: characters(key), writer }, {})).toBe(
          wins,
        )
        expect((await here.get(intentKey(key))).exists).toBe(!wins)
      }
    })
  },
)

async function withPartitions(cluster: ScenarioCluster, partitions: number) {
  cluster.becomeQuiet()
  await byClient(cluster, (store, runtime) =>
    createKeyspace({ store, runtime }, 'visits', { copy: 'consensus', split: 'ring', partitions }),
  )
  return (nodes = cluster.ids) => nodes.flatMap((node) => cluster.node(node).groups.slice(1))
}

test.for(seeds)('idle partitions send nothing, and still notice a lost leader (seed %i)', async (seed) => {
  const cluster = new ScenarioCluster(seed, { nodes: 3 })
  const copiesOn = await withPartitions(cluster, 12)
  const sentWhenIdle = (): number => {
    let sent = 0
    cluster.run(12_000)
    cluster.messages.lose((_from, _to, group) => {
      if (group !== 0) sent++
      return false
    })
    cluster.run(3_000)
    return sent
  }
  const ledBy = (nodes = cluster.ids) => copiesOn(nodes).filter(({ raft }) => raft.role === 'leader').length
  expect([sentWhenIdle(), ledBy()]).toEqual([0, 12])
  const [alone, others] = [cluster.ids.slice(0, 1), cluster.ids.slice(1)]
  cluster.cutOff(alone[0]!)
  cluster.run(3_000)
  expect([ledBy(alone), ledBy(others)]).toEqual([0, 12])
  cluster.heal()
  expect([sentWhenIdle(), ledBy(alone)]).toEqual([0, 4])
})

test.for(seeds)(
  'the partitions of a node share its memory limits, and lose no row in a crash (seed %i)',
  async (seed) => {
    const bytes = 64 << 10
    const bounds = {
      flushBytesMax: bytes,
      flushLogBytesMax: bytes,
      logKeepBytes: bytes,
      feedsBytesMax: bytes,
    }
    const cluster = new ScenarioCluster(seed, { nodes: 3, storage: { ...bounds, flushIntervalMs: 600_000 } })
    const copiesOn = await withPartitions(cluster, 24)
    // Write 16 times the per-partition size limit, but spread it so thinly that few partitions reach that limit. The
    // node's total must still stay bounded.
    const keys = Array.from({ length: 256 }, (_, i) => keyOf(`${i}`))
    await byClient(cluster, async (store) => {
      for (const key of keys) await store.put(key, new Uint8Array(4 << 10))
    })
    cluster.run(1_000)
    for (const node of cluster.ids) {
      const sum = (of: (copy: Group) => number) => copiesOn([node]).reduce((all, copy) => all + of(copy), 0)
      expect(sum(({ table }) => table.unflushedBytes)).toBeLessThan(3 * bytes)
      expect(sum(({ stateMachine }) => stateMachine.feed.sizeBytes)).toBeLessThan(bytes)
      expect(sum(({ raft }) => raft.logBytes)).toBeLessThan(7 * bytes)
    }
    for (const node of cluster.ids) cluster.crash(node)
    for (const node of cluster.ids) cluster.restart(node)
    await byClient(cluster, async (store) => {
      let rows = 0
      for await (const _ of store.range(prefixRange(keyOf('')), { timeoutMs: 20_000 })) rows++
      expect(rows).toBe(keys.length)
    })
  },
)
