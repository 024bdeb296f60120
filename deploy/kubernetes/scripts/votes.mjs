// What a node's `/status` says about its vote.

export const roleOf = ({ node_id: self, members }) => members.find(({ node_id }) => node_id === self)?.role

/** Whether the cluster has a majority now, and would lose it without this node. */
export function isIndispensable(status) {
  const voters = status.members.filter(({ role }) => role === 'voter')
  const up = voters.filter(({ node_id, down }) => !down && !status.unreachable.includes(node_id))
  const isUp = up.some(({ node_id }) => node_id === status.node_id)
  // With fewer than three voters, no amount of waiting makes a node dispensable.
  return isUp && voters.length > 2 && up.length === Math.floor(voters.length / 2) + 1
}
