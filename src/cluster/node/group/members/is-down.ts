import type { NodeId } from '../../../../foundation/ids.ts'
import type { Raft } from '../../../../protocols/raft/raft.ts'
import { endpoint } from '../../../../runtime/network.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'

/** A connected node is merely slow until the leader has not heard from it for this long. */
const SILENT_MS_MIN = 3_000

/** Whether a member is disconnected from the leader `raft`, or has long been silent, as a paused process is. */
export function isDown(runtime: Runtime, raft: Raft, node: NodeId): boolean {
  if (node === raft.id) return false
  if (!runtime.network.isReachable(endpoint(node))) return true
  const heardMs = raft.progress.find(({ id }) => id === node)?.lastHeardMs ?? Number.NEGATIVE_INFINITY
  return runtime.clock.monotonicMs() - heardMs >= SILENT_MS_MIN
}
