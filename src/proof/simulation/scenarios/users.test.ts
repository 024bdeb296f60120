import { expect, test } from 'vitest'
import { createKeyspace } from '../../../blocks/keyspace/create-keyspace.ts'
import { encodeBatch } from '../../../blocks/topic/stored-log/batch.ts'
import { Client } from '../../../cluster/client/client.ts'
import { ClientStore } from '../../../cluster/client/client-store.ts'
import { remoteGuarantees } from '../../../cluster/client/remote/connect-remote.ts'
import { RemoteTransport } from '../../../cluster/client/remote/remote-transport.ts'
import { decodeCommand, encodeCommand } from '../../../cluster/wire/command/codec.ts'
import type { CommitCommand } from '../../../cluster/wire/command/command.ts'
import type { Request } from '../../../cluster/wire/envelope/envelope.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import type { Caller } from '../../../foundation/caller.ts'
import { groupId, type NodeId } from '../../../foundation/ids.ts'
import { encodeUser, type User, type UserLimits, userKey } from '../../../ports/access/user.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { ask, write, writing } from './testing/ask.ts'
import { ScenarioCluster } from './testing/scenario-cluster.ts'

const key = utf8('accounts\0alice')
const put = () => writing(key, utf8('1'))
const get: Request = { kind: 'get', key, consistency: 'strong' }
const committed = { result: { kind: 'committed' } }
const rowOf = (user: Partial<User>) =>
  encodeUser({ fingerprint: 'first', roles: ['writer:accounts/*'], createdMs: 0, ...user })

function addUser(cluster: ScenarioCluster, name: string, user: Partial<User> = {}): Caller {
  write(cluster, cluster.leader(), userKey(name), rowOf(user))
  cluster.agree()
  return { name, fingerprint: 'first' }
}

/**
 * Makes the node's user data stale, by dropping the Raft messages of group 0 (which stores the users) to it. The node
 * can still forward requests.
 */
const leaveBehind = (cluster: ScenarioCluster, node: NodeId): void =>
  cluster.messages.lose((_from, to, group) => group === 0 && (to as number) === node)

test.each([
  ['is removed', undefined, 'is unknown or no longer valid'],
  ['has a new token', rowOf({ fingerprint: 'second' }), 'is unknown or no longer valid'],
  ['has lost its role', rowOf({ roles: [] }), 'billing may not'],
])('the leader refuses a request that a lagging node forwards for a user that %s', (_, row, reason) => {
  const cluster = new ScenarioCluster(1, { nodes: 3 })
  cluster.becomeQuiet()
  const [billing, other] = [addUser(cluster, 'billing'), addUser(cluster, 'other')]
  const leader = cluster.leader()
  const lagging = cluster.others(leader)[0]!
  leaveBehind(cluster, lagging)
  write(cluster, leader, userKey('billing'), row)

  const refused = { code: 'forbidden', outcome: 'failed', message: expect.stringContaining(reason) }
  for (const request of [put(), get]) expect(ask(cluster, lagging, request, billing)).toMatchObject(refused)
  expect(
    cluster.node(lagging).authorizer.refusalOf(billing, put(), cluster.group(lagging).id),
  ).toBeUndefined()
  expect(ask(cluster, lagging, put(), other)).toMatchObject(committed)
  expect(cluster.node(leader).authorizer.statistics, 'only the first node counts a request').toEqual([])
})

test('a follower replays the repeated event of a publisher, but only once it has applied the first one', () => {
  const cluster = new ScenarioCluster(1, { nodes: 3 })
  cluster.becomeQuiet()
  const shop = addUser(cluster, 'shop', { roles: ['publisher:orders'] })
  const [lagging, follower] = cluster.others(cluster.leader()) as [NodeId, NodeId]
  leaveBehind(cluster, lagging)
  const publish = (node: NodeId, idempotencyKey: string) => {
    const key = utf8(`+published\0orders\0${idempotencyKey}`)
    const value = encodeBatch([{ id: 'a', key: 'a', timeMs: 1, data: utf8('1') }])
    const command = encodeCommand({
      ...(decodeCommand(put().command) as CommitCommand),
      comparisons: [{ key, version: absent }],
      operations: [
        { kind: 'append', key: utf8('+topic\0orders\0'), count: 1, value },
        { kind: 'put', key, value: utf8('a') },
      ],
    })
    return ask(cluster, node, { kind: 'command', command }, shop)
  }
  const keys = ['a', 'b', 'c']
  const first = keys.map((key) => publish(follower, key))
  expect(first).toMatchObject([committed, committed, committed])
  cluster.agree({ on: 2 })
  expect(keys.map((key) => publish(follower, key))).toEqual(first)
  expect(publish(lagging, 'b')).toMatchObject({ code: 'unavailable', retryable: true })
})

test('a node without a replica of a partition forwards the identity of the user with the request', async () => {
  const cluster = new ScenarioCluster(1, { nodes: 5 })
  cluster.becomeQuiet()
  const billing = addUser(cluster, 'billing')
  let isMade = false
  cluster.world.spawn('client').startNow((runtime) => {
    const client = new Client(runtime, new RemoteTransport(runtime, cluster.addresses))
    const store = new ClientStore(runtime, client, remoteGuarantees)
    const settings = { copy: 'consensus', split: 'range', at: ['m'] } as const
    void createKeyspace({ store, runtime }, 'accounts', settings).then(() => (isMade = true))
  })
  await cluster.world.runAwaiting(() => isMade, { withinMs: 30_000 })
  cluster.agree()
  const partition = groupId(1)
  const lagging = cluster
    .others(cluster.leader())
    .find((id) => cluster.node(id).group(partition) === undefined)!
  const answer = () => ask(cluster, lagging, put(), billing, partition)
  // Ignore the first response, because it can be a redirect to the partition's leader.
  answer()
  expect(answer()).toMatchObject(committed)

  leaveBehind(cluster, lagging)
  write(cluster, cluster.leader(), userKey('billing'), undefined)
  cluster.agree({ on: 4 })
  expect(answer()).toMatchObject({ code: 'forbidden' })
})

/**
 * Returns how many of a quiet user's 20 writes commit on the first attempt. Before each write, a noisy user with the
 * given `limits` sends a burst large enough to fill the leader's queue.
 */
function servedBesideNoise(limits: UserLimits): number {
  const cluster = new ScenarioCluster(1, { nodes: 3, raft: { uncommittedBytesMax: 32 << 10, lingerMs: 0 } })
  cluster.becomeQuiet()
  const [noisy, quiet] = [addUser(cluster, 'noisy', limits), addUser(cluster, 'quiet')]
  const leader = cluster.leader()
  let served = 0
  for (let round = 0; round < 20; round++) {
    // The noisy user ignores requests to back off.
    for (let i = 0; i < 50; i++)
      cluster.node(leader).request(writing(key, new Uint8Array(1_024)), 5_000, () => {}, noisy)
    cluster.run(0.1)
    if (ask(cluster, leader, put(), quiet).status === 'command') served++
    cluster.run(100)
  }
  return served
}

test('a noisy user with a limit does not crowd out the writes of another', () => {
  expect(servedBesideNoise({}), 'without a limit the noise does harm').toBe(0)
  expect(servedBesideNoise({ requestsPerSecond: 20 })).toBe(20)
  expect(servedBesideNoise({ bytesPerSecond: 20_000 })).toBe(20)
})
