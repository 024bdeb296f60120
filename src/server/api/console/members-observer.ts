import { ClusterObserver, type ObservedNode } from '../../observer/cluster-observer.ts'
import type { RouteDependencies, ServedNode } from '../dependencies.ts'

/**
 * The polling interval of a dashboard that a node serves. It is longer than the default, because the node itself bears
 * the cost, and this read-only dashboard has no buttons whose effect must show quickly.
 */
const ROUND_MS = 1_000

/** The observer for the read-only dashboard that a node serves. It shows the members that the node knows. */
export const membersObserver = ({ node, tls }: RouteDependencies): ClusterObserver =>
  new ClusterObserver({ commands: null, nodes: () => observedBy(node), tls, roundMs: ROUND_MS })

function observedBy(self: ServedNode): ObservedNode[] {
  const { node_id, members, unreachable, term, leader_id } = self.status()
  return members.map(({ node_id: node, http_address: http }) => {
    if (node === node_id) return { node, http, self }
    if (unreachable.includes(node)) return { node, http }
    return { node, http, heard: { state: leader_id === node ? 'leader' : 'follower', term, leader_id } }
  })
}
