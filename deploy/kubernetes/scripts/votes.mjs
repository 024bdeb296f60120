// What a node's `/status` says about its vote.

export const roleOf = ({ node_id: self, members }) => members.find(({ node_id }) => node_id === self)?.role

/** Whether the cluster has a majority now, and writes could stop without this node. */
export function isIndispensable(status) {
  const voters = status.members.filter(({ role }) => role === 'voter')
  const up = voters.filter(({ node_id, down }) => !down && !status.unreachable.includes(node_id))
  const isUp = up.some(({ node_id }) => node_id === status.node_id)
  const majority = Math.floor(voters.length / 2) + 1
  // With fewer than three voters, no amount of waiting makes a node dispensable.
  if (!isUp || voters.length < 3 || up.length < majority) return false
  // A node that is catching up acknowledges no write. Most keyspaces have three replicas, however large the cluster is.
  const isAnotherBehind = (status.catching_up ?? []).some(
    ({ node }) => node !== status.node_id && voters.some(({ node_id }) => node_id === node),
  )
  return up.length === majority || isAnotherBehind
}
