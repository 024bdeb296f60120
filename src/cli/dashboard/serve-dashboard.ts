import type { NodeAddress } from '../../cluster/local/layout.ts'
import type { ProcessChange } from '../../cluster/supervisor/node-process.ts'
import type { Supervisor } from '../../cluster/supervisor/supervisor.ts'
import type { ClusterAction } from '../../dashboard/action.ts'
import type { RunningDashboard } from '../../dashboard/api/serve-on-loopback.ts'
import type { KafkaOptions } from '../../engines/kafka/options.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyspaceRequester } from '../../server/api/console/cluster-routes.ts'
import type { ProcessStateChange } from '../../server/observer/dashboard-state.ts'
import { NodeHttp } from '../node-http.ts'
import { blockedBySplit, parseSplit } from '../parse/split.ts'
import { playOnThread } from '../simulate/play-on-thread.ts'

export interface ServedCluster {
  readonly supervisor: Supervisor
  /** Returns the current members. */
  readonly nodes: () => readonly NodeAddress[]
  readonly port: number
  /** If set, a request needs one of them. */
  readonly tokens?: readonly string[] | undefined
  /** The flag to append to displayed commands (` --directory …`), or '' if they find this cluster without it. */
  readonly where: string
  readonly readOnly?: boolean | undefined
  /** Set if the topics are in Kafka. */
  readonly kafka?: KafkaOptions | undefined
}

const FAULT_TIMEOUT_MS = 2_000

/** Serves the dashboard of a local cluster. Each button does the same as the command that it shows. */
export async function serveDashboard({
  supervisor,
  nodes,
  port,
  tokens,
  where,
  readOnly,
  kafka,
}: ServedCluster): Promise<RunningDashboard> {
  // Imported lazily, so that it does not delay the start of the cluster.
  const { startDashboard } = await import('../../dashboard/api/start-dashboard.ts')
  // Open a new connection for each keyspace request. These requests are rare, and this way they always use the
  // cluster's current members.
  const keyspace: KeyspaceRequester = async (request, timeoutMs) => {
    const { connectMembers } = await import('../../cluster/client/remote/connect-members.ts')
    await using members = await connectMembers({ addresses: nodes().map(({ peer }) => peer) })
    return await members.keyspace(request, timeoutMs)
  }
  return startDashboard({
    keyspace,
    playStory: playOnThread,
    port,
    tokens,
    readOnly,
    events: kafka && (await import('../../engines/kafka/kafka.ts')).kafka(kafka),
    commands: { program: 'npx dure', where },
    nodes: () =>
      nodes().map(({ node, http }) => ({ node, http, lives: () => supervisor.changesOf(node).map(lifeOf) })),
    connect: async () => {
      const { connectRemote } = await import('../../cluster/client/remote/connect-remote.ts')
      return connectRemote({ addresses: nodes().map(({ peer }) => peer) })
    },
    act: (action) => act(action, supervisor, nodes()),
  })
}

/** A node that is stopping counts as dead, because it hands over its leadership before it exits. */
const lifeOf = ({ atMs, state, ending }: ProcessChange): ProcessStateChange => ({
  at_ms: atMs,
  life: state === 'stopping' ? 'dead' : state,
  ...(ending !== undefined && { ending }),
})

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
    return sendToNodes(nodes, 'heal again once it is running, because it may still block traffic', (http) =>
      http.clearFaults(),
    )
  }
  const groups = parseSplit(
    action.split,
    nodes.map(({ node }) => node),
  )
  const blocked = blockedBySplit(groups)
  return sendToNodes(nodes, 'the other nodes enforce the partition', (http) =>
    http.block(blocked.get(http.node)!),
  )
}

/** Sends a request to every node. Resolves to a warning about those that failed, and throws if all failed. */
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
