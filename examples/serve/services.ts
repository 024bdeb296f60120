import type { Hono } from 'hono'
import type { Dure } from '../../src/entries/index.ts' // 'dure' in a project of your own
import type { TestCluster } from '../../src/entries/testing.ts' // 'dure/testing'
import { hotelService } from '../hotel/service.ts'
import { inventoryService } from '../inventory/service.ts'
import { mlService } from '../ml/service.ts'
import { postsService } from '../posts/service.ts'

/** Receives a client of its own node, and a client of every node. */
type Service = (dure: Dure, nodes: readonly Dure[]) => Promise<Hono>

export const services = new Map<string, Service>([
  ['hotel', hotelService],
  ['inventory', inventoryService],
  ['ml', mlService],
  ['posts', postsService],
])

/** Creates the service for each node, with two extra routes that isolate the node and heal the network. */
export async function besideEachNode(cluster: TestCluster, service: Service): Promise<Hono[]> {
  const clients = await Promise.all(cluster.nodes.map((node) => cluster.open({ node })))
  const apps: Hono[] = []
  for (const node of cluster.nodes) {
    const app = await service(clients[node - 1]!, clients)
    app.post('/network/cut', async (context) => {
      const others = cluster.nodes.filter((each) => each !== node)
      await cluster.partition([[node], others])
      await cluster.leader({ among: others })
      return context.body(null, 204)
    })
    app.post('/network/heal', async (context) => {
      await cluster.heal()
      return context.body(null, 204)
    })
    apps.push(app)
  }
  return apps
}
