import { describeLag, describePlaces, ownLag } from '../../wire/catching-up.ts'
import type { NodeStatus } from '../../wire/node-status.ts'

/** The reason why a node with this status is not ready, or `undefined` if it is ready. */
export function notReadyBecause(status: NodeStatus): string | undefined {
  if (status.disk_hung) return 'the disk hangs: repair it, or replace this node'
  if (status.leader_id === null) return 'no leader is known: a majority of the members must reach each other'
  const lagging = ownLag(status)
  if (lagging.length > 0) return `catching up in ${describePlaces(lagging)}: ${describeLag(lagging)}`
  return status.applied_index === 0 ? 'nothing was applied yet' : undefined
}
