import type { RouteDependencies, ServedNode } from '../../server/http/environment.ts'
import { ClusterObserver, type ObservedNode } from './cluster-observer.ts'

/** The node pays for each round itself, and its page has no buttons that wait for an effect. */
const ROUND_MS = 1_000

/** For the page that a node serves: it shows the members that the node knows, and changes nothing. */
export const membersObserver = ({ node, peerTls }: RouteDependencies): ClusterObserver =>
  new ClusterObserver({ commands: null, nodes: () => observedBy(node), tls: peerTls, roundMs: ROUND_MS })

function observedBy(self: ServedNode): ObservedNode[] {
  const { node_id, members, unreachable, term, leader_id } = self.status()
  return members.map(({ node_id: node, http_address: http }) => {
    if (node === node_id) return { node, http, self }
    if (unreachable.includes(node)) return { node, http }
    return { node, http, heard: { state: leader_id === node ? 'leader' : 'follower', term, leader_id } }
  })
}
