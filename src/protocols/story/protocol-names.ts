/** What `dure simulate --protocol` takes. The protocols themselves are loaded when one is run. */
export const protocolNames = ['two-phase', 'three-phase', 'raft', 'paxos', 'zab', 'pbft'] as const
export type ProtocolName = (typeof protocolNames)[number]
