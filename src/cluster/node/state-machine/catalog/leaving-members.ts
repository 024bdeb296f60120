import { text, utf8 } from '../../../../foundation/bytes.ts'
import type { NodeId } from '../../../../foundation/ids.ts'
import type { KeyspaceLoss } from '../../../../ports/cluster/node-removal.ts'

/**
 * The row of the system group that records which nodes give up their replicas of leaderless and primary-replica
 * keyspaces.
 */
export interface LeavingMembers {
  /** Nodes that are drained or about to be removed. They are assigned no replicas. */
  readonly leaving: readonly NodeId[]
  /** The leaving nodes that were verified to hold nothing that the cluster needs. */
  readonly handedOver: readonly NodeId[]
  /** The recently removed nodes, oldest first, each with the keyspaces that lost data because of its removal. */
  readonly removals: readonly { readonly node: NodeId; readonly lost: readonly KeyspaceLoss[] }[]
}

export const leavingMembersKey: Uint8Array = utf8('+copies\0departures')

export const noLeavingMembers: LeavingMembers = { leaving: [], handedOver: [], removals: [] }

export const encodeLeavingMembers = (leavingMembers: LeavingMembers): Uint8Array =>
  utf8(JSON.stringify(leavingMembers))

/**
 * Decodes the row that lists the leaving members. It never throws, because an administrator can write arbitrary bytes
 * to the row, and every node decodes them.
 */
export function decodeLeavingMembers(value: Uint8Array | undefined): LeavingMembers {
  if (value === undefined) return noLeavingMembers
  try {
    const { leaving, handedOver, removals } = JSON.parse(text(value)) as LeavingMembers
    return [leaving, handedOver, removals].every(Array.isArray)
      ? { leaving, handedOver, removals }
      : noLeavingMembers
  } catch {
    // Treat a row that cannot be parsed as listing no leaving members.
    return noLeavingMembers
  }
}

/** The nodes that may be assigned replicas: those that are not leaving, or all of them if none would remain. */
export function staying(nodes: readonly NodeId[], { leaving }: LeavingMembers): readonly NodeId[] {
  if (leaving.length === 0) return nodes
  const others = nodes.filter((node) => !leaving.includes(node))
  return others.length > 0 ? others : nodes
}
