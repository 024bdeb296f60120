import { beforeAll, expect, test } from 'vitest'
import type { Request, Response } from '../../../cluster/wire/envelope/envelope.ts'
import { encodeReservedOperation } from '../../../cluster/wire/envelope/reserved-operation.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import { encodeSettings, settingsKey } from '../../../ports/cluster/keyspace-settings.ts'
import type { Drain, ReplicatedSettings } from '../../../ports/cluster/node-removal.ts'
import { ask, write, writing } from './testing/ask.ts'
import { ScenarioCluster } from './testing/scenario-cluster.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
beforeAll(() => console.log(describeSeeds(seeds)))

const quorum = (copies: number, write: number) =>
  ({ copy: 'quorum', copies, write, read: copies - write + 1, conflicts: 'newest' }) as const
const primary = (copies: number, acknowledge: number | 'all') =>
  ({ copy: 'primary', copies, acknowledge }) as const

type Keyspaces = Readonly<Record<string, ReplicatedSettings>>

const everyKind: Keyspaces = {
  single: quorum(1, 1),
  counter: { ...quorum(1, 1), conflicts: 'merge', type: 'counter' },
  fast: quorum(2, 1),
  alone: primary(1, 1),
  lossy: primary(2, 1),
  safe: primary(2, 2),
  every: primary(3, 'all'),
}

/** Writes new keys to every keyspace, and remembers which were acknowledged. */
class Writes {
  readonly #cluster: ScenarioCluster
  readonly #keyspaces: Keyspaces
  readonly #acknowledged: { readonly name: string; readonly key: string }[] = []
  #count = 0

  constructor(cluster: ScenarioCluster, keyspaces: Keyspaces) {
    this.#cluster = cluster
    this.#keyspaces = keyspaces
  }

  /** Sends one write to each keyspace through node `via`, without waiting for the responses. */
  start(via: NodeId): void {
    const key = `key-${this.#count++}`
    for (const [name, settings] of Object.entries(this.#keyspaces)) {
      const request: Request =
        'type' in settings
          ? { kind: 'keyspace', action: 'update', name, key, changes: '[["add",1]]' }
          : writing(utf8(`${name}\0${key}`), utf8('1'))
      this.#cluster.node(via).request(request, 2_000, ({ status }) => {
        if (status === 'command') this.#acknowledged.push({ name, key })
      })
    }
  }

  /** Returns the keyspaces from which at least one acknowledged write is missing, when read through node `via`. */
  incomplete(via: NodeId): string[] {
    return Object.keys(this.#keyspaces).filter((name) => {
      const [from, to] = [utf8(`${name}\0`), utf8(`${name}\x01`)]
      const range = { kind: 'range', from, to, limit: 1_000, consistency: 'own', snapshot: 0 } as const
      const page = retry(this.#cluster, via, range)
      const keys = page.status === 'rows' ? page.rows.map(({ key }) => text(key.subarray(from.length))) : []
      const written = this.#acknowledged.filter((each) => each.name === name)
      expect(written.length, name).toBeGreaterThan(0)
      return written.some(({ key }) => !keys.includes(key))
    })
  }
}

function retry(cluster: ScenarioCluster, via: NodeId, request: Request): Response {
  for (let attempt = 0; ; attempt++) {
    const response = ask(cluster, via, request)
    if (response.status !== 'error') return response
    if (!response.retryable || attempt === 100) throw new Error(response.message)
    cluster.run(100)
  }
}

function overKeyspaces(
  nodes: number,
  keyspaces: Keyspaces,
  scenario: (cluster: ScenarioCluster, writes: Writes) => void,
): void {
  for (const seed of seeds) {
    const cluster = new ScenarioCluster(seed, { nodes })
    try {
      cluster.becomeQuiet()
      for (const [name, settings] of Object.entries(keyspaces))
        write(cluster, cluster.leader(), settingsKey(name), encodeSettings(settings))
      cluster.run(4_000)
      const writes = new Writes(cluster, keyspaces)
      for (let i = 0; i < 20; i++) writes.start(cluster.ids[i % nodes]!)
      cluster.run(500)
      scenario(cluster, writes)
    } catch (error) {
      throw cluster.world.failure(error)
    }
  }
}

const primaryOf = (cluster: ScenarioCluster, name: string): NodeId =>
  cluster.group(cluster.leader()).stateMachine.keyspaces.primaries.placementOf(name)!.primary as NodeId

function drain(cluster: ScenarioCluster, node: NodeId): void {
  for (let attempt = 0; attempt < 100; attempt++) {
    const response = retry(
      cluster,
      node,
      encodeReservedOperation({ type: 'departure', action: 'drain', node }),
    )
    if (response.status === 'json' && (JSON.parse(response.json) as Drain).moving.length === 0) return
    cluster.run(300)
  }
  throw new Error(`node ${node} was not drained`)
}

function removalOf(cluster: ScenarioCluster, node: NodeId) {
  const { handover } = cluster.node(cluster.leader())
  cluster.until('the removal is applied', () => handover.replicas.isRemoved(node))
  return handover.removalOf(node)
}

test('healthy members that are removed under load, down to one node, can be destroyed at once', () => {
  overKeyspaces(3, everyKind, (cluster, writes) => {
    for (const name of ['alone', 'lossy']) {
      const node = primaryOf(cluster, name)
      const via = cluster.others(node)[0]!
      for (let attempt = 0, isRemoved = false; !isRemoved; attempt++) {
        const answer = cluster.askMember('remove', node, { via })
        writes.start(cluster.present[attempt % cluster.present.length]!)
        cluster.until('an answer', () => answer.response !== undefined)
        isRemoved = answer.response?.status === 'done'
        expect(attempt, JSON.stringify(answer.response)).toBeLessThan(100)
        if (!isRemoved) cluster.run(150)
      }
      cluster.retire(node)
      expect(removalOf(cluster, node).lost).toEqual([])
      expect(writes.incomplete(via)).toEqual([])
    }
    cluster.restartAll()
    const last = cluster.leader()
    expect(writes.incomplete(last)).toEqual([])
    // A restarted replica counts as catching up until the next poll, even if it has just been elected.
    cluster.run(500)
    expect(cluster.node(last).status.keyspaces?.find(({ name }) => name === 'safe')).toMatchObject({
      replicas: 1,
      warning: expect.stringContaining('acknowledged by 1 node instead of 2'),
    })
  })
})

test('a drained node serves current data, and nothing is lost when it dies before its removal', () => {
  overKeyspaces(3, { single: quorum(1, 1), alone: primary(1, 1) }, (cluster, writes) => {
    const node = primaryOf(cluster, 'alone')
    drain(cluster, node)
    writes.start(node)
    cluster.run(500)
    expect(writes.incomplete(node)).toEqual([])
    cluster.retire(node)
    cluster.changeMember('remove', node)
    expect(removalOf(cluster, node)).toEqual({ lost: [], weakened: [] })
    expect(writes.incomplete(cluster.leader())).toEqual([])
  })
})

test('undoing a drain gives the keyspaces their replicas back', () => {
  overKeyspaces(3, { logs: primary(3, 3) }, (cluster, writes) => {
    const node = primaryOf(cluster, 'logs')
    const replicas = () => cluster.node(node).status.keyspaces!.map(({ replicas }) => replicas)
    drain(cluster, node)
    expect(replicas()).toEqual([2])
    retry(cluster, node, encodeReservedOperation({ type: 'departure', action: 'undo', node }))
    cluster.until('all replicas are back', () => replicas().join() === '3')
    expect(writes.incomplete(node)).toEqual([])
  })
})

test.each(['alone', 'lossy'])(
  'removing the dead primary of %s needs force, names what only it had, and every keyspace serves again',
  (name) => {
    overKeyspaces(3, everyKind, (cluster, writes) => {
      const node = primaryOf(cluster, name)
      cluster.retire(node)
      cluster.run(4_000)
      expect(ask(cluster, cluster.leader(), removal(node))).toMatchObject({
        message: expect.stringMatching(`could lose: .*keyspace ${name}.*--force. Nothing was changed`),
      })
      cluster.changeMember('remove', node, { force: true })
      const lost = removalOf(cluster, node).lost!
      expect(lost).toContainEqual({ keyspace: 'counter', kind: 'counter', extent: 'some-keys' })
      expect(lost).toContainEqual({ keyspace: 'fast', kind: 'quorum', extent: 'recent-writes' })
      expect(lost).toContainEqual({
        keyspace: name,
        kind: 'primary',
        extent: name === 'alone' ? 'all' : 'recent-writes',
      })
      const named = lost.map(({ keyspace }) => keyspace)
      for (const safe of ['safe', 'every']) expect(named).not.toContain(safe)
      const via = cluster.leader()
      for (const each of Object.keys(everyKind).filter((each) => each !== 'counter'))
        retry(cluster, via, writing(utf8(`${each}\0later`), utf8('1')))
      expect(named).toEqual(expect.arrayContaining(writes.incomplete(via)))
    })
  },
)

test('a primary keyspace serves again after two of its three replicas died and were removed', () => {
  overKeyspaces(5, { logs: primary(3, 2) }, (cluster, writes) => {
    const first = primaryOf(cluster, 'logs')
    const { copies } = cluster.group(first).stateMachine.keyspaces.primaries.placementOf('logs')!
    const second = copies.find((node) => node !== first) as NodeId
    for (const node of [first, second]) cluster.retire(node)
    for (const node of [first, second]) cluster.changeMember('remove', node, { force: true })
    expect(removalOf(cluster, second).lost).toEqual([
      { keyspace: 'logs', kind: 'primary', extent: 'recent-writes' },
    ])
    retry(cluster, cluster.leader(), writing(utf8('logs\0later'), utf8('1')))
    expect(writes.incomplete(cluster.leader())).toEqual([])
  })
})

test('a handover that cannot complete is refused before it changes anything, unless the loss is accepted', () => {
  overKeyspaces(5, { single: quorum(1, 1) }, (cluster) => {
    const via = cluster.leader()
    const [node, dead] = cluster.others(via) as [NodeId, NodeId]
    cluster.crash(dead)
    cluster.run(4_000)
    const remove = (force: boolean) =>
      ask(cluster, via, { kind: 'member', change: 'remove', node, peerAddress: '', httpAddress: '', force })
    const refused = {
      message: expect.stringMatching(`node ${dead} does not respond.*quorum keyspace single`),
    }
    expect(remove(false)).toMatchObject(refused)
    expect(
      ask(cluster, via, encodeReservedOperation({ type: 'departure', action: 'drain', node })),
    ).toMatchObject(refused)
    expect(cluster.group(via).stateMachine.keyspaces.leavingMembers.leaving).toEqual([])
    expect(remove(true)).toEqual({ status: 'done' })
    expect(removalOf(cluster, node).lost).toEqual([
      { keyspace: 'single', kind: 'quorum', extent: 'some-keys' },
    ])
  })
})

const removal = (node: NodeId): Request => ({
  kind: 'member',
  change: 'remove',
  node,
  peerAddress: '',
  httpAddress: '',
  force: false,
})

test('a node that dies while its removal waits for another handover is not removed, also by the next leader', () => {
  overKeyspaces(5, { single: quorum(1, 1) }, (cluster) => {
    const node = cluster.leader()
    const drained = cluster.others(node)[0]!
    retry(cluster, node, encodeReservedOperation({ type: 'departure', action: 'drain', node: drained }))
    expect(ask(cluster, node, removal(node))).toMatchObject({
      message: expect.stringContaining('still handing over'),
    })
    expect(cluster.group(node).stateMachine.keyspaces.leavingMembers.leaving).toEqual([drained])
    cluster.crash(node)
    cluster.run(6_000)
    expect(ask(cluster, cluster.leader(), removal(node))).toMatchObject({
      message: expect.stringContaining('accept the loss with --force'),
    })
  })
})

test('a removal is cancelled only once its caller has stopped repeating it', () => {
  overKeyspaces(3, { single: quorum(1, 1) }, (cluster) => {
    const via = cluster.leader()
    const node = cluster.others(via)[0]!
    const undo = encodeReservedOperation({ type: 'departure', action: 'undo', node })
    ask(cluster, via, removal(node))
    expect(ask(cluster, via, undo)).toMatchObject({
      message: expect.stringContaining('stop that command first'),
    })
    retry(cluster, via, undo)
    expect(cluster.group(via).stateMachine.keyspaces.leavingMembers).toMatchObject({
      leaving: [],
    })
  })
})
