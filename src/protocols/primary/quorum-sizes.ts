import type { QuorumSizes } from '../raft/config.ts'
import { majoritySize } from '../raft/quorum/majority.ts'

/**
 * Returns the quorum sizes of a primary-replica keyspace. A write is acknowledged once `acknowledge` replicas hold it,
 * including the primary. `all` means all in-sync replicas, a set that can change.
 *
 * The election quorum intersects every write quorum, so at least one voter holds each acknowledged write. The exception
 * is `acknowledge: 1`, where such a quorum would need all replicas, and losing one would block elections. There a
 * majority elects the new primary, and writes that only the failed primary held are lost.
 */
export function quorumSizes(acknowledge: number | 'all'): QuorumSizes {
  const toCommit = (copies: number): number =>
    acknowledge === 'all' ? copies : Math.min(acknowledge, copies)
  return {
    toCommit,
    toElect: (copies) => (acknowledge === 1 ? majoritySize(copies) : copies - toCommit(copies) + 1),
  }
}
