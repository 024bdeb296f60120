/** The values of `dure simulate --protocol`. The protocols themselves are loaded only when one is run. */
export const protocolNames = ['two-phase', 'three-phase', 'raft', 'paxos', 'zab', 'pbft'] as const
export type ProtocolName = (typeof protocolNames)[number]
