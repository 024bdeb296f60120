import type { ProcessInfo } from '../../cluster/supervisor/control-protocol.ts'
import type { Supervisor } from '../../cluster/supervisor/supervisor.ts'
import type { ObservedNode } from '../../dashboard/api/cluster-observer.ts'
import type { ClusterAction } from '../../dashboard/api/dashboard-state.ts'
import type { KeyspaceRequester } from '../../dashboard/api/placement-routes.ts'
import type { RunningDashboard } from '../../dashboard/api/start-dashboard.ts'
import { DureError } from '../../foundation/errors.ts'
import type { NodeAddress } from '../cluster/layout.ts'
import { NodeHttp } from '../cluster/node-http.ts'
import { blockedBySplit, parseSplit } from '../parse/split.ts'
import { playOnThread } from '../simulate/play-on-thread.ts'

export interface ServedCluster {
  readonly supervisor: Supervisor
  /** Members, as they are now. */
  readonly nodes: () => readonly NodeAddress[]
  readonly port: number
  /** ` --directory …`, where commands need it to find this cluster. */
  readonly where: string
}

const FAULT_TIMEOUT_MS = 2_000

/** The page of a local cluster. Its buttons do what the commands do that stand on them. */
export async function serveDashboard({
  supervisor,
  nodes,
  port,
  where,
}: ServedCluster): Promise<RunningDashboard> {
  // Loaded once the cluster is up, which it does not hold back.
  const { startDashboard } = await import('../../dashboard/api/start-dashboard.ts')
  // Asked seldom: a connection for each question follows nodes that come and go.
  const keyspace: KeyspaceRequester = async (request, timeoutMs) => {
    const { connectMembers } = await import('../../cluster/client/remote/connect-members.ts')
    await using members = await connectMembers({ addresses: nodes().map(({ peer }) => peer) })
    return await members.keyspace(request, timeoutMs)
  }
  return startDashboard({
    keyspace,
    playStory: playOnThread,
    port,
    commands: { program: 'npx dure', where },
    nodes: () => nodes().map(({ node, http }) => observed(node, http, supervisor.nodes)),
    connect: async () => {
      const { connectRemote } = await import('../../cluster/client/remote/connect-remote.ts')
      return connectRemote({ addresses: nodes().map(({ peer }) => peer) })
    },
    act: (action) => act(action, supervisor, nodes()),
  })
}

function observed(node: number, http: string, processes: readonly ProcessInfo[]): ObservedNode {
  const found = processes.find((process) => process.node === node)
  if (found === undefined) return { node, http }
  const { state, ending, reason } = found
  return {
    node,
    http,
    process: { life: state === 'stopping' ? 'dead' : state, ending: reason ?? ending ?? undefined },
  }
}

async function act(
  action: ClusterAction,
  supervisor: Supervisor,
  nodes: readonly NodeAddress[],
): Promise<string | undefined> {
  if ('node' in action) {
    const response = await supervisor.control(action)
    if (!response.ok) throw new DureError(response.code, response.message)
    return undefined
  }
  if (action.command === 'heal') {
    return sendToNodes(nodes, 'once it runs, heal again: it may keep a cut', (http) => http.clearFaults())
  }
  const groups = parseSplit(
    action.split,
    nodes.map(({ node }) => node),
  )
  const blocked = blockedBySplit(groups)
  return sendToNodes(nodes, 'the others keep the cut', (http) => http.block(blocked.get(http.node)!))
}

/** Resolves to what those said that could not hear it. */
async function sendToNodes(
  nodes: readonly NodeAddress[],
  unheard: string,
  tell: (http: NodeHttp) => Promise<void>,
): Promise<string | undefined> {
  const results = await Promise.allSettled(
    nodes.map(({ node, http }) => tell(new NodeHttp(node, http, FAULT_TIMEOUT_MS))),
  )
  const problems = results.flatMap((result) => (result.status === 'rejected' ? [result.reason as Error] : []))
  if (problems.length === nodes.length) throw problems[0]
  return problems.length === 0
    ? undefined
    : problems.map(({ message }) => `${message}; ${unheard}`).join('. ')
}
