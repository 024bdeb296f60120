import { text } from '../../../foundation/bytes.ts'
import { decodeSettings, keyspaceOfSettings } from '../../../ports/cluster/keyspace-settings.ts'
import { decodePrimarySettings } from '../../../ports/cluster/primary-settings.ts'
import { decodeSplit } from '../../../ports/cluster/split-settings.ts'
import type { BackupHeader, MissingData } from '../../storage/snapshot/backup-format.ts'
import { rowOfGroup } from '../../storage/snapshot/partition-rows.ts'
import type { Row } from '../../storage/table/table.ts'
import { QUORUM_REPLICAS_GROUP } from '../group/startup/recover.ts'
import { copyOf } from '../replication/quorum/replica-codec.ts'
import { visibleValues } from '../replication/quorum/visible-values.ts'
import { rowContent, space, storedRow } from '../state-machine/row.ts'

/** A summary of a backup's contents. */
export interface BackupContents {
  /**
   * The keyspaces in the backup, sorted by name: all that were created with settings, and the first 1,000 of the
   * others.
   */
  readonly keyspaces: readonly BackedUpKeyspace[]
  readonly keyspaceCount: number
  readonly blocks: readonly BackedUpBlock[]
  /** The data that the backup lacks. Empty when the backup is complete. */
  readonly missing: readonly MissingData[]
}

export interface BackedUpKeyspace {
  /** The keyspace's name. Empty for keys that were written to `dure.store` without a keyspace. */
  readonly name: string
  readonly kind: KeyspaceKind
  readonly keys: number
  /** The number of tombstones. Only leaderless keyspaces have any. */
  readonly deletedKeys: number
  /**
   * How consistent the keyspace's data in the backup is. Unless it is `incomplete`, every write that was acknowledged
   * before the backup began is included.
   *
   * - `snapshot`: one snapshot, shared with all other strong keyspaces and all blocks.
   * - `per-partition`: one snapshot of each partition; transactions are atomic across them.
   * - `own-snapshot`: one snapshot of this keyspace alone.
   * - `per-key`: each key is merged from its replicas when the scan reaches it.
   */
  readonly consistency: 'snapshot' | 'per-partition' | 'own-snapshot' | 'per-key' | 'incomplete'
}

export interface BackedUpBlock {
  readonly kind: (typeof blockKinds)[keyof typeof blockKinds]
  /** The number of blocks of this kind. */
  readonly count: number
  readonly rows: number
  /** The first 1,000 names. */
  readonly names: readonly string[]
}

type KeyspaceKind = keyof typeof consistencies

const consistencies = {
  strong: 'snapshot',
  split: 'per-partition',
  primary: 'own-snapshot',
  quorum: 'per-key',
  siblings: 'per-key',
  counter: 'per-key',
  set: 'per-key',
} as const

/**
 * Maps the key prefix of each kind of building block (queue, topic and so on) to its display name, in display order.
 * Other internal rows are backed up too, but are not listed.
 */
const blockKinds = {
  '+index': 'indexed-keyspaces',
  '+queue': 'queues',
  '+topic': 'topics',
  '+group': 'consumer-groups',
  '+saga': 'sagas',
  '+schedule': 'schedules',
  '+limiter': 'limiters',
  '+cache': 'caches',
  '+stream': 'event-stores',
  '+projection': 'projections',
  '+lock': 'locks',
  '+election': 'elections',
  '+service': 'services',
  '+shards': 'shard-maps',
  '+user': 'users',
  '+link': 'links',
} as const

/**
 * The key prefixes whose names have two parts. A consumer group is named by its topic and group, and a replication link
 * by its keyspace and remote cluster.
 */
const TWO_PART_NAMES: readonly string[] = ['+group', '+link']
const NAMES_MAX = 1_000
const PLUS = 0x2b

interface KeyspaceCount {
  readonly kind: KeyspaceKind
  keys: number
  deletedKeys: number
}

interface BlockCount {
  count: number
  rows: number
  readonly names: string[]
  last?: string
}

/**
 * Summarizes a backup as its rows stream by. Rows arrive in key order, so a keyspace's settings precede its keys, and
 * the rows of one name are adjacent. Names beyond the limit can therefore be counted without being stored.
 */
export class ContentsCounter {
  readonly #keyspaces = new Map<string, KeyspaceCount>()
  readonly #blocks = new Map<string, BlockCount>()
  #strongCount = 0
  #lastStrong: string | undefined

  add(rows: readonly Row[]): void {
    for (const found of rows) {
      const { group, row } = rowOfGroup(found)
      if (row.key[0] !== space.user) continue
      const key = row.key.subarray(1)
      if (key[0] !== PLUS)
        this.#addKey(text(key.subarray(0, Math.max(0, key.indexOf(0)))), row, group === QUORUM_REPLICAS_GROUP)
      else if (group === 0) this.#addInternal(key, row)
    }
  }

  /**
   * Returns the summary of the rows counted so far. `recorded` is the missing data that the backup file's trailer
   * lists.
   */
  contents(header: BackupHeader, recorded: readonly MissingData[] = []): BackupContents {
    const missing = [...recorded, ...this.#omittedByRelease(header)]
    const incomplete = new Set(missing.map(({ keyspace }) => keyspace))
    const keyspaces = [...this.#keyspaces]
      .sort(([left], [right]) => (left < right ? -1 : 1))
      .map(([name, count]): BackedUpKeyspace => {
        return {
          name,
          ...count,
          consistency: incomplete.has(name) ? 'incomplete' : consistencies[count.kind],
        }
      })
    const blocks = Object.entries(blockKinds).flatMap(([first, kind]) => {
      const block = this.#blocks.get(first)
      return block === undefined ? [] : [{ kind, count: block.count, rows: block.rows, names: block.names }]
    })
    const keyspaceCount = keyspaces.length + Math.max(0, this.#strongCount - NAMES_MAX)
    return { keyspaces, keyspaceCount, blocks, missing }
  }

  /**
   * Lists the data that is missing because an older release wrote the backup: backup formats 1 and 2 hold the settings
   * of quorum and primary-replica keyspaces, but none of their keys.
   */
  #omittedByRelease({ keyspaces, version }: BackupHeader): MissingData[] {
    if (keyspaces !== undefined) return []
    const reason = `no keys are included: Dure ${version} does not back up quorum and primary keyspaces`
    return [...this.#keyspaces]
      .filter(([, { kind }]) => kind !== 'strong' && kind !== 'split')
      .map(([keyspace]) => ({ keyspace, reason }))
  }

  #addKey(name: string, row: Row, isReplica: boolean): void {
    if (!this.#keyspaces.has(name) && name !== this.#lastStrong) {
      this.#lastStrong = name
      if (++this.#strongCount <= NAMES_MAX)
        this.#keyspaces.set(name, { kind: 'strong', keys: 0, deletedKeys: 0 })
    }
    const count = this.#keyspaces.get(name)
    if (count === undefined) return
    const mayBeDeleted = isReplica && (count.kind === 'quorum' || count.kind === 'siblings')
    if (mayBeDeleted && visibleValues(copyOf(storedRow(row))).length === 0) count.deletedKeys++
    else count.keys++
  }

  #addInternal(key: Uint8Array, row: Row): void {
    const keyspace = keyspaceOfSettings(key)
    if (keyspace !== undefined) {
      const kind = kindOf(rowContent(row.value))
      if (kind !== undefined) this.#keyspaces.set(keyspace, { kind, keys: 0, deletedKeys: 0 })
      return
    }
    const [first = '', ...parts] = text(key).split('\0', 3)
    const name = parts.slice(0, TWO_PART_NAMES.includes(first) ? 2 : 1).join('/')
    // Names that begin with a plus are internal: the queue of a saga, or the outbox of a topic.
    if (!Object.hasOwn(blockKinds, first) || name.startsWith('+')) return
    const block = this.#blocks.getOrInsertComputed(first, () => ({ count: 0, rows: 0, names: [] }))
    block.rows++
    if (name === block.last) return
    block.last = name
    if (++block.count <= NAMES_MAX) block.names.push(name)
  }
}

function kindOf(settings: Uint8Array): KeyspaceKind | undefined {
  const quorum = decodeSettings(settings)
  if (quorum !== undefined) return quorum.type ?? (quorum.conflicts === 'siblings' ? 'siblings' : 'quorum')
  if (decodePrimarySettings(settings) !== undefined) return 'primary'
  return decodeSplit(settings) && 'split'
}
