import { throwAfterChange } from '../../foundation/after-change.ts'
import { equalBytes, text } from '../../foundation/bytes.ts'
import { checkNames, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import {
  checkSettings,
  decodeSettings,
  encodeSettings,
  type KeyspaceSettings,
  settingsKey,
  type ValueType,
} from '../../ports/cluster/keyspace-settings.ts'
import { underReplication, type WeakenedKeyspace } from '../../ports/cluster/node-removal.ts'
import {
  type Acknowledge,
  checkPrimarySettings,
  decodePlacement,
  decodePrimarySettings,
  type PrimarySettings,
  placementKey,
} from '../../ports/cluster/primary-settings.ts'
import {
  checkSplit,
  decodeSplit,
  encodeSplit,
  partitionsKey,
  type SplitSettings,
} from '../../ports/cluster/split-settings.ts'
import { IndexKeys } from '../../ports/key-value/change-marks.ts'
import type { CallOptions, KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { decodeRemoval, describeRemoval, removalKey } from '../../ports/key-value/keyspace-removal.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { absent } from '../../ports/key-value/version.ts'
import { type BlockContext, sleep } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'
import { checkKeyspace, encodeKey, keyspaceEnd, keyspacePrefix } from './key-codec.ts'

/** Settings of a keyspace with leaderless (quorum) replication. */
export interface LeaderlessOptions {
  /** Selects leaderless replication. It may be omitted. */
  readonly copy?: 'quorum'
  /** The number of replicas of each key (default 3). A smaller cluster uses all its nodes. */
  readonly copies?: number
  /** The write quorum: how many replicas have a write on disk before it is acknowledged (default: a majority). */
  readonly write?: number
  /**
   * The read quorum (default: a majority). If `write + read` exceeds `copies`, a read sees all writes acknowledged before
   * it. With siblings, counters and sets it can miss writes that were made while replicas were unreachable (sloppy quorum).
   */
  readonly read?: number
  /** How concurrent writes are resolved: the `newest` wins (the default), or all are kept as `siblings`. */
  readonly conflicts?: 'newest' | 'siblings'
  /** Stores counters or sets (CRDTs), which merge concurrent updates. It cannot be combined with `conflicts`. */
  readonly type?: ValueType
}

const optionNames: Names<LeaderlessOptions> = {
  copy: 'string',
  copies: true,
  write: true,
  read: true,
  conflicts: true,
  type: true,
}

/** Settings of a keyspace with primary-replica replication: writes go to one node, which forwards them to the others. */
export interface PrimaryOptions {
  /** Selects primary-replica replication. */
  readonly copy: 'primary'
  /** The number of replicas (default 3). Each holds the whole keyspace. A smaller cluster uses all its nodes. */
  readonly copies?: number
  /**
   * How many replicas, including the primary, have a write on disk before it is acknowledged (default 2). `all` means
   * all in-sync replicas, and at least two. With 1, the latest writes can be lost if the primary fails.
   */
  readonly acknowledge?: Acknowledge
}

const primaryNames: Names<PrimaryOptions> = { copy: 'set it to primary', copies: true, acknowledge: true }

const leaderlessOnly: Misplaced = {
  write: 'with a primary, use acknowledge to set how many replicas must have a write',
  read: 'with a primary, there is no read quorum: reads go to the primary',
  conflicts: 'a primary serializes writes, so there are no conflicts',
  type: 'counters and sets need a leaderless keyspace: omit copy',
}

/** Settings of a partitioned keyspace. Each partition has its own leader. */
export interface SplitOptions {
  /**
   * How keys are assigned to partitions. `ring`: evenly, by consistent hashing. `range`: by key order. `list`: by key
   * prefix. `directory`: by key prefix, as assigned later with `dure keyspace place`.
   */
  readonly split: SplitSettings['split']
  /** For `ring`: the number of partitions (default 8). */
  readonly partitions?: number
  /** For `range`: the keys at which a new partition starts. */
  readonly at?: readonly string[]
  /** For `list`: the prefixes of each partition, such as `{ asia: ['KR', 'JP'] }` for `KR/seoul` and `JP/kyoto`. */
  readonly lists?: Readonly<Record<string, readonly string[]>>
  /**
   * The delimiter that ends the partition key. Keys with the same text before it share a partition, so they can be
   * changed atomically. The default is `/` for `list` and `directory`.
   */
  readonly until?: string
}

const splitNames: Names<SplitOptions> = { split: true, partitions: true, at: true, lists: true, until: true }
/**
 * Options that require `split`, each with the advice for its error message. Without `split` they are rejected, because
 * the caller would otherwise get an unpartitioned keyspace with different guarantees.
 */
const splitOnly = {
  partitions: 'also set split to ring',
  at: 'also set split to range',
  lists: 'also set split to list',
}

const PARTITIONS = 8

/** Validates the options and fills in the defaults. */
export function settingsFrom(
  options: LeaderlessOptions | SplitOptions | PrimaryOptions,
): AnyKeyspaceSettings {
  if ('split' in options) return splitSettingsFrom(options)
  return options.copy === 'primary' ? primarySettingsFrom(options) : leaderlessSettingsFrom(options)
}

function primarySettingsFrom(options: PrimaryOptions): PrimarySettings {
  checkNames('the options of a keyspace with a primary', options, primaryNames, {
    ...leaderlessOnly,
    ...splitOnly,
  })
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
    acknowledge: 'use write, or also set copy to primary',
    ...splitOnly,
  })
  const { copies = 3, conflicts = 'newest', type } = options
  const majority = Math.floor(copies / 2) + 1
  const { write = majority, read = majority } = options
  if (type !== undefined && options.conflicts !== undefined) {
    refuseArgument(
      `type is ${described(type)}, and conflicts is ${described(options.conflicts)}`,
      'set only one of them: counters and sets merge, so there are no conflicts',
    )
  }
  const rule = type === undefined ? { conflicts } : ({ conflicts: 'merge', type } as const)
  const settings = { copy: 'quorum', copies, write, read, ...rule } as const
  checkSettings(settings)
  return settings
}

/** Takes the quorums that the options omit from the existing keyspace, so that only the given ones are compared. */
export async function withStoredQuorums(
  store: KeyValueStore,
  name: string,
  options: LeaderlessOptions | SplitOptions | PrimaryOptions,
  call?: CallOptions,
): Promise<AnyKeyspaceSettings> {
  const settings = settingsFrom(options)
  const { write, read } = options as LeaderlessOptions
  if (settings.copy !== 'quorum' || store.guarantees.leaderless !== true) return settings
  if (write !== undefined && read !== undefined) return settings
  checkKeyspace(name)
  // Any node may respond, so that a service can start during a network partition.
  const keys = [settingsKey(name), removalKey(name)]
  const [found, removal] = (await store.getMany?.(keys, { ...call, consistency: 'eventual' })) ?? []
  const stored = found?.exists && !removal?.exists ? decodeSettings(found.value) : undefined
  if (stored?.copies !== settings.copies) return settings
  return { ...settings, write: write ?? stored.write, read: read ?? stored.read }
}

/**
 * How long the cluster may take to serve a new keyspace. It allows for leader elections and slow disks.
 * A longer `timeoutMs` extends it.
 */
const READY_MS_MAX = 30_000
const POLL_MS = 20

/** The settings of a keyspace that does not use the default replication. */
export type AnyKeyspaceSettings = KeyspaceSettings | SplitSettings | PrimarySettings

/**
 * Creates a leaderless, primary-replica or partitioned keyspace, which must not have any keys yet. If the cluster has
 * too few nodes for its replicas, a warning is logged and returned.
 *
 * Throws `invalid` for invalid settings, or if the keyspace exists with other settings. Throws `unsupported` if the
 * store does not support this kind of keyspace.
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
  if (store.guarantees[copy === 'consensus' ? 'partitions' : 'leaderless'] !== true)
    throw unsupportedError(copy)
  const value = settings.copy === 'consensus' ? encodeSplit(settings) : encodeSettings(settings)
  if (await isAlreadyCreated(store, name, { copy, value }, options))
    return warnOfUnderReplication(context, name, settings, options)
  await refuseDuringRemoval(store, name, options)
  if (!(await existsWithSettings(store, name, value, options)))
    await writeSettings(store, name, value, options)
  const explain = throwAfterChange(
    (reason) =>
      `the settings of the keyspace ${name} are stored, but it may not be ready: ${reason}. Create it again with the same settings`,
  )
  const isServed = { consensus: hasPartitions, quorum: isLeaderless, primary: hasPrimary }[copy]
  const readyMs = Math.max(READY_MS_MAX, options.timeoutMs ?? 0)
  const untilMs = runtime.clock.monotonicMs() + readyMs
  while (!(await isServed(store, name, options).catch(explain))) {
    if (runtime.clock.monotonicMs() > untilMs) {
      explain(
        new DureError('timeout', `its replicas did not start within ${readyMs} ms`, { retryable: true }),
      )
    }
    await sleep(runtime, POLL_MS)
  }
  return warnOfUnderReplication(context, name, settings, options).catch(explain)
}

/**
 * Whether one node knows the keyspace with the encoded settings `value`, and with its partitions or its primary. This
 * needs no majority, so a service can start during a network partition. The node may lag, but it cannot have missed a
 * completed deletion, which waits for every member.
 */
async function isAlreadyCreated(
  store: KeyValueStore,
  name: string,
  { copy, value }: { readonly copy: AnyKeyspaceSettings['copy']; readonly value: Uint8Array },
  options: CallOptions,
): Promise<boolean> {
  if (store.getMany === undefined) return false
  const assignmentKeys = { quorum: [], consensus: [partitionsKey(name)], primary: [placementKey(name)] }[copy]
  const keys = [settingsKey(name), removalKey(name), ...assignmentKeys]
  const [settings, removal, assignment] = await store.getMany(keys, { ...options, consistency: 'eventual' })
  if (!settings?.exists || !equalBytes(settings.value, value) || removal?.exists) return false
  if (copy === 'quorum') return true
  if (!assignment?.exists) return false
  return copy === 'consensus' || decodePlacement(assignment.value).primary !== 0
}

async function warnOfUnderReplication(
  context: BlockContext,
  name: string,
  settings: AnyKeyspaceSettings,
  options: CallOptions,
): Promise<WeakenedKeyspace | undefined> {
  const weakened = await underReplicationOf(context.store, name, settings, options)
  if (weakened !== undefined) {
    const { keyspace, replicas, warning } = weakened
    logOf(context).warn({ event: 'too-few-replicas', where: `keyspace ${keyspace}`, replicas }, warning)
  }
  return weakened
}

/**
 * Describes how a keyspace is under-replicated. Returns undefined if it has all the replicas that its settings require.
 */
export async function underReplicationOf(
  store: KeyValueStore,
  name: string,
  settings: AnyKeyspaceSettings,
  options?: CallOptions,
): Promise<WeakenedKeyspace | undefined> {
  if (settings.copy === 'consensus' || store.replicas === undefined) return undefined
  return underReplication(name, settings, await store.replicas(name, options))
}

async function refuseDuringRemoval(store: KeyValueStore, name: string, options: CallOptions): Promise<void> {
  const { value } = await store.get(removalKey(name), options)
  const record = value && decodeRemoval(value)
  if (record !== undefined)
    throw new DureError('unavailable', describeRemoval(name, record), { retryable: true })
}

/** Returns whether the keyspace exists with these settings. Throws `invalid` if it exists with others. */
async function existsWithSettings(
  store: KeyValueStore,
  name: string,
  value: Uint8Array,
  options: CallOptions,
): Promise<boolean> {
  const found = await store.get(settingsKey(name), options)
  if (found.exists && !equalBytes(found.value, value)) {
    throw new DureError(
      'invalid',
      `the keyspace ${name} was created with other settings: choose another name, or delete it first`,
    )
  }
  return found.exists
}

async function writeSettings(
  store: KeyValueStore,
  name: string,
  value: Uint8Array,
  options: CallOptions,
): Promise<void> {
  const key = settingsKey(name)
  try {
    const result = await store.commit(
      {
        comparisons: [
          { key, version: absent },
          { key: new IndexKeys(name).definitions, version: absent },
        ],
        ranges: [{ from: keyspacePrefix(name), to: keyspaceEnd(name), rows: [] }],
        operations: [{ kind: 'put', key, value }],
      },
      options,
    )
    if (result.committed) return
    if (result.found[1] !== absent) {
      const advice = 'choose another name, or remove them with dropIndex'
      throw new DureError(
        'invalid',
        `the keyspace ${name} has indexes, which this kind cannot have: ${advice}`,
      )
    }
  } catch (error) {
    // A non-retryable `unsupported` error means that another client has just created this keyspace with partitions, so
    // one commit can no longer span its keys and its settings. Ignore it, and check the stored settings below. A
    // retryable `unsupported` error means that a node has not been upgraded yet, and is rethrown.
    if (!(error instanceof DureError) || error.code !== 'unsupported' || error.retryable) throw error
  }
  if (await existsWithSettings(store, name, value, options)) return
  throw new DureError('invalid', `the keyspace ${name} has keys already: choose another name`)
}

const actions = {
  consensus: 'split a keyspace over partitions',
  quorum: 'keep a keyspace without a leader',
  primary: 'give a keyspace a primary',
} as const

const unsupportedError = (copy: AnyKeyspaceSettings['copy']): DureError =>
  new DureError('unsupported', `the store cannot ${actions[copy]}: that needs a Dure cluster`)

/** Returns whether the partitions have been assigned, and checks with a read that they respond. */
async function hasPartitions(store: KeyValueStore, name: string, options: CallOptions): Promise<boolean> {
  const { exists } = await store.get(partitionsKey(name), options)
  if (!exists) return false
  const all = { from: keyspacePrefix(name), to: keyspaceEnd(name) }
  for await (const _ of store.range(all, { ...options, limit: 1 })) break
  return true
}

/**
 * Returns whether a primary-replica keyspace has a primary yet. The cluster's leader assigns the replicas, which then
 * choose a primary among themselves.
 */
async function hasPrimary(store: KeyValueStore, name: string, options: CallOptions): Promise<boolean> {
  const found = await store.get(placementKey(name), options)
  return found.exists && decodePlacement(found.value).primary !== 0
}

/**
 * Returns whether the store already serves the keyspace as leaderless. It tests this with a strong read, which a
 * leaderless keyspace rejects.
 */
async function isLeaderless(store: KeyValueStore, name: string, options: CallOptions): Promise<boolean> {
  try {
    await store.get(encodeKey(name, '-'), { ...options, consistency: 'strong' })
    return false
  } catch (error) {
    if (error instanceof DureError && error.code === 'unsupported') return true
    throw error
  }
}

/** Returns the settings of all keyspaces that were created with `createKeyspace`, by name. */
export async function createdKeyspaces(
  store: KeyValueStore,
  options: ReadOptions = {},
): Promise<ReadonlyMap<string, AnyKeyspaceSettings>> {
  const found = new Map<string, AnyKeyspaceSettings>()
  const prefix = settingsKey('')
  for await (const { key, value } of store.range(prefixRange(prefix), options)) {
    const settings = decodeAnySettings(value)
    if (settings !== undefined) found.set(text(key.subarray(prefix.length)), settings)
  }
  return found
}

/** Reads the settings of a keyspace. Undefined if it was not created with `createKeyspace`. */
export async function settingsOf(
  store: KeyValueStore,
  name: string,
  options?: CallOptions,
): Promise<AnyKeyspaceSettings | undefined> {
  const { value } = await store.get(settingsKey(name), options)
  return value && decodeAnySettings(value)
}

const decodeAnySettings = (value: Uint8Array): AnyKeyspaceSettings | undefined =>
  decodeSettings(value) ?? decodeSplit(value) ?? decodePrimarySettings(value)
