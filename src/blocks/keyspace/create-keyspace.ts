import { equalBytes, text } from '../../foundation/bytes.ts'
import { checkNames, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import type { CallOptions, KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import {
  checkSettings,
  decodeSettings,
  encodeSettings,
  type KeyspaceSettings,
  settingsKey,
  type ValueType,
} from '../../ports/key-value/keyspace-settings.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { underReplication, type WeakenedKeyspace } from '../../ports/key-value/node-removal.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import {
  type Acknowledge,
  checkPrimarySettings,
  decodePlacement,
  decodePrimarySettings,
  type PrimarySettings,
  placementKey,
} from '../../ports/key-value/primary-settings.ts'
import {
  checkSplit,
  decodeSplit,
  encodeSplit,
  partitionsKey,
  type SplitSettings,
} from '../../ports/key-value/split-settings.ts'
import { absent } from '../../ports/key-value/version.ts'
import { type BlockContext, sleep } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'
import { checkKeyspace, encodeKey, keyspaceEnd, keyspacePrefix } from './key-codec.ts'

/** How a keyspace without a leader is kept. */
export interface LeaderlessOptions {
  readonly copy?: 'quorum'
  /** Nodes that keep each key, 3 unless given; in a smaller cluster all of them. */
  readonly copies?: number
  /** Nodes that have a write on their disks when it is acknowledged; 2 unless given. */
  readonly write?: number
  /** Nodes that answer a read; 2 unless given. With write + read above `copies`, a read finds what was acknowledged before it. */
  readonly read?: number
  /** Of two writes that did not know of each other the `newest` stays, or both as `siblings`; `newest` unless given. */
  readonly conflicts?: 'newest' | 'siblings'
  /** Values that merge, in place of `conflicts`: what all add to them counts. */
  readonly type?: ValueType
}

const optionNames: Names<LeaderlessOptions> = {
  copy: true,
  copies: true,
  write: true,
  read: true,
  conflicts: true,
  type: true,
}

/** How a keyspace is kept whose writes go to one node, its primary, and from there to the others. */
export interface PrimaryOptions {
  readonly copy: 'primary'
  /** Nodes that keep all of it, 3 unless given; in a smaller cluster all of them. */
  readonly copies?: number
  /**
   * Nodes that have a write on their disks when it is acknowledged, the primary included; 2 unless given. `all`: those that keep up,
   * two at least. With 1 the last writes can be lost with the primary.
   */
  readonly acknowledge?: Acknowledge
}

const primaryNames: Names<PrimaryOptions> = { copy: 'give primary', copies: true, acknowledge: true }

const ofLeaderless: Misplaced = {
  write: 'with a primary, acknowledge says how many nodes have a write',
  read: 'with a primary, reads ask that one',
  conflicts: 'a primary takes one write after the other, so there are none',
  type: 'values merge only where any node changes them: leave out copy',
}

/** How a keyspace is split over partitions, each of which has a leader of its own. */
export interface SplitOptions {
  /** `ring`: by a hash of the key, evenly. `range`: by the order of the keys. `list`: by what a key begins with. `directory`: the same, as `dure keyspace place` says later. */
  readonly split: SplitSettings['split']
  /** Of a ring; 8 by default. */
  readonly partitions?: number
  /** Of a range: the keys with which new partitions begin. */
  readonly at?: readonly string[]
  /** Of lists: beginnings of keys that lie together, such as `{ asia: ['KR', 'JP'] }` for `KR/seoul` and `JP/kyoto`. */
  readonly lists?: Readonly<Record<string, readonly string[]>>
  /** Keys that are equal up to this character lie together, so that they can be changed as one. `/` by default for lists and directories. */
  readonly until?: string
}

const splitNames: Names<SplitOptions> = { split: true, partitions: true, at: true, lists: true, until: true }

const PARTITIONS = 8

/** With what is not given. */
export function settingsFrom(
  options: LeaderlessOptions | SplitOptions | PrimaryOptions,
): AnyKeyspaceSettings {
  if ('split' in options) return splitSettingsFrom(options)
  return options.copy === 'primary' ? primarySettingsFrom(options) : leaderlessSettingsFrom(options)
}

function primarySettingsFrom(options: PrimaryOptions): PrimarySettings {
  checkNames('the options of a keyspace with a primary', options, primaryNames, ofLeaderless)
  const { copies = 3, acknowledge = Math.min(2, copies) } = options
  const settings = { copy: 'primary', copies, acknowledge } as const
  checkPrimarySettings(settings)
  return settings
}

function splitSettingsFrom(options: SplitOptions): SplitSettings {
  checkNames('the options of a keyspace that is split', options, splitNames)
  const { split, at, lists } = options
  const { partitions = split === 'ring' ? PARTITIONS : undefined } = options
  const { until = split === 'list' || split === 'directory' ? '/' : undefined } = options
  const settings: SplitSettings = {
    copy: 'consensus',
    split,
    ...(until !== undefined && { until }),
    ...(partitions !== undefined && { partitions }),
    ...(at !== undefined && { at }),
    ...(lists !== undefined && { lists }),
  }
  checkSplit(settings)
  return settings
}

function leaderlessSettingsFrom(options: LeaderlessOptions): KeyspaceSettings {
  checkNames('the options of a keyspace without a leader', options, optionNames, {
    acknowledge: 'give write, or copy primary as well',
  })
  const {
    copies = 3,
    write = Math.min(2, copies),
    read = Math.min(2, copies),
    conflicts = 'newest',
    type,
  } = options
  if (type !== undefined && options.conflicts !== undefined) {
    refuseArgument(
      `type is ${described(type)}, and conflicts is ${described(options.conflicts)}`,
      'give one of them: values of a type merge, so there are no conflicts',
    )
  }
  const rule = type === undefined ? { conflicts } : ({ conflicts: 'merge', type } as const)
  const settings = { copy: 'quorum', copies, write, read, ...rule } as const
  checkSettings(settings)
  return settings
}

/** The node that was asked hears of the new keyspace soon after it was made. */
const HEARD_MS_MAX = 2_000
/** The copies of one with a primary have to choose it. */
const CHOSEN_MS_MAX = 5_000
const ASK_AGAIN_MS = 20

/** How a keyspace is kept that is not kept as all others are. */
export type AnyKeyspaceSettings = KeyspaceSettings | SplitSettings | PrimarySettings

/**
 * Makes a keyspace that is kept without a leader, with a primary of its own, or split over several. It must be empty until then. If the cluster
 * has too few nodes for its replicas, a warning is logged and returned.
 *
 * Errors: `invalid` for settings that make no sense, or when there is one of that name with others; `unsupported` when the store cannot
 * keep one.
 */
export async function createKeyspace(
  context: BlockContext,
  name: string,
  settings: AnyKeyspaceSettings,
  options: CallOptions = {},
): Promise<WeakenedKeyspace | undefined> {
  const { store, runtime } = context
  checkKeyspace(name)
  const { copy } = settings
  if (store.guarantees[copy === 'consensus' ? 'partitions' : 'leaderless'] !== true) throw cannotKeep(copy)
  const value = settings.copy === 'consensus' ? encodeSplit(settings) : encodeSettings(settings)
  if (!(await isMade(store, name, value, options))) await make(store, name, value, options)
  const isServed = { consensus: hasPartitions, quorum: isLeaderless, primary: hasPrimary }[copy]
  const untilMs = runtime.clock.monotonicMs() + (copy === 'primary' ? CHOSEN_MS_MAX : HEARD_MS_MAX)
  while (!(await isServed(store, name, options))) {
    if (runtime.clock.monotonicMs() > untilMs) {
      await unmake(store, name, options)
      throw cannotKeep(copy)
    }
    await sleep(runtime, ASK_AGAIN_MS)
  }
  const weakened = await underReplicationOf(store, name, settings, options)
  if (weakened !== undefined) {
    const { keyspace, replicas, warning } = weakened
    logOf(context).warn({ event: 'too-few-replicas', where: `keyspace ${keyspace}`, replicas }, warning)
  }
  return weakened
}

/** Undefined if a keyspace has all the replicas that its settings ask for. */
export async function underReplicationOf(
  store: KeyValueStore,
  name: string,
  settings: AnyKeyspaceSettings,
  options?: CallOptions,
): Promise<WeakenedKeyspace | undefined> {
  if (settings.copy === 'consensus' || store.replicas === undefined) return undefined
  return underReplication(name, settings, await store.replicas(name, options))
}

/** Whether there is one that was made with these settings. Throws `invalid` when it has others. */
async function isMade(
  store: KeyValueStore,
  name: string,
  value: Uint8Array,
  options: CallOptions,
): Promise<boolean> {
  const found = await store.get(settingsKey(name), options)
  if (found.exists && !equalBytes(found.value, value)) {
    throw new DureError('invalid', `the keyspace ${name} was made with other settings: choose another name`)
  }
  return found.exists
}

async function make(
  store: KeyValueStore,
  name: string,
  value: Uint8Array,
  options: CallOptions,
): Promise<void> {
  const key = settingsKey(name)
  try {
    const result = await store.commit(
      {
        comparisons: [{ key, version: absent }],
        ranges: [{ from: keyspacePrefix(name), to: keyspaceEnd(name), rows: [] }],
        operations: [{ kind: 'put', key, value }],
      },
      options,
    )
    if (result.committed) return
  } catch (error) {
    // Somebody else has split it meanwhile, so its keys cannot be looked at together with its settings. What may work later is another matter:
    // some node is not up to date.
    if (!(error instanceof DureError) || error.code !== 'unsupported' || error.retryable) throw error
  }
  if (await isMade(store, name, value, options)) return
  throw new DureError('invalid', `the keyspace ${name} has keys already: choose another name`)
}

/** Unless it came about all the same. */
async function unmake(store: KeyValueStore, name: string, options: CallOptions): Promise<void> {
  await store.commit(
    {
      comparisons: [partitionsKey(name), placementKey(name)].map((key) => ({ key, version: absent })),
      operations: [{ kind: 'delete', key: settingsKey(name) }],
    },
    options,
  )
}

const ways = {
  consensus: 'split a keyspace over partitions',
  quorum: 'keep a keyspace without a leader',
  primary: 'give a keyspace a primary',
} as const

const cannotKeep = (copy: AnyKeyspaceSettings['copy']): DureError =>
  new DureError(
    'unsupported',
    `the store cannot ${ways[copy]}: that needs a cluster of Dure, all of whose nodes are up to date`,
  )

/** Each of them has a leader, and answers. */
async function hasPartitions(store: KeyValueStore, name: string, options: CallOptions): Promise<boolean> {
  const { exists } = await store.get(partitionsKey(name), options)
  if (!exists) return false
  const all = { from: keyspacePrefix(name), to: keyspaceEnd(name) }
  for await (const _ of store.range(all, { ...options, limit: 1 })) break
  return true
}

/** The leader of the cluster gives a keyspace its place, and its copies choose one of them. */
async function hasPrimary(store: KeyValueStore, name: string, options: CallOptions): Promise<boolean> {
  const found = await store.get(placementKey(name), options)
  return found.exists && decodePlacement(found.value).primary !== 0
}

/** A store that keeps it so refuses strong reads. */
async function isLeaderless(store: KeyValueStore, name: string, options: CallOptions): Promise<boolean> {
  try {
    await store.get(encodeKey(name, '-'), { ...options, consistency: 'strong' })
    return false
  } catch (error) {
    if (error instanceof DureError && error.code === 'unsupported') return true
    throw error
  }
}

/** The keyspaces that were made with settings, by their names. */
export async function createdKeyspaces(
  store: KeyValueStore,
  options: ReadOptions = {},
): Promise<ReadonlyMap<string, AnyKeyspaceSettings>> {
  const found = new Map<string, AnyKeyspaceSettings>()
  const prefix = settingsKey('')
  for await (const { key, value } of store.range(prefixRange(prefix), options)) {
    const settings = decodeMade(value)
    if (settings !== undefined) found.set(text(key.subarray(prefix.length)), settings)
  }
  return found
}

/** Undefined for a keyspace that was not made with settings. */
export async function settingsOf(
  store: KeyValueStore,
  name: string,
  options?: CallOptions,
): Promise<AnyKeyspaceSettings | undefined> {
  const { value } = await store.get(settingsKey(name), options)
  return value && decodeMade(value)
}

const decodeMade = (value: Uint8Array): AnyKeyspaceSettings | undefined =>
  decodeSettings(value) ?? decodeSplit(value) ?? decodePrimarySettings(value)
