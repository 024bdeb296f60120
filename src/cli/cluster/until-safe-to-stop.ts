import { byNode, catchingUpOf, describeLag } from '../../cluster/wire/catching-up.ts'
import type { NodeStatus } from '../../cluster/wire/node-status.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { formatBytes } from '../../terminal/format.ts'

/** How long a restarted node may take to replay its log, and afterwards how long it may make no progress. */
const STALLED_MS_MAX = 60_000
const POLL_INTERVAL_MS = 50
/** A short wait is not shown, so that the line does not flicker in an ordinary restart. */
const SHOWN_AFTER_MS = 1_000

interface Wait {
  readonly nodes: readonly number[]
  /** The statuses of the nodes that respond. */
  readonly statuses: () => Promise<readonly NodeStatus[]>
  /** Receives what the wait is for, repeatedly. */
  readonly show: (problem: string) => void
  readonly runtime: Pick<Runtime, 'clock' | 'timer'>
  readonly signal: AbortSignal
}

/** Waits until all nodes respond, agree on the leader and have caught up, for as long as one of them makes progress. */
export async function untilSafeToStop({ nodes, statuses, show, runtime, signal }: Wait): Promise<void> {
  const beganMs = runtime.clock.monotonicMs()
  let progressMs = beganMs
  for (;;) {
    const found = await statuses()
    const problem = problemOf(nodes, found)
    if (problem === undefined) return
    if (signal.aborted) throw new DureError('aborted', `interrupted while ${problem}`)
    const nowMs = runtime.clock.monotonicMs()
    if (found.some(isProgressing)) progressMs = nowMs
    if (nowMs - progressMs >= STALLED_MS_MAX) {
      throw new DureError(
        'unavailable',
        `stopped the rolling restart after ${STALLED_MS_MAX / 1_000} s without progress, because ${problem}. No further node was touched: check dure status, then run the command again`,
      )
    }
    if (nowMs - beganMs >= SHOWN_AFTER_MS) show(problem)
    await new Promise<void>((resolve) => void runtime.timer(POLL_INTERVAL_MS, resolve))
  }
}

function problemOf(nodes: readonly number[], found: readonly NodeStatus[]): string | undefined {
  const silent = nodes.filter((node) => !found.some(({ node_id }) => node_id === node))
  if (silent.length > 0) return `node ${silent.join(', ')} does not answer`
  const [lagging] = byNode(catchingUpOf(found))
  if (lagging !== undefined) {
    const [node, replicas] = lagging
    const bytes = replicas.reduce((sum, { snapshot_bytes = 0 }) => sum + snapshot_bytes, 0)
    const snapshot = bytes === 0 ? '' : `, ${formatBytes(bytes)} of a snapshot received`
    return `node ${node} is catching up (${describeLag(replicas)}${snapshot})`
  }
  const leaders = new Set(found.map(({ leader_id }) => leader_id))
  if (leaders.size !== 1 || leaders.has(null)) return 'the nodes do not agree on a leader'
  const lonely = found.find(({ unreachable }) => unreachable.length > 0)
  if (lonely !== undefined) return `node ${lonely.node_id} cannot reach node ${lonely.unreachable.join(', ')}`
  return undefined
}

const isProgressing = ({ catching_up }: NodeStatus): boolean =>
  catching_up.some(({ stalled_seconds }) => stalled_seconds === 0)
