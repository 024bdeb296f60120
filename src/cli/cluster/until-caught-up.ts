import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeAddress } from '../../cluster/local/layout.ts'
import { catchingUpOf } from '../../cluster/wire/catching-up.ts'
import type { NodeStatus } from '../../cluster/wire/node-status.ts'
import type { CommandContext } from '../command-context.ts'
import { NodeHttp } from '../node-http.ts'

const STATUS_TIMEOUT_MS = 1_000
const POLL_INTERVAL_MS = 50
const WAIT_MS_MAX = 15_000
const STALLED_SECONDS_MAX = 5

/** The statuses of the nodes that respond. */
export async function statusesOf(nodes: readonly NodeAddress[]): Promise<readonly NodeStatus[]> {
  // A node that is dead or paused gives no status, which is what callers look for.
  const responses = await Promise.all(
    nodes.map(({ node, http }) =>
      new NodeHttp(node, http, STATUS_TIMEOUT_MS).status().catch(() => undefined),
    ),
  )
  return responses.filter((status) => status !== undefined)
}

/**
 * Gives nodes that have just started some time to catch up, so that a script's next `dure status --strict` succeeds. It
 * does not wait without a leader or without progress, because a local cluster is often broken on purpose.
 */
export async function untilCaughtUp({ shell }: CommandContext, nodes: readonly NodeAddress[]): Promise<void> {
  const deadlineMs = performance.now() + WAIT_MS_MAX
  while (performance.now() < deadlineMs && !shell.interrupted.aborted) {
    const statuses = await statusesOf(nodes)
    if (statuses.every(({ leader_id }) => leader_id === null)) return
    if (catchingUpOf(statuses).every(({ stalled_seconds }) => stalled_seconds >= STALLED_SECONDS_MAX)) return
    await sleep(POLL_INTERVAL_MS)
  }
}
