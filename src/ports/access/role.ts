import { prefixEnd, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'

/** Each includes those before it. */
const ACCESSES = ['watch', 'read', 'write'] as const
export type Access = (typeof ACCESSES)[number]

export const includesAccess = (given: Access, needed: Access): boolean =>
  ACCESSES.indexOf(given) >= ACCESSES.indexOf(needed)

/** What somebody may do to the keys with `from` <= key < `to`. */
export interface Permission {
  readonly from: Uint8Array
  readonly to: Uint8Array
  readonly access: Access
}

/** What can be allowed besides keys, with the smallest role that allows it. */
export const operations = {
  view: { role: 'viewer', what: 'see how the nodes are' },
  traces: { role: 'tracer', what: 'send traces' },
  members: { role: 'operator:members', what: 'change the members' },
  keyspaces: { role: 'operator:keyspaces', what: 'look after keyspaces' },
  faults: { role: 'operator:faults', what: 'cause faults' },
  backup: { role: 'operator:backup', what: 'take a backup' },
} as const
export type ClusterOperation = keyof typeof operations
const ALL = Object.keys(operations) as readonly ClusterOperation[]

/** What a role allows. Beyond keys, operators look after the cluster, and administrators may do everything. */
export interface Role {
  readonly permissions: readonly Permission[]
  readonly operates?: readonly ClusterOperation[]
  readonly administers?: true
}

/**
 * Reads a role as people write it.
 *
 * ```ts
 * roleOf('writer:accounts/*') // all of a keyspace
 * roleOf('reader:accounts/eu-*') // keys that begin with eu-
 * roleOf('publisher:orders') // to a topic
 * ```
 *
 * Errors: `invalid`, which says what there is.
 */
export function roleOf(role: string): Role {
  if (role === 'administrator') return { permissions: [], operates: ALL, administers: true }
  const operates = ALL.filter((operation) => role === 'operator' || role === operations[operation].role)
  if (operates.length > 0) return { permissions: [], operates }
  const split = role.indexOf(':')
  const [name, about] = split === -1 ? [role, ''] : [role.slice(0, split), role.slice(split + 1)]
  const permissions = Object.hasOwn(kinds, name) ? kinds[name as keyof typeof kinds](about) : undefined
  if (permissions === undefined || permissions.includes(undefined)) {
    throw new DureError('invalid', `there is no role ${JSON.stringify(role)}: ${ROLES}`)
  }
  return { permissions: permissions as readonly Permission[] }
}

const ROLES =
  'give reader:accounts/* or writer:accounts/eu-* for keys, publisher:orders and consumer:orders for a topic, worker:mail for a queue, locker:deploy for locks and elections, viewer, operator, or administrator; dure role list has all'

/** Undefined stands for words that mean nothing. */
const kinds = {
  watcher: (keys: string) => [keysOf(keys, 'watch')],
  reader: (keys: string) => [keysOf(keys, 'read')],
  writer: (keys: string) => [keysOf(keys, 'write')],
  publisher: (topic: string) => [
    rowsOf('+topic', topic, 'write'),
    rowsOf('+published', topic, 'write'),
    // What all groups have done may be removed, once it is as old as the topic says.
    rowsOf('+group', topic, 'read'),
    // Where events wait for a topic that is kept elsewhere, and how far they were passed on.
    rowsOf('+topic', topic && `+${topic}`, 'write'),
    rowsOf('+outbox', topic, 'write'),
  ],
  consumer: (topic: string) => [rowsOf('+topic', topic, 'read'), rowsOf('+group', topic, 'write')],
  worker: (queue: string) => [rowsOf('+queue', queue, 'write')],
  locker: (name: string) => [
    rowsOf('+lock', name, 'write'),
    rowsOf('+election', name, 'write'),
    // Who waits for whom, to find a circle.
    rowsOf('+lock', '*', 'read'),
    rowsOf('+election', '*', 'read'),
  ],
} satisfies Readonly<Record<string, (about: string) => readonly (Permission | undefined)[]>>

const SPACE = /^(\+?[a-z][a-z0-9-]{0,62})\/(.+)$/s

/** `accounts/eu-*`, `accounts/alice`, `*` for all keyspaces; `+saga/trip` for what a block keeps under a name. */
function keysOf(keys: string, access: Access): Permission | undefined {
  if (keys === '*') return { from: utf8('a'), to: utf8('{'), access }
  const [, space, rest] = SPACE.exec(keys) ?? []
  if (space === undefined || rest === undefined) return undefined
  if (space.startsWith('+')) return isOwn(space) ? undefined : rowsOf(space, rest, access)
  if (rest.endsWith('*')) return beginningWith(`${space}\0${rest.slice(0, -1)}`, access)
  const from = utf8(`${space}\0${rest}`)
  return { from, to: utf8(`${space}\0${rest}\0`), access }
}

/** Who writes there decides what others may do, or where their data goes. */
const isOwn = (space: string): boolean => OWN.includes(space)
const OWN = [
  '+user',
  '+first-user',
  '+once-of',
  '+keyspace',
  '+audit',
  '+partitions',
  '+primary',
  '+link',
  '+intent',
  '+reader',
  '+transaction',
  '+shared',
  '+sharing',
]

/** What a block keeps under a name, or under all names that begin with it. */
function rowsOf(space: string, name: string, access: Access): Permission | undefined {
  if (name === '') return undefined
  if (name.endsWith('*')) return beginningWith(`${space}\0${name.slice(0, -1)}`, access)
  return { from: utf8(`${space}\0${name}`), to: utf8(`${space}\0${name}\x01`), access }
}

const beginningWith = (beginning: string, access: Access): Permission => {
  const from = utf8(beginning)
  return { from, to: prefixEnd(from)!, access }
}
