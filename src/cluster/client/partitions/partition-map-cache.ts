import { smallCopy, text } from '../../../foundation/bytes.ts'
import type { GroupId } from '../../../foundation/ids.ts'
import { keyspaceOfPartitionMap, partitionsKey } from '../../../ports/cluster/split-settings.ts'
import type {
  CallOptions,
  KeyRange,
  KeyValueStore,
  RangeOptions,
} from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import {
  decodeMap,
  firstSuccessorIn,
  type PartitionMap,
  partitionOf,
} from '../../../protocols/partitions/partition-map.ts'
import { FIRST_GROUP } from '../group-suffix.ts'

/**
 * The client's cache of partition maps. It is refreshed only when a node refuses a request, so a client of a
 * cluster without partitions never reads the maps.
 */
export class PartitionMapCache {
  readonly #first: Pick<KeyValueStore, 'range'>
  #maps: ReadonlyMap<string, PartitionMap> = new Map()
  #versions: ReadonlyMap<string, Version> = new Map()
  #encodedMaps = ''
  #revision = 0
  #refreshing: Promise<void> | undefined

  /** `first` is the store of the system group, which holds the maps. */
  constructor(first: Pick<KeyValueStore, 'range'>) {
    this.#first = first
  }

  /** Increases whenever the cached maps change. */
  get revision(): number {
    return this.#revision
  }

  get all(): ReadonlyMap<string, PartitionMap> {
    return this.#maps
  }

  /** The version at which the keyspace's map was last written. */
  versionOf(keyspace: string): Version {
    return this.#versions.get(keyspace) ?? absent
  }

  groupOf(key: Uint8Array): GroupId {
    return groupOfKey(this.#maps, key)
  }

  /**
   * Refreshes the partition maps if necessary, and returns whether they have changed since `revision`. It is called
   * after a node has refused a request: if the maps changed, the request may have been routed with a stale map.
   */
  async grewSince(revision: number, { signal, timeoutMs }: CallOptions): Promise<boolean> {
    // Wait for a refresh that is already in flight. It may have read the partition maps before the node refused the
    // request, so if it finds no change, another refresh is started below.
    if (revision === this.#revision && this.#refreshing !== undefined) await this.#refreshing
    if (revision !== this.#revision) return true
    this.#refreshing ??= this.#ask({ signal, timeoutMs }).finally(() => {
      this.#refreshing = undefined
    })
    await this.#refreshing
    return revision !== this.#revision
  }

  /**
   * Fills an empty cache from any node, and returns whether it has maps now. This needs no majority. The maps may be
   * stale, like those of any cache, so they never replace others.
   */
  async fillFromAnyNode({ signal, timeoutMs }: CallOptions): Promise<boolean> {
    await this.#ask({ signal, timeoutMs, consistency: 'eventual' })
    return this.#revision > 0
  }

  async #ask(options: RangeOptions): Promise<void> {
    const found = new Map<string, PartitionMap>()
    const versions = new Map<string, Version>()
    let encodedMaps = ''
    for await (const { key, value, version } of this.#first.range(allMaps, options)) {
      const [keyspace, map] = [keyspaceOfPartitionMap(key), decodeMap(value)]
      if (keyspace === undefined || map === undefined) continue
      found.set(keyspace, map)
      versions.set(keyspace, version)
      encodedMaps += `${keyspace} ${text(value)}\n`
    }
    if (encodedMaps === this.#encodedMaps) return
    if (options.consistency === 'eventual' && this.#revision > 0) return
    this.#encodedMaps = encodedMaps
    this.#maps = found
    this.#versions = versions
    this.#revision++
  }
}

const allMaps: KeyRange = prefixRange(partitionsKey(''))

/** Partition maps by keyspace name. */
export type Maps = ReadonlyMap<string, PartitionMap>

export function groupOfKey(maps: Maps, key: Uint8Array): GroupId {
  if (maps.size === 0) return FIRST_GROUP
  const end = key.indexOf(0)
  const map = end > 0 ? maps.get(text(smallCopy(key, 0, end))) : undefined
  return map === undefined ? FIRST_GROUP : partitionOf(map, key, end + 1).id
}

/**
 * Returns the Raft group that now holds the transaction records of `group`: its first successor if it was split, and
 * otherwise `group` itself.
 */
export function firstSuccessorOf(maps: Maps, group: GroupId): GroupId {
  for (const map of maps.values()) {
    const heir = firstSuccessorIn(map, group)
    if (heir !== undefined) return heir.id
  }
  return group
}

/** Whether the group exists, or existed before it was split. */
export const hasGroup = (maps: Maps, group: GroupId): boolean =>
  group === FIRST_GROUP ||
  [...maps.values()].some(
    (map) => map.partitions.some(({ id }) => id === group) || firstSuccessorIn(map, group),
  )
