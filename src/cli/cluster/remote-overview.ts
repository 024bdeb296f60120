import type { NodeStatus } from '../../cluster/wire/node-status.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Cell } from '../../terminal/table.ts'
import type { CommandContext } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withMembers } from '../with-members.ts'
import { lacksMajority, type NodeOverview, withLag } from './overview.ts'

/** A member of a cluster reached through `--connect`. There is no supervisor, so its `process` is `unknown`. */
export interface RemoteNode extends NodeOverview {
  /** The node's address for peers and clients. */
  readonly address: string
  /** Why the status request failed. */
  readonly error: { readonly code: string; readonly message: string } | null
}

/** The timeout for one member's status. It is long enough for a TLS handshake with a node on another continent. */
const MEMBER_TIMEOUT_MS = 2_000

/**
 * Gets the member list from any responding node, then queries each member. Throws if no node responds or access is
 * denied.
 */
export async function observeRemoteNodes(
  context: CommandContext,
  options: GlobalOptions,
): Promise<RemoteNode[]> {
  const { newest, responses } = await askMembers(context, options)
  return withLag(
    newest.members.map(({ node_id: node, peer_address: address }) => {
      const response = responses.get(node)!
      const found =
        response instanceof DureError
          ? { status: null, error: { code: response.code, message: response.message } }
          : { status: response, error: null }
      return { node, address, process: 'unknown', ending: null, reason: null, ...found } as const
    }),
  )
}

/** The status of the member that has applied the most. Any other may not know of the latest change of the members. */
export async function latestStatus(context: CommandContext, options: GlobalOptions): Promise<NodeStatus> {
  return (await askMembers(context, options)).newest
}

async function askMembers(
  context: CommandContext,
  options: GlobalOptions,
): Promise<{ readonly newest: NodeStatus; readonly responses: ReadonlyMap<number, NodeStatus | DureError> }> {
  const request = (timeoutMs: number, address?: string) =>
    withMembers(context, options, 'status', (members) => members.status<NodeStatus>({ timeoutMs }), {
      address,
    })
  const first = await request(options.timeoutMs)
  const askMember = async (node: number, address: string): Promise<NodeStatus | DureError> => {
    try {
      const status = await request(Math.min(options.timeoutMs, MEMBER_TIMEOUT_MS), address)
      if (status.node_id === node && status.cluster_id === first.cluster_id) return status
      const found = `node ${status.node_id} of cluster ${status.cluster_id} answers at ${address}`
      return new DureError('wrong-cluster', found)
    } catch (error) {
      if (error instanceof DureError) return error
      throw error
    }
  }

  const responses = new Map<number, NodeStatus | DureError>([[first.node_id, first]])
  let newest = first
  // Keep querying until no new members turn up, because the first node may lag and not know the latest ones.
  for (;;) {
    const unasked = newest.members.filter(({ node_id }) => !responses.has(node_id))
    if (unasked.length === 0) break
    await Promise.all(
      unasked.map(async ({ node_id, peer_address }) => {
        const response = await askMember(node_id, peer_address)
        responses.set(node_id, response)
        if (!(response instanceof DureError) && response.applied_index > newest.applied_index)
          newest = response
      }),
    )
  }
  return { newest, responses }
}

/**
 * Returns the leader, or undefined if there is none or it has lost its majority. If the CLI cannot reach the leader
 * itself, a follower's report that it is connected to the leader is accepted instead.
 */
export function servingLeader(nodes: readonly NodeOverview[]): { node: number; term: number } | undefined {
  const statuses = nodes.flatMap(({ status }) => status ?? []).toSorted((a, b) => b.term - a.term)
  const view = statuses.find(({ state }) => state === 'leader') ?? statuses[0]
  if (view === undefined || view.leader_id === null || view.unreachable.includes(view.leader_id))
    return undefined
  return view.state === 'leader' && lacksMajority(view)
    ? undefined
    : { node: view.leader_id, term: view.term }
}

/**
 * Returns notes to print with the status table, explaining why a node's status is missing. A node that is simply down
 * gets no note, because the table already shows "no answer".
 */
export function remoteNotices(nodes: readonly RemoteNode[]): Cell[] {
  return nodes.flatMap(({ node, error }): Cell[] => {
    if (error === null) return []
    if (error.code !== 'timeout' && error.code !== 'unavailable')
      return [{ text: `node ${node}: ${error.message}`, tone: 'bad' }]
    const isReachedByPeer = nodes.some(({ status }) => status?.unreachable.includes(node) === false)
    const text = `node ${node} is connected to other nodes but does not answer here: it hangs, or this machine cannot reach it`
    return isReachedByPeer ? [{ text, tone: 'warn' }] : []
  })
}

export function remoteSummary(nodes: readonly RemoteNode[]): Cell {
  const leader = servingLeader(nodes)
  const statuses = nodes.flatMap(({ status }) => status ?? [])
  const up = `${statuses.length} of ${nodes.length} nodes answer`
  if (leader !== undefined) {
    const tone = statuses.length === nodes.length ? 'quiet' : 'warn'
    return { text: `node ${leader.node} leads in term ${leader.term}; ${up}`, tone }
  }
  if (statuses.every(({ not_admitted }) => not_admitted !== undefined))
    return { text: `the cluster is unavailable: no node that answers is admitted yet; ${up}`, tone: 'bad' }
  return { text: `the cluster is unavailable: no leader has a majority; ${up}`, tone: 'bad' }
}
