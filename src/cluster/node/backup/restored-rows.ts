import { compareBytes } from '../../../foundation/bytes.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { partitionsKey } from '../../../ports/key-value/split-settings.ts'
import { drainedKey } from '../../../protocols/partitions/drained-nodes.ts'
import { isPauseKey } from '../../../protocols/partitions/intent.ts'
import { decodeMap, encodeMap } from '../../../protocols/partitions/partition-map.ts'
import { mapAfterRestore } from '../../../protocols/partitions/place-partitions.ts'
import type { Row } from '../../storage/table/table.ts'
import { leavingMembersKey } from '../state-machine/leaving-members.ts'
import { rowContent, rowVersion, space, userRowKey, userRowValue } from '../state-machine/row.ts'

/**
 * Which row spaces a restored cluster takes from a backup. Rows tied to the old cluster's sessions and log are dropped:
 * a client that continued its session would mistake results from another history for its own. Idempotency records are
 * kept. Their client retries the request wherever the data is, and each record is atomic with its write, so without it
 * the write would happen twice.
 */
const taken: Readonly<Record<keyof typeof space, boolean>> = {
  time: true,
  session: false,
  idempotency: true,
  idempotencyExpiry: true,
  lease: true,
  leaseKey: true,
  // The system group is the authority on which leases exist.
  endedLease: false,
  expiry: true,
  // Without these rows the feed starts at the table's position, and older cursors get `compacted`.
  change: false,
  changeStart: false,
  // The new cluster has members of its own.
  member: false,
  // Without the protocol version row, split, leaderless and primary keyspaces would appear empty until all nodes have
  // reported their version.
  protocol: true,
  refusal: true,
  refusalExpiry: true,
  sequence: true,
  user: true,
}

const takenSpaces: ReadonlySet<number> = new Set(
  Object.entries(space).flatMap(([name, number]) => (taken[name as keyof typeof space] ? [number] : [])),
)
const maps = prefixRange(partitionsKey(''))
/** These rows name nodes of the old cluster. */
const nodeRows = [drainedKey, leavingMembersKey].map((key) => userRowKey(key))
const mapsFrom = userRowKey(maps.from)
const mapsTo = userRowKey(maps.to!)

/** `nodes` are the nodes of the new cluster, on which the partitions are placed from the start. */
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
 * Whether a row is the backup's own decision pause or the expiry row of that pause. A backup with partitions contains
 * both, and they would block the new cluster.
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
