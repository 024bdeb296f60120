import { DureError } from '../../../foundation/errors.ts'
import type { MigrationTarget } from '../../../ports/key-value/store-format.ts'
import { parseAddress } from '../../../runtime/node/network/address.ts'
import type { MemberStatus, NodeStatus } from '../../wire/node-status.ts'
import { Client } from '../client.ts'
import { ClientStore } from '../client-store.ts'
import { ClusterTarget } from '../cluster-target.ts'
import { FIRST_GROUP } from '../group-suffix.ts'
import { knowsFormats } from '../knows-formats.ts'
import { openTransport, type RemoteOptions, remoteGuarantees } from './connect-remote.ts'

const STATUS_MS_MAX = 2_000

/**
 * Opens a running cluster in order to migrate it, which needs an administrator. It sends no request yet.
 *
 * ```ts
 * await using target = await openClusterTarget({ addresses: ['127.0.0.1:7001'] })
 * await checkMigration(target, 'the cluster')
 * ```
 */
export async function openClusterTarget(options: RemoteOptions): Promise<MigrationTarget> {
  options.addresses.forEach(parseAddress)
  const { runtime, transport } = await openTransport({ ...options, anyFormat: true })
  const client = new Client(runtime, transport, FIRST_GROUP, options.logger)
  const store = new ClientStore(runtime, client, remoteGuarantees, () => runtime.close())
  return new ClusterTarget({
    runtime,
    transport,
    store,
    checkMembers: (status) => checkMembers(options, status),
  })
}

async function checkMembers(options: RemoteOptions, status: NodeStatus): Promise<void> {
  const found = await Promise.all(
    status.members.map(async (member) => {
      const own = member.node_id === status.node_id ? status : await statusOf(options, status, member)
      if (own !== undefined)
        return !knowsFormats(own.protocol_version_max) ? [`node ${own.node_id} runs Dure ${own.version}`] : []
      // A member that only this client cannot reach may well be upgraded.
      return status.unreachable.includes(member.node_id) ? [`node ${member.node_id} does not respond`] : []
    }),
  )
  const problems = found.flat()
  if (problems.length === 0) return
  throw new DureError(
    'unavailable',
    `the cluster cannot be migrated before every member is upgraded, but ${problems.join(', ')}: upgrade and start each of them, or use dure member remove. Nothing was changed`,
  )
}

async function statusOf(
  options: RemoteOptions,
  { cluster_id: clusterId }: NodeStatus,
  { peer_address: address }: MemberStatus,
): Promise<NodeStatus | undefined> {
  if (!address) return undefined
  const own = { ...options, addresses: [address], clusterId, pinned: true, anyFormat: true }
  const { runtime, transport } = await openTransport(own)
  try {
    return await new Promise((resolve) =>
      transport.request({ kind: 'status' }, STATUS_MS_MAX, (response) =>
        resolve(response.status === 'json' ? (JSON.parse(response.json) as NodeStatus) : undefined),
      ),
    )
  } finally {
    transport.close()
    await runtime.close()
  }
}
