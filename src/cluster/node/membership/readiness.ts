import type { NodeStatus } from '../../wire/node-status.ts'

/** `/readyz` reports a node as not ready while it has more than this many committed log entries left to apply. */
const READY_LAG_MAX = 1_000

/** The reason why a node with this status is not ready, or `undefined` if it is ready. */
export function notReadyBecause({
  leader_id,
  applied_index,
  commit_index,
  disk_hung,
}: NodeStatus): string | undefined {
  if (disk_hung) return 'the disk hangs: repair it, or replace this node'
  if (leader_id === null) return 'no leader is known: a majority of the members must reach each other'
  if (applied_index === 0) return 'nothing was applied yet'
  const behind = commit_index - applied_index
  return behind > READY_LAG_MAX ? `${behind} committed entries wait to be applied` : undefined
}
