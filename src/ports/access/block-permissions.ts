import { utf8 } from '../../foundation/bytes.ts'
import { type Access, keysWithPrefix, type Permission, rowsOf } from './permission.ts'

export const RELAY_ELECTION = 'dure-outbox'

export const publisherOf = (topic: string): readonly Permission[] => [
  rowsOf('+topic', topic, 'append'),
  // The outbox of a topic that is kept in Kafka.
  rowsOf('+topic', `+${topic}`, 'append'),
  // Idempotency keys and the schema.
  rowsOf('+published', topic, 'write'),
  // A publisher asks the leader to apply `keepMs`.
  rowsOf('+retention', topic, 'write'),
]

export const consumerOf = (topic: string): readonly Permission[] => [
  rowsOf('+topic', topic, 'read'),
  rowsOf('+group', topic, 'write'),
]

/**
 * Returns the permissions of a role such as `reader:+saga/trip`: access to the block's rows under that name, and to the
 * rows of the other blocks that it is built on.
 */
export function blockPermissions(space: string, name: string, access: Access): readonly Permission[] {
  return [rowsOf(space, name, access), ...(dependencies[space]?.(name, access) ?? [])]
}

const dependencies: Readonly<Record<string, (name: string, access: Access) => readonly Permission[]>> = {
  '+topic': (name, access) => ['+group', '+published'].map((space) => rowsOf(space, name, access)),
  '+outbox': (name, access) => [
    rowsOf('+topic', `+${name}`, access),
    // The elected relay serves all topics, so a role for some of them must not make its user a candidate.
    ...(name === '*' ? [rowsOf('+election', RELAY_ELECTION, access)] : []),
  ],
  // Each version of a saga has an internal queue, such as `+trip:1`.
  '+saga': (name, access) => [rowsOf('+queue', `+${withSuffixes(name, ':')}`, access)],
  '+schedule': (name, access) => [rowsOf('+election', `schedule/${name}`, access)],
  // An event store publishes to the topic of the same name.
  '+stream': (name, access) =>
    access === 'write'
      ? [rowsOf('+topic', name, 'append'), rowsOf('+published', name, 'write'), ...consumerOf(name)]
      : blockPermissions('+topic', name, access),
  '+projection': (name, access) => [
    rowsOf('+election', `projection/${withSuffixes(name, '/')}`, access),
    versionsOf(name, access),
  ],
  '+service': (name, access) => [rowsOf('+breaker', name, access)],
  '+two-phase': (name, access) => (name === '*' ? [rowsOf('+election', 'dure-databases/*', access)] : []),
  // Each shard is a replicated database, which reports its servers under its address.
  '+shards': (name, access) => [
    rowsOf('+lock', `databases/${name}`, access),
    rowsOf('+database', '*', access),
  ],
}

/** A pattern for `name`, the separator, and anything after it. */
const withSuffixes = (name: string, separator: string): string =>
  name.endsWith('*') ? name : `${name}${separator}*`

/** Matches the keyspaces of a projection: `totals-v1` and `totals-v2`, but not `totals-v2-copy` or `totals-vip`. */
function versionsOf(name: string, access: Access): Permission {
  const isPrefix = name.endsWith('*')
  const prefix = isPrefix ? name.slice(0, -1) : name
  const range = prefix === '' ? { from: utf8('a'), to: utf8('{'), access } : keysWithPrefix(prefix, access)
  // The key range already checks the prefix, so the pattern only skips that many characters.
  return { ...range, keyspaces: new RegExp(`^.{${prefix.length}${isPrefix ? ',' : ''}}-v\\d+$`) }
}
