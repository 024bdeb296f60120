import type { QuotaReport } from '../../../ports/key-value/store-space.ts'
import { Call } from '../../core/call.ts'
import { Connections } from '../connection/connections.ts'
import type { EtcdOptions } from '../options.ts'
import { Rpc } from '../rpc.ts'
import { SpaceReader } from './space-reader.ts'

/** Reads a member's space without opening a store, whose first connection writes a key that a full etcd refuses. */
export async function readMemberSpace(options: EtcdOptions, timeoutMs: number): Promise<QuotaReport> {
  const connections = new Connections(options, undefined)
  const reader = new SpaceReader(new Rpc(connections))
  try {
    return await reader.read(new Call(timeoutMs, 'the member did not respond'))
  } finally {
    reader.close()
    connections.close()
  }
}
