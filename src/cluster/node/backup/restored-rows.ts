import { compareBytes } from '../../../foundation/bytes.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import { partitionsKey } from '../../../ports/cluster/split-settings.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { drainedKey } from '../../../protocols/partitions/drained-nodes.ts'
import { isPauseKey } from '../../../protocols/partitions/intent.ts'
import { decodeMap, encodeMap } from '../../../protocols/partitions/partition-map.ts'
import { mapAfterRestore } from '../../../protocols/partitions/place-partitions.ts'
import { memberHealthKey } from '../../../protocols/placement/member-health.ts'
import type { Row } from '../../storage/table/table.ts'
import { leavingMembersKey } from '../state-machine/catalog/leaving-members.ts'
import { rowContent, rowVersion, space, userRowKey, userRowValue } from '../state-machine/row.ts'
import { lastBackupKey } from './last-backup.ts'

/**
 * Which kinds of table row are restored from a backup. Rows tied to the old cluster's sessions and log are dropped, so
 * that a client cannot resume a session whose state has been rolled back. Idempotency records are kept, so that a
 * request retried against the restored cluster is not applied twice.
 */
const taken: Readonly<Record<keyof typeof space, boolean>> = {
  time: true,
  session: false,
  idempotency: true,
  idempotencyExpiry: true,
  lease: true,
  leaseKey: true,
  // A partition's records of ended leases are dropped, because the system group is the authority on which leases exist.
  endedLease: false,
  expiry: true,
  // The change feed is dropped. It then starts at the restored position, and older cursors get `compacted`.
  change: false,
  changeStart: false,
  // Member records are dropped, because the new cluster has members of its own.
  member: false,
  // The protocol version is kept. Without it, split, leaderless and primary-replica keyspaces would appear empty until
  // all nodes have reported their version.
  protocol: true,
  refusal: true,
  refusalExpiry: true,
  sequence: true,
  // Each leader announces its own wall clock.
  wallClock: false,
  user: true,
}

const takenSpaces: ReadonlySet<number> = new Set(
  Object.entries(space).flatMap(([name, number]) => (taken[name as keyof typeof space] ? [number] : [])),
)
const maps = prefixRange(partitionsKey(''))
/**
 * The keys of the lists of drained, leaving and dead nodes, and of the time of the last backup. They are not restored,
 * because they describe the old cluster.
 */
const nodeRows = [drainedKey, leavingMembersKey, memberHealthKey, lastBackupKey].map((key) => userRowKey(key))
const mapsFrom = userRowKey(maps.from)
const mapsTo = userRowKey(maps.to!)

/**
 * Filters a backup's rows down to those that a restored cluster keeps, and rewrites the partition maps so that they
 * assign the partitions to `nodes`, the nodes of the new cluster.
 */
export const restoredRows = (rows: readonly Row[], nodes: readonly NodeId[]): Row[] =>
  rows
    .filter(
      ({ key }) =>
        takenSpaces.has(key[0] ?? -1) &&
        nodeRows.every((row) => compareBytes(key, row) !== 0) &&
        !isPause(key),
    )
    .map((row) => (isMap(row.key) ? withNewPlacement(row, nodes) : row))

/**
 * Whether `key` belongs to the marker row that pauses cross-partition commits during a backup, or to that marker's
 * entry in the expiry index. A backup with partitions contains both rows, and restoring them would block commits in the
 * new cluster.
 */
const isPause = (key: Uint8Array): boolean =>
  (key[0] === space.user && isPauseKey(key.subarray(1))) ||
  (key[0] === space.expiry && isPauseKey(key.subarray(9)))

const isMap = (key: Uint8Array): boolean =>
  key[0] === space.user && compareBytes(key, mapsFrom) >= 0 && compareBytes(key, mapsTo) < 0

function withNewPlacement(row: Row, nodes: readonly NodeId[]): Row {
  const map = decodeMap(rowContent(row.value))
  if (map === undefined) return row
  const value = encodeMap(mapAfterRestore(map, nodes))
  return { key: row.key, value: userRowValue(rowVersion(row.value), value, undefined) }
}
