import { expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import type { Caller } from '../../../foundation/caller.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import { encodeUser, type User, userKey } from '../../../ports/access/user.ts'
import type { Request } from '../../../wire/parcel/parcel.ts'
import { ask, write, writing } from './ask.ts'
import { ScenarioCluster } from './scenario-cluster.ts'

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

/** The node hears nothing more of the log that holds the users. Its requests still travel. */
const leaveBehind = (cluster: ScenarioCluster, node: NodeId): void =>
  cluster.messages.lose((_from, to, group) => group === 0 && (to as number) === node)

test.each([
  ['is removed', undefined, 'is not known here'],
  ['has a new token', rowOf({ fingerprint: 'second' }), 'is not known here'],
  ['has lost its role', rowOf({ roles: [] }), 'billing may not'],
])('the leader refuses what a lagging node passes on for a user that %s', (_, row, reason) => {
  const cluster = new ScenarioCluster(1, { nodes: 3 })
  cluster.becomeQuiet()
  const [billing, other] = [addUser(cluster, 'billing'), addUser(cluster, 'other')]
  const leader = cluster.leader()
  const lagging = cluster.others(leader)[0]!
  leaveBehind(cluster, lagging)
  write(cluster, leader, userKey('billing'), row)

  const refused = { code: 'forbidden', outcome: 'failed', message: expect.stringContaining(reason) }
  for (const request of [put(), get]) expect(ask(cluster, lagging, request, billing)).toMatchObject(refused)
  expect(cluster.node(lagging).guard.refusalOf(billing, put(), cluster.group(lagging).id)).toBeUndefined()
  expect(ask(cluster, lagging, put(), other)).toMatchObject(committed)
  expect(cluster.node(leader).guard.figures, 'only the first node counts a request').toEqual([])
})
