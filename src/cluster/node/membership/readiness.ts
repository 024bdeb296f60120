import { describeLag, describePlaces, ownLag } from '../../wire/catching-up.ts'
import type { NodeStatus } from '../../wire/node-status.ts'

/** The reason why a node with this status is not ready, or `undefined` if it is ready. */
export function notReadyBecause(status: NodeStatus): string | undefined {
  if (status.disk_hung) return 'the disk hangs: repair it, or replace this node'
  if (status.not_admitted !== undefined) return status.not_admitted
  const lagging = ownLag(status)
  // On a slow path, heartbeats wait behind the entries, so a node that is catching up often knows no leader.
  const isReceiving = lagging.some(
    ({ behind, snapshot_bytes }) => behind !== null || snapshot_bytes !== undefined,
  )
  if (status.leader_id === null && !isReceiving)
    return 'no leader is known: a majority of the members must reach each other'
  if (lagging.length > 0) return `catching up in ${describePlaces(lagging)}: ${describeLag(lagging)}`
  return status.applied_index === 0 ? 'nothing was applied yet' : undefined
}
