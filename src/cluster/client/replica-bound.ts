import type { NodeStatus } from '../wire/node-status.ts'

/** An upper bound on the number of a keyspace's replicas; see `KeyValueStore.replicas`. */
export function replicaBound(status: NodeStatus, keyspace: string): number {
  const { members, keyspaces, unreachable, catching_up: lagging } = status
  const current = keyspaces?.find(({ name }) => name === keyspace)?.replicas
  // A node that lags or has just started may not know this one's replicas yet.
  if (!current) return members.filter(({ role }) => role === 'voter').length
  // The status omits the replicas that are down or catching up, but the quorums still count them.
  const omitted = members.filter(
    ({ node_id, down }) =>
      down ||
      unreachable.includes(node_id) ||
      lagging.some((each) => each.node === node_id && each.keyspace === keyspace),
  )
  return Math.min(current + omitted.length, members.length)
}
