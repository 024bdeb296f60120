import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { NAME_PATTERN } from '../../foundation/resource-name.ts'
import { INDEX_KEYSPACE } from '../key-value/change-marks.ts'
import { blockPermissions, consumerOf, publisherOf, RELAY_ELECTION } from './block-permissions.ts'
import { type Access, allows, keysWithPrefix, type Permission, rowsOf } from './permission.ts'

/**
 * The cluster operations that need a permission other than key access, each with the least privileged role that grants
 * it.
 */
export const operations = {
  view: { role: 'viewer', what: 'view the status of the nodes' },
  traces: { role: 'tracer', what: 'send traces' },
  members: { role: 'operator:members', what: 'change the members' },
  keyspaces: { role: 'operator:keyspaces', what: 'manage keyspaces' },
  faults: { role: 'operator:faults', what: 'cause faults' },
  backup: { role: 'operator:backup', what: 'take a backup' },
} as const
export type ClusterOperation = keyof typeof operations
const ALL = Object.keys(operations) as readonly ClusterOperation[]

/**
 * The privileges of a role: key permissions, cluster operations (`operates`), or unrestricted access (`administers`).
 */
export interface Role {
  readonly permissions: readonly Permission[]
  readonly operates?: readonly ClusterOperation[]
  readonly administers?: true
}

/**
 * Parses a role name.
 *
 * ```ts
 * roleOf('writer:accounts/*') // the whole keyspace
 * roleOf('reader:accounts/eu-*') // keys that begin with eu-
 * roleOf('publisher:orders') // publishing to one topic
 * ```
 *
 * Throws `invalid` for an unknown role. The message lists the common roles.
 */
export function roleOf(role: string): Role {
  if (role === 'administrator') return { permissions: [], operates: ALL, administers: true }
  const operates = ALL.filter((operation) => role === 'operator' || role === operations[operation].role)
  if (operates.length > 0) return { permissions: [], operates }
  if (Object.hasOwn(aliases, role))
    return { permissions: aliases[role]!.flatMap((one) => roleOf(one).permissions) }
  const split = role.indexOf(':')
  const [name, about] = split === -1 ? [role, ''] : [role.slice(0, split), role.slice(split + 1)]
  const permissions = about !== '' && Object.hasOwn(kinds, name) ? kinds[name]!(about) : undefined
  if (permissions === undefined)
    throw new DureError('invalid', `unknown role ${JSON.stringify(role)}: ${ROLES}`)
  return { permissions }
}

/** Parses the roles of a stored user. Roles that only a newer release knows are ignored, so they grant nothing. */
export function rolesOf(names: readonly string[]): readonly Role[] {
  const roles = names.flatMap((name) => {
    try {
      return [roleOf(name)]
    } catch {
      // `roleOf` throws only for a role that this release does not know.
      return []
    }
  })
  return upgradeRoles(names, roles)
}

/** Before `writer:+outbox/*` existed, a relay had `publisher:*` and the right to join the relays' election. */
function upgradeRoles(names: readonly string[], roles: readonly Role[]): readonly Role[] {
  const election = utf8(`+election\0${RELAY_ELECTION}\0`)
  const isRelay =
    names.includes('publisher:*') &&
    roles.some(({ permissions }) => permissions.some((one) => allows(one, 'write', election)))
  return isRelay ? [...roles, roleOf('writer:+outbox/*')] : roles
}

const ROLES =
  'use reader:accounts/* or writer:accounts/eu-* for keys, publisher:orders and consumer:orders for a topic, worker:mail for a queue, locker:deploy for locks and elections, viewer, operator, or administrator; run dure role list to see all roles'

const aliases: Readonly<Record<string, readonly string[]>> = {
  reserver: ['writer:+saga/dure-reserve'],
  // The `participant` role includes `reserver`, because a participating service also completes reservations left
  // unfinished by crashed processes.
  participant: ['reserver', 'writer:dure-holds/*'],
}

/** Parsers for the roles of the form `kind:argument`. Each returns undefined if the argument is invalid. */
const kinds: Readonly<Record<string, (about: string) => readonly Permission[] | undefined>> = {
  watcher: (keys) => keysOf(keys, 'watch'),
  reader: (keys) => keysOf(keys, 'read'),
  writer: (keys) => keysOf(keys, 'write'),
  publisher: publisherOf,
  consumer: consumerOf,
  worker: (queue) => [rowsOf('+queue', queue, 'write')],
  caller: (service) => [
    rowsOf('+service', service, 'read'),
    rowsOf('+instance', service, 'read'),
    rowsOf('+breaker', service, 'write'),
  ],
  // The role with which another cluster's nodes replicate a keyspace into this one. They also read this cluster's
  // settings for the link, to check that both sides agree.
  linker: (keyspace) =>
    /^[a-z][a-z0-9-]*$/.test(keyspace)
      ? [
          keysWithPrefix(`${keyspace}\0`, 'write'),
          rowsOf('+tag', keyspace, 'write'),
          rowsOf('+link', keyspace, 'read'),
        ]
      : undefined,
  locker: (name) => [
    rowsOf('+lock', name, 'write'),
    rowsOf('+election', name, 'write'),
    // Deadlock detection reads the waiters of all locks to find a cycle in the wait-for graph.
    rowsOf('+lock', '*', 'read'),
    rowsOf('+election', '*', 'read'),
  ],
}

const SPACE = new RegExp(`^(\\+?${NAME_PATTERN})/(.+)$`, 's')

/**
 * Parses a key pattern: a prefix (`accounts/eu-*`), one key (`accounts/alice`), all keyspaces (`*`), or the rows that a
 * block stores under a name (`+saga/trip`).
 */
function keysOf(keys: string, access: Access): readonly Permission[] | undefined {
  // A keyspace's index rows and priority table reveal data from the whole keyspace, so only a pattern that covers the
  // whole keyspace grants access to them.
  const internalRows = (prefix: string, from: string, to: string): Permission[] =>
    access === 'watch'
      ? []
      : [
          keysWithPrefix(`${INDEX_KEYSPACE}\0${prefix}`, access),
          { from: utf8(`+priority\0${from}`), to: utf8(`+priority\0${to}`), access },
        ]
  if (keys === '*') return [{ from: utf8('a'), to: utf8('{'), access }, ...internalRows('', 'a', '{')]
  const [, space, rest] = SPACE.exec(keys) ?? []
  if (space === undefined || rest === undefined) return undefined
  if (space.startsWith('+')) return isReserved(space) ? undefined : blockPermissions(space, rest, access)
  if (rest === '*')
    return [keysWithPrefix(`${space}\0`, access), ...internalRows(`${space}\0`, space, `${space}\x01`)]
  const own = rest.endsWith('*')
    ? keysWithPrefix(`${space}\0${rest.slice(0, -1)}`, access)
    : oneKey(`${space}\0${rest}`, access)
  // Every transaction compares the contention flag of the keyspaces that it writes, and tools look for unique indexes.
  const checked = [`+priority\0${space}\0`, `${INDEX_KEYSPACE}\0${space}\0defs`]
  return access === 'write' ? [own, ...checked.map((key) => oneKey(key, 'read'))] : [own]
}

function oneKey(key: string, access: Access): Permission {
  return { from: utf8(key), to: utf8(`${key}\0`), access }
}

/**
 * Whether this is a system keyspace that no role's key pattern may grant access to. These keyspaces control other
 * users' permissions and where their data is stored.
 */
const isReserved = (space: string): boolean => RESERVED.includes(space)
const RESERVED = [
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
