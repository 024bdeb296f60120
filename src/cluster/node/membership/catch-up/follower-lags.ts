import type { NodeId } from '../../../../foundation/ids.ts'
import type { Raft } from '../../../../protocols/raft/raft.ts'
import { Lag } from './lag.ts'
import type { Shortfall } from './own-replica.ts'

interface Follower {
  readonly lag: Lag
  readonly matchIndex: number
  readonly snapshotChunks: number | undefined
  readonly progressMs: number
}

/**
 * The leader's view of which followers of one group are behind. It needs nothing from them, so it also covers followers
 * whose reports do not arrive.
 */
export class FollowerLags {
  readonly #followers = new Map<NodeId, Follower>()

  get shortfalls(): (Shortfall & { readonly node: NodeId })[] {
    return [...this.#followers]
      .filter(([, { lag }]) => lag.isBehind)
      .map(([node, { lag, matchIndex, progressMs }]) => ({
        node,
        // A new leader does not know what a follower holds until that has accepted an entry.
        count: matchIndex === 0 ? 0 : lag.entriesAfter(matchIndex),
        progressMs,
      }))
  }

  poll(raft: Pick<Raft, 'role' | 'isSettled' | 'progress' | 'commitIndex'> | undefined, nowMs: number): void {
    if (raft?.role !== 'leader' || raft.isSettled) return this.#followers.clear()
    const { progress, commitIndex } = raft
    for (const node of this.#followers.keys())
      if (!progress.some(({ id }) => id === node)) this.#followers.delete(node)
    for (const { id, matchIndex, snapshotChunks } of progress) {
      const before = this.#followers.get(id)
      const lag = before?.lag ?? new Lag(nowMs)
      const hasMoved = before?.matchIndex !== matchIndex || before.snapshotChunks !== snapshotChunks
      lag.addTarget({ atMs: nowMs, index: commitIndex })
      lag.advanceTo(matchIndex)
      lag.judge(nowMs)
      const progressMs = hasMoved || matchIndex >= commitIndex ? nowMs : before.progressMs
      this.#followers.set(id, { lag, matchIndex, snapshotChunks, progressMs })
    }
  }
}
