import { clearTextError, refuseClearText } from '../../../foundation/clear-text.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Logger } from '../../../foundation/logger.ts'
import type { Guarantees } from '../../../ports/key-value/guarantees.ts'
import { formatError, STORE_FORMAT, UNNUMBERED_FORMAT } from '../../../ports/key-value/store-format.ts'
import { parseAddress } from '../../../runtime/node/network/address.ts'
import type { Hello } from '../../../runtime/node/network/framing.ts'
import { type TlsSource, TOKEN } from '../../../runtime/node/network/tls.ts'
import { createNodeRuntime, type NodeRuntime } from '../../../runtime/node/node-runtime.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { tcpFraming } from '../../wire/frame/tcp-framing.ts'
import { Client } from '../client.ts'
import { ClientStore } from '../client-store.ts'
import { FIRST_GROUP } from '../group-suffix.ts'
import { knowsFormats } from '../knows-formats.ts'
import { RemoteTransport } from './remote-transport.ts'

export const remoteGuarantees: Guarantees = {
  engine: 'remote',
  read: 'strong',
  durability: 'majority-synced',
  idempotentRetries: true,
  commit: 'partition',
  watch: true,
  leases: true,
  leaderless: true,
  partitions: true,
  changeTracking: true,
}

export interface RemoteOptions {
  /** Seed nodes, as `host:port` of their peer port. The other nodes are discovered from them. */
  readonly addresses: readonly string[]
  /** The expected cluster id. By default any cluster is accepted. */
  readonly clusterId?: string
  /** Required if the cluster's nodes use TLS. `false` allows sending the token beyond this machine without it. */
  readonly tls?: TlsSource | false | undefined
  /** A user's token, as printed by `dure user add`. */
  readonly token?: string | undefined
  /** Sends every request to the first address, to inspect a single node. */
  readonly pinned?: boolean
  /** Works on a cluster of any format, as operators' commands and links must. By default calls fail until it is migrated. */
  readonly anyFormat?: boolean | undefined
  /** Receives warnings. By default they go to stderr. */
  readonly logger?: Logger | undefined
}

/**
 * Connects to a running cluster over TCP, and returns it as a key-value store.
 *
 * ```ts
 * await using store = await connectRemote({ addresses: ['127.0.0.1:7001', '127.0.0.1:7002'] })
 * ```
 */
export async function connectRemote(options: RemoteOptions): Promise<ClientStore> {
  // Reject malformed addresses here rather than at the first call.
  options.addresses.forEach(parseAddress)
  const { runtime, transport } = await openTransport(options)
  const client = new Client(runtime, transport, FIRST_GROUP, options.logger ?? nodeTime.logger)
  return new ClientStore(runtime, client, remoteGuarantees, () => runtime.close())
}

/** A node that knows no formats would serve the client, so the client refuses the node. */
function checkNode(address: string, { versionMax }: Hello): DureError | undefined {
  if (knowsFormats(versionMax)) return undefined
  const { code, message } = formatError('the cluster', { format: UNNUMBERED_FORMAT, isMigrating: false })
  return new DureError(code, `${address} has not been upgraded: upgrade the nodes first. Then ${message}`)
}

/** Creates the network and the transport of a client. The caller closes the runtime. */
export async function openTransport(
  options: RemoteOptions,
): Promise<{ readonly runtime: NodeRuntime; readonly transport: RemoteTransport }> {
  const staysLocal = options.token !== undefined && options.tls === undefined
  if (staysLocal) refuseClearText(TOKEN, options.addresses)
  let problem: DureError | undefined
  const runtime = await createNodeRuntime({
    directory: '.',
    network: {
      framing: tcpFraming,
      clusterId: options.clusterId ?? '',
      tls: options.tls || undefined,
      token: options.token,
      // A seed on loopback may name members elsewhere.
      checkAddress: staysLocal ? (address) => clearTextError(TOKEN, address) : undefined,
      ...(options.anyFormat !== true && { format: STORE_FORMAT, checkNode }),
      onProblem: (found) => (problem = found),
    },
  })
  const transport = new RemoteTransport(runtime, options.addresses, {
    pinned: options.pinned ?? false,
    lastProblem: () => problem,
  })
  return { runtime, transport }
}
