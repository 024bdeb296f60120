import { compareBytes, equalBytes, text, utf8 } from '../../../../foundation/bytes.ts'
import {
  decodeSettings,
  type KeyspaceSettings,
  keyspaceOfSettings,
  settingsKey,
} from '../../../../ports/cluster/keyspace-settings.ts'
import { placementKey } from '../../../../ports/cluster/primary-settings.ts'
import {
  decodeSplit,
  keyspaceOfPartitionMap,
  partitionsKey,
  type SplitSettings,
} from '../../../../ports/cluster/split-settings.ts'
import type { KeyRange } from '../../../../ports/key-value/key-value-store.ts'
import {
  decodeRemoval,
  keyspaceOfRemoval,
  type RemovalRecord,
} from '../../../../ports/key-value/keyspace-removal.ts'
import { prefixRange } from '../../../../ports/key-value/prefix-range.ts'
import type { Version } from '../../../../ports/key-value/version.ts'
import {
  decodeReservedIds,
  groupsOfMap,
  reservedIdsKey,
} from '../../../../protocols/partitions/deleted-partitions.ts'
import { decodeMap, type PartitionMap } from '../../../../protocols/partitions/partition-map.ts'
import {
  allHealthy,
  decodeMemberHealth,
  type MemberHealth,
  memberHealthKey,
} from '../../../../protocols/placement/member-health.ts'
import { isRingName, placedMembers } from '../../../../protocols/placement/ring-name.ts'
import { decodeRingRecord, type RingRecord, sourceRings } from '../../../../protocols/quorum/ring-record.ts'
import type { Table } from '../../../storage/table/table.ts'
import {
  PARTITIONS_VERSION,
  SELF_HEALING_VERSION,
  UNRECORDED_VERSION,
} from '../../../wire/protocol-version.ts'
import { rowContent, storedRow, userRowKey } from '../row.ts'
import {
  decodeLeavingMembers,
  type LeavingMembers,
  leavingMembersKey,
  noLeavingMembers,
} from './leaving-members.ts'
import type { OwnedKeyRange } from './owned-key-range.ts'
import { PrimaryKeyspaces } from './primary-keyspaces.ts'

/**
 * The keyspace map: which keyspaces are leaderless, with their settings, and which are partitioned, with
 * their placement. It is derived from the system group's rows, so all nodes that have applied the same entries
 * have the same map.
 */
export class Keyspaces implements OwnedKeyRange {
  readonly #settings = new Map<string, KeyspaceSettings>()
  readonly #splitRequests = new Map<string, SplitSettings>()
  readonly #maps = new Map<string, PartitionMap>()
  /** The key range of each partitioned keyspace, with the version of its partition map. */
  readonly #splitRanges = new Map<string, VersionedRange>()
  /** The key range of each keyspace that has settings, with the version of those settings. */
  readonly #createdRanges = new Map<string, VersionedRange>()
  readonly #removals = new Map<string, PendingRemoval>()
  #reservedIds = 0
  #revision = 0
  /** The last cluster membership for which the rebalancing of leaderless keyspaces completed. */
  #stableMembers: StableMembers | undefined
  #leavingMembers = noLeavingMembers
  #health = allHealthy
  /** Called when the members or the leaderless keyspaces change. */
  onChange: () => void = () => {}
  /** The primary-replica keyspaces. */
  readonly primaries = new PrimaryKeyspaces()
  #protocolVersion = UNRECORDED_VERSION

  /** The cluster's protocol version. A kind of keyspace takes effect only once every member supports it. */
  get protocolVersion(): number {
    return this.#protocolVersion
  }

  set protocolVersion(version: number) {
    const health = this.memberHealth
    this.#protocolVersion = version
    this.primaries.use(version >= PRIMARY_VERSION)
    if (this.memberHealth === health) return
    this.#revision++
    this.onChange()
  }

  load(table: Table): void {
    for (const found of [
      this.#settings,
      this.#splitRequests,
      this.#maps,
      this.#splitRanges,
      this.#createdRanges,
      this.#removals,
    ])
      found.clear()
    this.primaries.clear()
    this.#reservedIds = 0
    this.#stableMembers = undefined
    this.#leavingMembers = noLeavingMembers
    // Load the record first, so that `onChange` never sees keyspaces without their zones.
    const health = table.get(userRowKey(memberHealthKey))
    this.#health = decodeMemberHealth(health && rowContent(health))
    for (const key of [stableMembersKey, leavingMembersKey]) {
      const stored = table.get(userRowKey(key))
      if (stored === undefined) continue
      const { value, version } = storedRow({ key: userRowKey(key), value: stored })
      this.changed(key, value, version)
    }
    for (const prefix of [settingsKey(''), partitionsKey(''), placementKey('')]) {
      const { from, to } = prefixRange(prefix)
      for (const row of table.scan(userRowKey(from), userRowKey(to!))) {
        const { key, value, version } = storedRow(row)
        this.changed(key, value, version)
      }
    }
    this.#revision++
  }

  /** Updates the keyspace map if the written or deleted row is part of it. Called for every change of a user row. */
  changed(key: Uint8Array, value: Uint8Array | undefined, version: Version): void {
    if (equalBytes(key, stableMembersKey)) {
      this.#stableMembers = value && decodeStableMembers(value, version)
      return this.onChange()
    }
    if (equalBytes(key, leavingMembersKey)) {
      this.#leavingMembers = decodeLeavingMembers(value)
      return this.onChange()
    }
    if (equalBytes(key, memberHealthKey)) {
      this.#health = decodeMemberHealth(value)
      this.#revision++
      return this.onChange()
    }
    const keyspace = keyspaceOfSettings(key)
    this.primaries.changed(keyspace, key, value)
    if (keyspace !== undefined) {
      const removed = keyspaceOfRemoval(key)
      if (removed !== undefined) {
        const record = value && decodeRemoval(value)
        return set(this.#removals, removed, record && { ...record, version })
      }
      set(this.#settings, keyspace, value && decodeSettings(value))
      set(this.#splitRequests, keyspace, value && decodeSplit(value))
      set(this.#createdRanges, keyspace, value && rangeOf(keyspace, version))
      return this.onChange()
    }
    const split = keyspaceOfPartitionMap(key)
    if (split === undefined) return
    if (equalBytes(key, reservedIdsKey)) this.#reservedIds = decodeReservedIds(value)
    set(this.#maps, split, value && decodeMap(value))
    set(this.#splitRanges, split, value && rangeOf(split, version))
    this.#revision++
  }

  /** The keyspaces that are being deleted or cleared. */
  get removals(): ReadonlyMap<string, PendingRemoval> {
    return this.#removals
  }

  /** Partition IDs up to this one must not be assigned again. */
  get reservedIds(): number {
    return this.#reservedIds
  }

  /** Whether a partition belonged to a keyspace that was deleted. */
  isDeletedPartition(id: number): boolean {
    if (id === 0 || id > this.#reservedIds) return false
    return ![...this.#maps.values()].some((map) => groupsOfMap(map).includes(id))
  }

  get stableMembers(): StableMembers | undefined {
    return this.#stableMembers
  }

  /** The version of a keyspace's settings, or 0 if it has none. */
  createdAt(keyspace: string): number {
    return this.#createdRanges.get(keyspace)?.version ?? 0
  }

  get leavingMembers(): LeavingMembers {
    return this.#leavingMembers
  }

  /**
   * Whether the log may hold the records of self-healing: verdicts on members, the voters of partitions, and the epochs
   * of rings. It may not in a directory from before 0.4.0, until the leader has raised the version.
   */
  get hasSelfHealing(): boolean {
    return this.protocolVersion >= SELF_HEALING_VERSION
  }

  /** The record that placement follows. It takes effect only once every member supports it. */
  get memberHealth(): MemberHealth {
    return this.hasSelfHealing ? this.#health : allHealthy
  }

  /** The record as it is stored. Nodes write their zones to it before it takes effect. */
  get recordedHealth(): MemberHealth {
    return this.#health
  }

  get all(): ReadonlyMap<string, KeyspaceSettings> {
    return this.protocolVersion < LEADERLESS_VERSION ? none : this.#settings
  }

  /**
   * Whether a key belongs to a leaderless or primary-replica keyspace. Split keyspaces are not covered here, because
   * the `OwnedKeyRange` methods already refuse their keys.
   */
  isStoredElsewhere(key: Uint8Array): boolean {
    return this.of(key) !== undefined || this.primaries.nameOf(key) !== undefined
  }

  /** The settings of the key's keyspace if it is leaderless, and otherwise undefined. */
  of(key: Uint8Array): KeyspaceSettings | undefined {
    // Fast path: most clusters have no leaderless keyspace.
    return this.#settings.size === 0 ? undefined : this.all.get(nameOf(key))
  }

  /** A counter that increases whenever the partition maps or `memberHealth` may have changed. */
  get revision(): number {
    return this.#revision
  }

  /** The partition map of each split keyspace. */
  get maps(): ReadonlyMap<string, PartitionMap> {
    return this.protocolVersion < PARTITIONS_VERSION ? noMaps : this.#maps
  }

  /** Keyspaces whose split was requested but has not happened yet. */
  get splitRequests(): readonly (readonly [string, SplitSettings])[] {
    if (this.#splitRequests.size === this.#maps.size || this.protocolVersion < SPLITS_VERSION) return []
    return [...this.#splitRequests].filter(([keyspace]) => !this.#maps.has(keyspace))
  }

  readonly isSealed = false

  get isDivided(): boolean {
    return this.#maps.size > 0
  }

  refusal(key: Uint8Array): string | undefined {
    return this.#maps.size > 0 && this.maps.has(nameOf(key)) ? liesInPartitions(nameOf(key)) : undefined
  }

  rangeRefusal(from: Uint8Array, to: Uint8Array | undefined): string | undefined {
    const name = this.splitWithin({ from, to })
    return name && liesInPartitions(name)
  }

  /**
   * Returns the name of a partitioned keyspace that overlaps the range, if any. With `index`, considers only keyspaces
   * whose partition map was written before that log index.
   */
  splitWithin(range: KeyRange, index?: number): string | undefined {
    if (this.#maps.size === 0) return undefined
    return firstWithin(this.maps.keys(), this.#splitRanges, range, index)
  }

  /**
   * Returns the name of a quorum or primary-replica keyspace within the range, if there is one. A watch cannot show the
   * changes of such a keyspace.
   */
  unwatchableWithin(range: KeyRange, index?: number): string | undefined {
    if (this.#createdRanges.size === 0) return undefined
    return (
      firstWithin(this.all.keys(), this.#createdRanges, range, index) ??
      firstWithin(this.primaries.settings.keys(), this.#createdRanges, range, index)
    )
  }

  readRefusal(from: Uint8Array, to: Uint8Array | undefined): string | undefined {
    return this.rangeRefusal(from, to)
  }
}

/** The record of a keyspace removal in progress, with its row version, which identifies the removal's current stage. */
export type PendingRemoval = RemovalRecord & { readonly version: Version }

/**
 * The last cluster membership for which the rebalancing of leaderless keyspaces completed. It holds the member IDs as
 * one string, and the version of the row that records them.
 */
export interface StableMembers {
  readonly names: string
  readonly version: Version
  /** The `ringName` of these members. */
  readonly ring: string
  /** Undefined before protocol version 12 and right after a restore, when the row holds only `ring`. */
  readonly record: RingRecord | undefined
}

function decodeStableMembers(value: Uint8Array, version: Version): StableMembers | undefined {
  const record = decodeRingRecord(value, version)
  const ring = record === undefined ? text(value) : (sourceRings(record)[0] ?? record.ring)
  return isRingName(ring) ? { names: placedMembers(ring).join(), version, ring, record } : undefined
}

/**
 * Key of the system group's row that records the last fully replicated membership. From it, a starting or joining node
 * learns which former members may have data that the current ones lack.
 */
export const stableMembersKey: Uint8Array = utf8('+copies\0members')

const LEADERLESS_VERSION = 5
const PRIMARY_VERSION = 7
/**
 * The first protocol version that supports partitioned keyspaces, including planned splits and the resolution of
 * cross-partition transactions.
 */
const SPLITS_VERSION = 8
const none: ReadonlyMap<string, KeyspaceSettings> = new Map()
const noMaps: ReadonlyMap<string, PartitionMap> = new Map()

/** The keyspace name of a key: the text before its first zero byte. */
const nameOf = (key: Uint8Array): string => text(key.subarray(0, Math.max(0, key.indexOf(0))))

type VersionedRange = KeyRange & { readonly version: Version }

const rangeOf = (keyspace: string, version: Version): VersionedRange => ({
  ...prefixRange(utf8(`${keyspace}\0`)),
  version,
})

function firstWithin(
  names: Iterable<string>,
  ranges: ReadonlyMap<string, VersionedRange>,
  { from, to }: KeyRange,
  index = Number.POSITIVE_INFINITY,
): string | undefined {
  for (const name of names) {
    const all = ranges.get(name)!
    const overlaps = compareBytes(from, all.to!) < 0 && (to === undefined || compareBytes(to, all.from) > 0)
    if (overlaps && all.version < index) return name
  }
  return undefined
}

function set<Value>(found: Map<string, Value>, keyspace: string, value: Value | undefined): void {
  if (value === undefined) found.delete(keyspace)
  else found.set(keyspace, value)
}

const liesInPartitions = (name: string): string =>
  `the keyspace ${name} is split over partitions, which this program does not know yet: try again, or update it`
