import type { KeyspaceInventory, MissingData } from './node-inventory.ts'
import type { GroupContent } from './stopped-group.ts'

/** A keyspace that is known to lack data if the cluster is recovered from a given surviving node. */
export interface IncompleteKeyspace extends MissingData, Pick<KeyspaceInventory, 'name' | 'kind'> {}

export interface NodeInventory extends Pick<GroupContent, 'lastTerm' | 'lastIndex'> {
  readonly clusterId: string
  readonly nodeId: number
  readonly keyspaces: readonly KeyspaceInventory[]
}

/**
 * The number of log entries by which a stopped node may lag and still count as up to date. Nodes that were stopped one
 * after another differ by a few entries; a node that lags by more was offline, and its replicas are outdated.
 */
const LAG_ENTRIES_MAX = 100

/**
 * Lists the keyspaces that would be incomplete or empty if the cluster were recovered from `node`. A replica cannot
 * detect its own lag, so lagging replicas are found only by comparing `node` with the other readable stopped nodes
 * (`others`).
 */
export function incompleteKeyspaces(
  node: NodeInventory,
  others: readonly NodeInventory[] = [],
): IncompleteKeyspace[] {
  const found = new Map<string, IncompleteKeyspace>()
  for (const { name, kind, missing } of node.keyspaces)
    if (missing !== undefined) found.set(name, { name, kind, ...missing })
  for (const other of others) {
    if (other.clusterId !== node.clusterId) continue
    for (const theirs of other.keyspaces) {
      const { name, kind } = theirs
      const ours = node.keyspaces.find((holding) => holding.name === name)
      if (found.has(name)) continue
      if (ours === undefined) {
        const reason = `node ${node.nodeId} never learned that it was created`
        found.set(name, { name, kind, state: 'empty', reason })
      } else if (isBehind(ours, theirs)) {
        const reason = `node ${other.nodeId} has writes that node ${node.nodeId} lacks`
        found.set(name, { name, kind, state: 'incomplete', reason })
      }
    }
  }
  return [...found.values()].sort((left, right) => (left.name < right.name ? -1 : 1))
}

const isBehind = (ours: KeyspaceInventory, theirs: KeyspaceInventory): boolean =>
  Object.entries(ours.progress).some(([part, reached]) => (theirs.progress[part] ?? 0) > reached)

/**
 * Sorts stopped nodes by how suitable each is for recovering the cluster, the best first. The criteria, in order: it
 * kept up with the system group's log; it holds the largest total share of all keyspaces; it has the fewest incomplete
 * keyspaces; its system group log is the newest.
 */
export function rankForRecovery<Node extends NodeInventory>(nodes: readonly Node[]): Node[] {
  const byLog = nodes.toSorted((a, b) => b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex)
  const ranked = byLog.map((node) => ({
    node,
    wasOffline: byLog[0]!.lastIndex - node.lastIndex > LAG_ENTRIES_MAX,
    // Round to whole percent, because the nodes' shares of a consistent hashing ring differ slightly by chance.
    share: node.keyspaces.reduce((sum, { share }) => sum + Math.round(share * 100), 0),
    incomplete: incompleteKeyspaces(node, nodes).length,
  }))
  const current = ranked.filter(({ wasOffline }) => !wasOffline)
  current.sort((a, b) => b.share - a.share || a.incomplete - b.incomplete)
  return [...current, ...ranked.filter(({ wasOffline }) => wasOffline)].map(({ node }) => node)
}
