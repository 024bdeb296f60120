/** Starts three nodes, each with an instance of the service: `node scripts/run.js examples/ml/serve.ts --port 9001`. */
import { once } from 'node:events'
import { parseArgs } from 'node:util'
import { serve } from '@hono/node-server'
import { testCluster } from 'dure/testing'
import type { Features } from './dataset.ts'
import { openFeatureStore } from './on-cassandra.ts'
import { serviceOnNode } from './on-node.ts'

const { values } = parseArgs({
  options: { port: { type: 'string', default: '9001' }, cassandra: { type: 'string' } },
})

{
  const endpoints = values.cassandra?.split(',')
  await using featureStore = endpoints && (await openFeatureStore(endpoints))
  const features = featureStore?.keyspace<Features>('features', { consistency: 'eventual' })
  // The first call creates the table, which takes longer than a request should.
  await features?.get('nobody', { timeoutMs: 60_000 })

  await using cluster = await testCluster({ nodes: 3 })
  for (const node of cluster.nodes) {
    const { fetch } = await serviceOnNode(cluster, node, features)
    const port = Number(values.port) + node - 1
    await once(serve({ fetch, port, hostname: '127.0.0.1' }), 'listening')
    console.log(`node ${node}: http://127.0.0.1:${port}`)
  }
  console.log('Ctrl-C stops the nodes and removes their data.')
  await new Promise((resolve) => process.on('SIGINT', resolve).on('SIGTERM', resolve))
}
process.exit()
