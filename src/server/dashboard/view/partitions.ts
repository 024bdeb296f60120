import type { PartitionsStatus } from '../../../engines/embedded/status.ts'
import { momentsOf, type NodeHistory } from './histories.ts'

export type NodePartitions = PartitionsStatus & { readonly node: number }

/** The partitions without a leader. Nodes report them only for the present, so they are `unknown` for a past moment. */
export type Unled = readonly number[] | 'unknown'

/** What the running nodes report now about the partitions of split keyspaces. */
export const partitionsOf = (histories: readonly NodeHistory[], nowMs: number): NodePartitions[] =>
  momentsOf(histories, nowMs).flatMap(({ node, life }) => {
    const status = histories.find((history) => history.node === node)?.status
    return life === 'running' && status?.partitions !== undefined ? [{ node, ...status.partitions }] : []
  })

/** The partitions whose keys cannot be read or written. */
export function unledOf(nodes: readonly NodePartitions[]): number[] {
  const led = new Set(nodes.flatMap(({ led }) => led))
  const missed = new Set(nodes.flatMap(({ without_leader }) => without_leader))
  return [...missed].filter((partition) => !led.has(partition)).toSorted((a, b) => a - b)
}
