import type { QuorumSizes } from '../raft/config.ts'
import { majoritySize } from '../raft/quorum/majority.ts'

/**
 * Returns the quorum sizes of a primary-replica keyspace. A write is acknowledged once `acknowledge` replicas hold it,
 * including the primary. `all` means all replicas that are currently in sync.
 *
 * The election quorum intersects every write quorum, so at least one voter holds each acknowledged write. With
 * `acknowledge: 1`, that rule would require every replica to vote, making failover impossible. So that setting elects
 * by majority, and loses writes that only the failed primary held.
 */
export function quorumSizes(acknowledge: number | 'all'): QuorumSizes {
  const toCommit = (copies: number): number =>
    acknowledge === 'all' ? copies : Math.min(acknowledge, copies)
  return {
    toCommit,
    toElect: (copies) => (acknowledge === 1 ? majoritySize(copies) : copies - toCommit(copies) + 1),
  }
}
