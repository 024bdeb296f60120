import type { NodeStatus } from '../../cluster/wire/node-status.ts'
import type { NodeFetch } from '../../runtime/node/network/fetch-from-node.ts'

/** A node that can serve a backup. */
export interface BackupNode {
  readonly name: string
  /** The `host:port` of its HTTP API. */
  readonly http: string
}

const STATUS_TIMEOUT_MS = 1_000

/** Orders the nodes by preference: followers first, because they are less busy, and unreachable nodes last. */
export async function rankSources(nodes: readonly BackupNode[], ask: NodeFetch): Promise<BackupNode[]> {
  if (nodes.length === 1) return [...nodes]
  const ranked = await Promise.all(
    nodes.map(async (node) => ({ node, rank: rankOf(await statusOf(node, ask)) })),
  )
  return ranked.toSorted((a, b) => a.rank - b.rank).map(({ node }) => node)
}

function rankOf(status: NodeStatus | undefined): number {
  if (status === undefined) return 3
  if (status.leader_id === null) return 2
  return status.state === 'leader' ? 1 : 0
}

async function statusOf({ http }: BackupNode, ask: NodeFetch): Promise<NodeStatus | undefined> {
  try {
    const response = await ask(http, '/status', { signal: AbortSignal.timeout(STATUS_TIMEOUT_MS) })
    return (await response.json()) as NodeStatus
  } catch {
    return undefined
  }
}
