import { MembersClient } from '../members-client.ts'
import { openTransport, type RemoteOptions } from './connect-remote.ts'

/**
 * Changes the members of a running cluster, over TCP.
 *
 * ```ts
 * await using members = await connectMembers({ addresses: ['127.0.0.1:7001', '127.0.0.1:7002'] })
 * await members.remove(2)
 * ```
 */
export async function connectMembers(options: RemoteOptions): Promise<MembersClient> {
  const { runtime, transport } = await openTransport({ ...options, anyFormat: true })
  return new MembersClient(runtime, transport, () => runtime.close())
}
