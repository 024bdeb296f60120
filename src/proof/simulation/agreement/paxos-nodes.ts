import { emptyValue, type PaxosMessage, type PaxosSaved } from '../../../protocols/paxos/message.ts'
import { Paxos } from '../../../protocols/paxos/paxos.ts'
import { paxosInvariants } from './invariants/paxos-invariants.ts'
import type { LogProtocol } from './run-log.ts'

const HEARTBEAT_MS = 100

export const paxosNodes: LogProtocol<PaxosMessage, PaxosSaved> = {
  make(self, nodes, { random }, saved) {
    const electionMs = () => random.integer(2 * HEARTBEAT_MS, 4 * HEARTBEAT_MS)
    return new Paxos({ self, nodes, heartbeatMs: HEARTBEAT_MS, electionMs }, saved)
  },
  emptyValue,
  invariants: paxosInvariants,
  downMax: (nodes) => Math.floor((nodes - 1) / 2),
  byzantineNodesMax: () => 0,
}
