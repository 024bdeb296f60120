import type { DureError } from '../../../foundation/errors.ts'
import type { Guarantees } from '../../../ports/key-value/guarantees.ts'
import { parseAddress } from '../../../runtime/node/address.ts'
import { createNodeRuntime } from '../../../runtime/node/node-runtime.ts'
import type { TlsSource } from '../../../runtime/node/tls.ts'
import { tcpFraming } from '../../wire/frame/tcp-framing.ts'
import { Client } from '../client.ts'
import { ClientStore } from '../client-store.ts'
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
}

export interface RemoteOptions {
  /** Nodes to begin with, `host:port` of their peer port; the others are learned from them. */
  readonly addresses: readonly string[]
  /** The cluster that is expected; any when left out. */
  readonly clusterId?: string
  /** For a cluster whose nodes have certificates. */
  readonly tls?: TlsSource | undefined
  /** Of a user, as `dure user add` has printed it. */
  readonly token?: string | undefined
  /** Only the first address is ever asked, for looking at what one node answers. */
  readonly pinned?: boolean
}

/**
 * The key-value port of a running cluster, over TCP.
 *
 * ```ts
 * await using store = await connectRemote({ addresses: ['127.0.0.1:7001', '127.0.0.1:7002'] })
 * ```
 */
export async function connectRemote(options: RemoteOptions): Promise<ClientStore> {
  // Refused here rather than at the first call.
  options.addresses.forEach(parseAddress)
  let problem: DureError | undefined
  const runtime = await createNodeRuntime({
    directory: '.',
    network: {
      framing: tcpFraming,
      clusterId: options.clusterId ?? '',
      tls: options.tls,
      token: options.token,
      onProblem: (found) => (problem = found),
    },
  })
  const transport = new RemoteTransport(runtime, options.addresses, {
    pinned: options.pinned ?? false,
    lastProblem: () => problem,
  })
  return new ClientStore(runtime, new Client(runtime, transport), remoteGuarantees, () => runtime.close())
}
