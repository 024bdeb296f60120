import { setTimeout as sleep } from 'node:timers/promises'
import { ownLag } from '../../cluster/wire/catching-up.ts'
import { type NodeOverview, neededLagging } from './overview.ts'

/** Other nodes learn within about two seconds that a node has caught up. */
const POLLS_MAX = 15
const POLL_INTERVAL_MS = 200

/**
 * Observes the nodes again while some are catching up only according to other nodes, so that `dure status --strict`
 * succeeds right after `/readyz`. If the others insist, their report counts: a node may not know what it has missed.
 */
export async function untilReportsAgree<Nodes extends readonly NodeOverview[]>(
  observe: () => Promise<Nodes>,
  pause: () => Promise<unknown> = () => sleep(POLL_INTERVAL_MS),
): Promise<Nodes> {
  for (let polls = 1; ; polls++) {
    const nodes = await observe()
    const lagging = neededLagging(nodes)
    const isDisputed = lagging.length > 0 && lagging.every(({ node }) => claimsToBeReady(nodes, node))
    if (!isDisputed || polls === POLLS_MAX) return nodes
    await pause()
  }
}

function claimsToBeReady(nodes: readonly NodeOverview[], id: number): boolean {
  const status = nodes.find(({ node }) => node === id)?.status
  return status ? ownLag(status).length === 0 : false
}
