import type { NodeId } from '../../../../foundation/ids.ts'
import type { LaggingReplica } from '../../../wire/node-status.ts'

/** What a peer has said about other nodes is dropped after this long without a newer report. */
const HEARSAY_MS_MAX = 5_000
/** The hints for this node are remembered longer, because on a slow path their delivery blocks the next reports. */
const OWN_HINTS_MS_MAX = 60_000

/** The lagging replicas that each peer has reported last. */
export class PeerReports {
  readonly #reports = new Map<
    NodeId,
    { readonly atMs: number; readonly replicas: readonly LaggingReplica[] }
  >()

  record(peer: NodeId, replicas: readonly LaggingReplica[], atMs: number): void {
    this.#reports.set(peer, { atMs, replicas })
  }

  hasReportSince(peer: NodeId, sinceMs: number): boolean {
    return (this.#reports.get(peer)?.atMs ?? Number.NEGATIVE_INFINITY) > sinceMs
  }

  /** What the peers say about themselves. It does not expire, because a slow path also delays the next report. */
  aboutThemselves(nowMs: number): LaggingReplica[] {
    return [...this.#reports].flatMap(([peer, { atMs, replicas }]) => {
      const ageSeconds = Math.floor((nowMs - atMs) / 1_000)
      return replicas
        .filter(({ node }) => node === peer)
        .map((own) => ({ ...own, stalled_seconds: own.stalled_seconds + ageSeconds }))
    })
  }

  /** What the peers say about nodes other than themselves and `self`. */
  aboutOthers(self: NodeId, nowMs: number): LaggingReplica[] {
    return [...this.#reports]
      .filter(([, { atMs }]) => nowMs - atMs <= HEARSAY_MS_MAX)
      .flatMap(([peer, { replicas }]) => replicas.filter(({ node }) => node !== peer && node !== self))
  }

  /** The leaderless keys that live peers hold for `self`. Of its other replicas, a node knows more than they do. */
  keysFor(self: NodeId, isLive: (peer: NodeId) => boolean, nowMs: number): LaggingReplica[] {
    return [...this.#reports]
      .filter(([peer, { atMs }]) => isLive(peer) && nowMs - atMs <= OWN_HINTS_MS_MAX)
      .flatMap(([, { replicas }]) => replicas)
      .filter(({ node, unit, behind }) => node === self && unit === 'keys' && behind !== null)
  }
}
