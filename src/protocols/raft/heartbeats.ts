import { logIndex } from '../../foundation/ids.ts'
import type { Core } from './core.ts'
import type { Tracker } from './tracker/tracker.ts'

/**
 * Sends a heartbeat to every peer or, with `onlyPreferred`, to just enough followers for a quorum. Each heartbeat
 * carries the commit index, capped at the peer's match index. `readContext` identifies the newest batch of reads that
 * is waiting for leadership to be confirmed.
 */
export function sendHeartbeats(
  core: Core,
  tracker: Tracker,
  readContext: number,
  onlyPreferred = false,
): void {
  for (const progress of tracker.peers) {
    if (onlyPreferred && !progress.isPreferred) continue
    core.send({
      type: 'heartbeat',
      from: core.id,
      to: progress.id,
      term: core.term,
      commitIndex: logIndex(Math.min(progress.match, core.commitIndex)),
      readContext,
    })
  }
}

/** When the next heartbeats are due. */
export function nextHeartbeatMs({ nowMs, config }: Pick<Core, 'nowMs' | 'config'>): number {
  const { heartbeatIntervalMs: interval, alignsHeartbeats = false } = config
  return alignsHeartbeats ? (Math.floor(nowMs / interval) + 1) * interval : nowMs + interval
}
