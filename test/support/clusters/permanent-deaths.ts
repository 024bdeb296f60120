import { expect } from 'vitest'
import type { ProcessCluster } from '../../../src/proof/clusters/processes/process-cluster.ts'
import { pause, waitFor } from '../../../src/proof/clusters/wait-for.ts'
import { KeyspaceLoad } from '../../../src/proof/healing/keyspace-load.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'

export const DEAD_AFTER = ['--dead-after', '2s']
const HEALING_MS_MAX = 120_000
const POLL_MS = 250

export const loadOn = (cluster: ProcessCluster, { anyFormat = false } = {}): KeyspaceLoad =>
  new KeyspaceLoad({
    connect: async () => ({ store: await cluster.connect(undefined, { anyFormat }), runtime: nodeTime }),
  })

/**
 * Kills the leader under load, waits for the rebuild, and does so again. Without a real rebuild, the keys that were on
 * both nodes would have no quorum, whatever the status says.
 */
export async function surviveTwoDeaths(cluster: ProcessCluster, load: KeyspaceLoad): Promise<void> {
  for (let deaths = 0; deaths < 2; deaths++) {
    await untilHealed(cluster, load)
    await load.during(async () => {
      const leader = await cluster.leader()
      await cluster.kill(leader)
      load.absent = [...load.absent, leader]
      await untilHealed(cluster, load)
    })
    await load.verifyAndChange()
  }
  const { members } = await cluster.status(await cluster.leader())
  expect(members.map(({ node_id }) => node_id)).toEqual(cluster.nodes)
}

async function untilHealed(cluster: ProcessCluster, load: KeyspaceLoad): Promise<void> {
  await waitFor(`the cluster to heal without nodes [${load.absent}]`, HEALING_MS_MAX, async () => {
    await pause(POLL_MS)
    for (const node of cluster.nodes.filter((node) => !load.absent.includes(node))) {
      const unhealed = load.unhealedIn(await cluster.status(node))
      if (unhealed !== undefined) throw new Error(unhealed)
    }
    return true
  })
}
