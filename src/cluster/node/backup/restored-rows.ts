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
 * What a restored cluster takes over from a backup, by the space of a row. What belongs to the old cluster's clients and
 * to its log stays behind: a session whose client goes on would take answers of another history for its own. An
 * idempotency key is no part of that: whoever chose it repeats the request wherever the data is, and its record is of the
 * same moment as the write it stands for, so without the record the write would happen twice.
 */
const taken: Readonly<Record<keyof typeof space, boolean>> = {
  time: true,
  session: false,
  idempotency: true,
  idempotencyExpiry: true,
  lease: true,
  leaseKey: true,
  // The first group says which leases there are.
  endedLease: false,
  expiry: true,
  // Without these rows the feed begins where the table stands: older cursors are answered `compacted`.
  change: false,
  changeStart: false,
  // The new cluster has members of its own.
  member: false,
  // Without it, keyspaces that are kept in ways of their own would seem to be empty until all nodes have said what they know.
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

/** `nodes` are those of the new cluster: partitions lie on them from its beginning. */
export const restoredRows = (rows: readonly Row[], nodes: readonly NodeId[]): Row[] =>
  rows
    .filter(
      ({ key }) =>
        takenSpaces.has(key[0] ?? -1) &&
        nodeRows.every((row) => compareBytes(key, row) !== 0) &&
        !isPause(key),
    )
    .map((row) => (isMap(row.key) ? withNewPlacement(row, nodes) : row))

/** A backup of partitions contains its own pause, and the expiry row of that pause. They would hold up the new cluster. */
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
