import { FieldReader } from '../../../foundation/field-reader.ts'
import type { Call } from '../../core/call.ts'
import type { Rpc } from '../rpc.ts'
import { MessageWriter } from '../wire/message-writer.ts'

/**
 * Asks etcd for the time left on a lease, with the protobuf message `LeaseTimeToLiveRequest { ID = 1 }`. Field 3 of
 * the response is the TTL in whole seconds, rounded down, or -1 once the lease has ended.
 */
export async function timeLeftMs(rpc: Rpc, call: Call, lease: bigint): Promise<number> {
  const request = new MessageWriter(0).long(1, lease).finish()
  const reader = new FieldReader(await rpc.request(call, '/etcdserverpb.Lease/LeaseTimeToLive', request))
  let seconds = 0
  while (reader.next()) if (reader.field === 3) seconds = Number(reader.long)
  return (seconds + 1) * 1_000
}
