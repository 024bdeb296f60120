import { beforeAll, expect, test } from 'vitest'
import { ring } from '../../../entries/placement.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import { ask, writing } from './testing/ask.ts'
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
import type { ScenarioCluster } from './testing/scenario-cluster.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
beforeAll(() => console.log(describeSeeds(seeds)))

test('both sides of a network partition keep using a keyspace, and converge afterwards', () => {
  overFeatures(seeds, available, (cluster) => {
    const [a, b, ...others] = cluster.ids as [NodeId, NodeId, ...NodeId[]]
    const keys = Array.from({ length: 6 }, (_, i) => `user-${i}`)
    for (const key of keys) put(cluster, a, key, 'before')
    cluster.split([a, b], others)
    for (const key of keys) put(cluster, a, key, 'few')
    for (const key of keys) put(cluster, others[0]!, key, 'many')
    for (const key of keys) expect(get(cluster, b, key), `${key} on the small side`).toBe('few')
    expect(get(cluster, others[1]!, keys[0]!)).toBe('many')
    remove(cluster, b, 'user-0')
    cluster.heal()
    cluster.until('all nodes answer the same', () =>
      keys.every((key) =>
        cluster.ids.every((node) => get(cluster, node, key) === (key === 'user-0' ? undefined : 'many')),
      ),
    )
  })
})

function addOne(cluster: ScenarioCluster, node: NodeId): void {
  const changes = JSON.stringify([['add', 1]])
  const response = ask(cluster, node, {
    kind: 'keyspace',
    action: 'update',
    name: 'features',
    key: 'post-7',
    changes,
  })
  expect(response).toMatchObject({ result: { kind: 'committed' } })
}

test('both sides of a network partition accept increments, and each increment counts once', () => {
  const likes = { ...available, conflicts: 'merge', type: 'counter' } as const
  overFeatures(seeds, likes, (cluster) => {
    const [a, b, ...others] = cluster.ids as [NodeId, NodeId, ...NodeId[]]
    const add = (node: NodeId): void => addOne(cluster, node)
    for (const node of cluster.ids) add(node)
    cluster.split([a, b], others)
    for (const node of cluster.ids) add(node)
    cluster.restart(a)
    cluster.until('it is back', () => cluster.isUp(a))
    add(a)
    cluster.heal()
    cluster.until('all count the same', () =>
      cluster.ids.every((node) => get(cluster, node, 'post-7') === '11'),
    )
  })
})

test('a node that has handed off a counter and dropped its state counts later increments under a new name', () => {
  const likes = { ...available, copies: 1, conflicts: 'merge', type: 'counter' } as const
  const twice = (cluster: ScenarioCluster): void => {
    const home = Number(ring(cluster.ids.map(String)).nodeFor('post-7')) as NodeId
    const [substitute] = cluster.others(home) as [NodeId]
    for (const sum of ['1', '2']) {
      cluster.cutOff(home)
      addOne(cluster, substitute)
      cluster.reconnect(home)
      cluster.until('it is handed over', () => keysOn(cluster, substitute) === 0, 20_000)
      expect(get(cluster, home, 'post-7')).toBe(sum)
    }
  }
  overFeatures(seeds, likes, twice, { nodes: 3 })
})

test('concurrent writes on two sides are both kept until a client resolves them', () => {
  overFeatures(seeds, { ...strict, conflicts: 'siblings' }, (cluster) => {
    const [a, b, ...others] = cluster.ids as [NodeId, NodeId, ...NodeId[]]
    cluster.split([a, b], others)
    put(cluster, a, 'cart', 'apples')
    put(cluster, others[0]!, 'cart', 'pears')
    cluster.heal()
    const siblings = (node: NodeId): string[] => {
      const response = ask(cluster, node, read('cart'))
      return response.status === 'rows' ? response.rows.map(({ value }) => text(value)).sort() : []
    }
    cluster.until('all have both', () =>
      cluster.ids.every((node) => siblings(node).join() === 'apples,pears'),
    )
    const merged = writing(utf8('features\0cart'), utf8('apples and pears'))
    expect(ask(cluster, b, merged)).toMatchObject({ status: 'error', code: 'unsupported' })
    const { next } = ask(cluster, b, read('cart')) as { readonly next: Uint8Array }
    ask(cluster, b, { ...merged, requirements: { after: 0, replaces: text(next) } })
    expect(get(cluster, others[1]!, 'cart')).toBe('apples and pears')
  })
})

test('a read returns every earlier acknowledged write, or fails as unavailable', () => {
  overFeatures(seeds, strict, (cluster) => {
    const [first] = cluster.ids as [NodeId]
    for (const node of cluster.ids) {
      cluster.cutOff(node)
      const [writer, reader] = cluster.others(node) as [NodeId, NodeId]
      put(cluster, writer, 'user-7', `without ${node}`)
      cluster.reconnect(node)
      // Retry the read until it succeeds, because the reconnected node waits a while before it contacts peers that were
      // unreachable.
      cluster.until('it reaches enough copies', () => ask(cluster, node, read('user-7')).status === 'value')
      expect(get(cluster, node, 'user-7')).toBe(`without ${node}`)
      expect(get(cluster, reader, 'user-7')).toBe(`without ${node}`)
      // Wait until the other nodes see this node as reachable again, which can take until their pending probes time
      // out.
      cluster.run(1_500)
    }
    cluster.cutOff(...cluster.others(first))
    const response = ask(cluster, first, read('user-7'))
    expect(response).toMatchObject({ status: 'error', code: 'unavailable', outcome: 'failed' })
  })
})

test('nodes learn by gossip that a node has died or returned, without any client request', () => {
  overFeatures(seeds, available, (cluster) => {
    const [gone, ...others] = cluster.ids as [NodeId, ...NodeId[]]
    const isCalled = (liveness: string) => () =>
      others.every(
        (id) =>
          cluster.node(id).leaderlessStatistics.members.find(({ node }) => node === gone)?.liveness ===
          liveness,
      )
    cluster.crash(gone)
    cluster.until('all take it for dead', isCalled('dead'), 20_000)
    cluster.restart(gone)
    cluster.until('all take it for alive', isCalled('alive'))
  })
})

test('a node that missed many large values gets them all', () => {
  overFeatures(seeds, { ...available, copies: 2 }, (cluster) => {
    const [writer, away] = cluster.ids as [NodeId, NodeId]
    cluster.crash(away)
    const isKept = (key: string): boolean =>
      [away, writer].every((node) => nodes.nodesFor(key, 2).includes(`${node}`))
    const nodes = ring(cluster.ids.map(String))
    const keys = Array.from({ length: 300 }, (_, i) => `picture-${i}`)
      .filter(isKept)
      .slice(0, 9)
    for (const key of keys) put(cluster, writer, key, 'x'.repeat(1_000_000))
    cluster.restart(away)
    cluster.until('it is back', () => cluster.isUp(away))
    const repair = { kind: 'keyspace', action: 'repair', name: 'features', key: '', changes: '' } as const
    // Retry the repair, because it has no effect until the restarted node has reconnected.
    for (let i = 0; i < 20 && keysOn(cluster, away) < keys.length; i++) {
      expect(ask(cluster, writer, repair)).toMatchObject({ status: 'json' })
      cluster.run(100)
    }
    expect(keysOn(cluster, away)).toBe(keys.length)
  })
})

test('a tombstone is purged from all nodes together, once no node has the deleted value', () => {
  const forgotten = (cluster: ScenarioCluster): void => {
    const [first, away] = cluster.ids as [NodeId, NodeId]
    const keys = Array.from({ length: 5 }, (_, i) => `user-${i}`)
    for (const key of keys) put(cluster, first, key, key)
    // Wait for all replica moves to finish, because tombstones are not purged during a move.
    cluster.until('the members are settled', () =>
      cluster.ids.every((node) => !cluster.node(node).leaderlessStatistics.isMoving),
    )
    cluster.cutOff(away)
    for (const key of keys) remove(cluster, first, key)
    cluster.run(10_000)
    // The tombstones must not be purged yet. The unreachable node still has the deleted values, and without tombstones
    // it would bring them back.
    expect(keysOn(cluster, first)).toBe(keys.length)
    cluster.reconnect(away)
    cluster.until('nothing is left', () => cluster.ids.every((node) => keysOn(cluster, node) === 0))
    for (const key of keys) expect(get(cluster, away, key)).toBeUndefined()
  }
  const storage = { compareIntervalMs: 1_000, forgetAfterMs: 2_000 }
  overFeatures(seeds, strict, forgotten, { nodes: 3, storage })
})
