import { utf8 } from '../../foundation/bytes.ts'
import { escapeColons } from '../../foundation/resource-name.ts'
import { blobKeyspace } from '../key-value/blob-keys.ts'
import { type Access, keysWithPrefix, type Permission, rowsOf } from './permission.ts'

export const RELAY_ELECTION = 'dure-outbox'

/** Retention reads the checkpoints of all projections. The range omits their errors (`+name`), which may quote events. */
export const PROJECTION_CHECKPOINTS = { from: utf8('+projection\0,'), to: utf8('+projection\x01') }
const readCheckpoints: Permission = { ...PROJECTION_CHECKPOINTS, access: 'read' }

export const publisherOf = (topic: string): readonly Permission[] => [
  rowsOf('+topic', topic, 'append'),
  // For a topic kept in Kafka, a publisher appends to the topic's outbox in the store, from which events are relayed.
  rowsOf('+topic', `+${topic}`, 'append'),
  // A publisher writes the topic's idempotency keys and its schema.
  rowsOf('+published', topic, 'write'),
  // A publisher writes these rows to ask the cluster's leader to enforce the topic's retention time (`keepMs`).
  rowsOf('+retention', topic, 'write'),
  rowsOf('+keep', topic, 'write'),
]

export const consumerOf = (topic: string): readonly Permission[] => [
  rowsOf('+topic', topic, 'read'),
  rowsOf('+group', topic, 'write'),
  readCheckpoints,
]

/**
 * Returns the permissions of a role for one building block, such as `reader:+saga/trip` for the saga `trip`. They cover
 * the block's own rows, and the rows of the blocks that it uses internally, such as a saga's queue.
 */
export function blockPermissions(space: string, name: string, access: Access): readonly Permission[] {
  return [rowsOf(space, name, access), ...(dependencies[space]?.(name, access) ?? [])]
}

const dependencies: Readonly<Record<string, (name: string, access: Access) => readonly Permission[]>> = {
  '+topic': (name, access) => [
    ...['+group', '+published', '+keep'].map((space) => rowsOf(space, name, access)),
    ...(access === 'watch' ? [] : [readCheckpoints]),
  ],
  '+outbox': (name, access) => [
    rowsOf('+topic', `+${name}`, access),
    // Only the wildcard role (`+outbox/*`) may run for election as the outbox relay, because the elected relay
    // publishes the events of every topic.
    ...(name === '*' ? [rowsOf('+election', RELAY_ELECTION, access)] : []),
  ],
  // Each version of a saga has an internal queue, such as `+trip:1`.
  '+saga': (name, access) => [rowsOf('+queue', `+${withSuffixes(escapeColons(name), ':')}`, access)],
  '+schedule': (name, access) => [rowsOf('+election', `schedule/${name}`, access)],
  // An event store also needs access to the topic of the same name, to which it publishes its events.
  '+stream': (name, access) =>
    access === 'write'
      ? [
          rowsOf('+topic', name, 'append'),
          rowsOf('+published', name, 'write'),
          rowsOf('+priority\0+stream', name, 'write'),
          ...consumerOf(name),
        ]
      : blockPermissions('+topic', name, access),
  '+projection': (name, access) => [
    rowsOf('+election', `projection/${withSuffixes(name, '/')}`, access),
    rowsOf('+projection', `+${name}`, access),
    ...versionsOf(name, access),
  ],
  '+limiter': (name, access) => [rowsOf('+priority\0+limiter', name, access)],
  '+blob': (name, access) => [keysWithPrefix(blobKeyspace(withSuffixes(name, '\0').slice(0, -1)), access)],
  '+service': (name, access) => [rowsOf('+instance', name, access), rowsOf('+breaker', name, access)],
  '+two-phase': (name, access) => (name === '*' ? [rowsOf('+election', 'dure-databases/*', access)] : []),
  // A role for a sharded database needs the status rows of its shards. Those rows are keyed by each shard's address
  // rather than by `name`, so the role covers the status rows of all databases.
  '+shards': (name, access) => [
    rowsOf('+lock', `databases/${name}`, access),
    rowsOf('+database', '*', access),
  ],
}

/**
 * Returns a name pattern that matches `name`, then the separator, then anything. A name that ends in `*` is returned as
 * it is.
 */
const withSuffixes = (name: string, separator: string): string =>
  name.endsWith('*') ? name : `${name}${separator}*`

/** Matches the keyspaces of a projection: `totals-v1` and `totals-v2`, but not `totals-v2-copy` or `totals-vip`. */
function versionsOf(name: string, access: Access): Permission[] {
  const isPrefix = name.endsWith('*')
  const prefix = isPrefix ? name.slice(0, -1) : name
  const range = prefix === '' ? { from: utf8('a'), to: utf8('{'), access } : keysWithPrefix(prefix, access)
  // The key range already checks the prefix, so the regular expression skips the prefix's characters and checks only
  // the version suffix.
  const keyspaces = new RegExp(`^.{${prefix.length}${isPrefix ? ',' : ''}}-v\\d+$`)
  return [range, keysWithPrefix(`+priority\0${prefix}`, access)].map((keys) => ({ ...keys, keyspaces }))
}
