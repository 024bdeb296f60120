// Delays the stop of a pod without which the cluster would lose its majority, until another pod has returned and caught up.
import { setTimeout as sleep } from 'node:timers/promises'
import { ask } from './local-node.mjs'
import { isIndispensable } from './votes.mjs'

/** Leaves the node 30 seconds of the grace period. */
const WAIT_MS_MAX = 240_000
/** Until then, the service may still route new connections here. */
const ROUTING_MS = 3_000

// A node that does not respond holds no majority together.
const mustWait = () => ask('/status').then(isIndispensable, () => false)

// Ask before the pause, so that pods that are stopped together do not wait for each other.
while ((await mustWait()) && performance.now() < WAIT_MS_MAX - ROUTING_MS) await sleep(1_000)
await sleep(ROUTING_MS)
