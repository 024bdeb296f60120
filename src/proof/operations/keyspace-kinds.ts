import { sleep } from '../../blocks/core/block-context.ts'
import {
  type AnyKeyspaceSettings,
  type LeaderlessOptions,
  type PrimaryOptions,
  type SplitOptions,
  settingsFrom,
} from '../../blocks/keyspace/create-keyspace.ts'
import {
  type KeyspaceSettings,
  usesSloppyQuorum,
  type ValueType,
} from '../../ports/cluster/keyspace-settings.ts'
import type { SplitSettings } from '../../ports/cluster/split-settings.ts'
import type { DataKind } from './data-kind.ts'

/** A kind of keyspace, with what is needed to find its writes in a node's tables. */
export interface KeyspaceKind extends DataKind {
  /** Absent for the default keyspace, which is on every member. */
  readonly settings?: AnyKeyspaceSettings
  keyOf(id: number): string
  /** Whether the values of the key (none, one, or several siblings) contain write number `id` exactly once. */
  shows(values: readonly unknown[], id: number): boolean
}

type Access = Pick<KeyspaceKind, 'write' | 'remove' | 'keyOf' | 'shows'>
type Options = LeaderlessOptions | PrimaryOptions | SplitOptions

/** Every kind of data is created at the same time, so each creation may wait for all the others. */
export const CREATE_TIMEOUT_MS = 30_000
/**
 * The number of writes that share one counter. Each write adds a different power of 4, and so owns one base-4 digit of
 * the total. That digit is the number of times that the write was applied.
 */
const DIGITS_PER_COUNTER = 20

/**
 * The key of write number `id`. The prefixes `a`, `d` and `x` spread the keys over the partitions of the range- and
 * list-partitioned keyspaces below.
 */
const keyOf = (id: number): string => `${'adx'[id % 3]}/${id}`
export const isDeleted = (id: number): boolean => id % 5 === 4

/** Writes and verifies plain values. Every fifth key is deleted right after it is written, and must stay deleted. */
const values: Access = {
  async write({ dure }, name, id) {
    await dure.keyspace(name).put(keyOf(id), id)
    if (isDeleted(id)) await dure.keyspace(name).delete(keyOf(id))
  },
  remove: ({ dure }, name, id) => dure.keyspace(name).delete(keyOf(id)),
  keyOf,
  shows: ([value], id) => value === (isDeleted(id) ? undefined : id),
}

const TTL_MS = 500

/** Removes every other key by writing it again with a TTL. Neither that value nor the permanent one may come back. */
const expiringValues: Access = {
  ...values,
  async remove(application, name, id) {
    if (id % 2 === 0) return values.remove!(application, name, id)
    await application.dure.keyspace(name).put(keyOf(id), id, { ttlMs: TTL_MS })
    return sleep(application.runtime, 2 * TTL_MS)
  },
}

const siblings: Access = {
  async write({ dure }, name, id) {
    const keyspace = dure.keyspace(name)
    const replaces = await keyspace.get(keyOf(id))
    for (const value of ['left', 'right']) await keyspace.put(keyOf(id), value, { replaces })
  },
  async remove({ dure }, name, id) {
    const keyspace = dure.keyspace(name)
    await keyspace.delete(keyOf(id), { replaces: await keyspace.get(keyOf(id)) })
  },
  keyOf,
  shows: (found) => found.includes('left') && found.includes('right'),
}

const counterOf = (id: number): string => String(Math.floor(id / DIGITS_PER_COUNTER))
const amountOf = (id: number): number => 4 ** (id % DIGITS_PER_COUNTER)

const counters: Access = {
  write: ({ dure }, name, id) =>
    dure.keyspace(name).update(counterOf(id), (count) => count.add(amountOf(id))),
  keyOf: counterOf,
  shows: ([total = 0], id) => Math.floor((total as number) / amountOf(id)) % 4 === 1,
}

const sets: Access = {
  write: ({ dure }, name, id) => dure.keyspace(name).update(`${id % 3}`, (set) => set.add(keyOf(id))),
  remove: ({ dure }, name, id) => dure.keyspace(name).update(`${id % 3}`, (set) => set.delete(keyOf(id))),
  keyOf: (id) => `${id % 3}`,
  shows: ([members = []], id) => (members as string[]).includes(keyOf(id)),
}

const withReads = (access: Access): Access & Pick<DataKind, 'has'> => ({
  ...access,
  async has({ dure }, name, id) {
    const entry = await dure.keyspace(name).get(access.keyOf(id))
    if (!entry.exists) return access.shows([], id)
    return access.shows(access === siblings ? (entry.siblings ?? []) : [entry.value], id)
  },
})

function created(name: string, options: Options, access: Access): KeyspaceKind {
  const settings = settingsFrom(options)
  const flags = Object.entries(options).filter(([, value]) => typeof value !== 'object')
  return {
    name,
    title: `keyspace \`${flags.map(([flag, value]) => `--${flag} ${value}`).join(' ')}\``,
    create: ({ dure }, keyspace) => dure.createKeyspace(keyspace, options, { timeoutMs: CREATE_TIMEOUT_MS }),
    settings,
    ...withReads(access),
    hasSingleReplicaWrites:
      ('write' in settings && settings.write === 1) ||
      ('acknowledge' in settings && settings.acknowledge === 1),
    // With a sloppy quorum, reads may be stale for a while: a fallback node hands off its hinted writes only some time
    // after the replica is back.
    isEventual: settings.copy === 'quorum' && usesSloppyQuorum(settings),
  }
}

/**
 * The names of all keyspace variants, derived from the settings types. If a variant is added to those types, the type
 * check fails until `variants` below has test data for it.
 */
type Variant =
  | Exclude<AnyKeyspaceSettings['copy'], 'consensus' | 'quorum'>
  | SplitSettings['split']
  | Exclude<KeyspaceSettings['conflicts'], 'merge'>
  | ValueType

const variants: Readonly<Record<Variant, readonly [KeyspaceKind, ...KeyspaceKind[]]>> = {
  ring: [created('ring', { split: 'ring', partitions: 2 }, values)],
  range: [created('range', { split: 'range', at: ['m'] }, values)],
  list: [created('list', { split: 'list', lists: { first: ['a'] } }, values)],
  directory: [created('directory', { split: 'directory' }, values)],
  newest: [
    created('newest', { conflicts: 'newest' }, expiringValues),
    created('write-one', { write: 1, read: 1 }, expiringValues),
    created('quorum-single', { copies: 1 }, values),
  ],
  siblings: [created('siblings', { conflicts: 'siblings' }, siblings)],
  counter: [
    created('counter', { type: 'counter' }, counters),
    created('counter-single', { type: 'counter', copies: 1 }, counters),
  ],
  set: [created('set', { type: 'set' }, sets)],
  primary: [
    created('primary-all', { copy: 'primary', acknowledge: 'all' }, values),
    created('primary-three', { copy: 'primary', acknowledge: 3 }, values),
    created('primary-two', { copy: 'primary', acknowledge: 2 }, values),
    created('primary-one', { copy: 'primary', acknowledge: 1 }, values),
    created('primary-single', { copy: 'primary', copies: 1 }, values),
  ],
}

export const keyspaceKinds: readonly KeyspaceKind[] = [
  { name: 'strong', title: 'default keyspace', ...withReads(values) },
  ...Object.values(variants).flat(),
]
