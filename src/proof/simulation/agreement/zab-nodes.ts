import type { ZabMessage, ZabSaved } from '../../../protocols/zab/message.ts'
import { Zab } from '../../../protocols/zab/zab.ts'
import { zabInvariants } from './invariants/zab-invariants.ts'
import type { LogProtocol } from './run-log.ts'

const HEARTBEAT_MS = 100

export const zabNodes: LogProtocol<ZabMessage, ZabSaved> = {
  make(self, nodes, { random }, saved) {
    const searchMs = () => random.integer(2 * HEARTBEAT_MS, 4 * HEARTBEAT_MS)
    return new Zab({ self, nodes, heartbeatMs: HEARTBEAT_MS, searchMs }, saved)
  },
  // The interface requires a no-op value, but Zab never uses it: unlike in Raft, a new leader appends no empty entry.
  emptyValue: '',
  invariants: zabInvariants,
  downMax: (nodes) => Math.floor((nodes - 1) / 2),
  byzantineNodesMax: () => 0,
}
