/** Starts three nodes, each with an instance of an example's service: `node bin/run.js examples/serve/main.ts posts`. */
import { once } from 'node:events'
import { parseArgs } from 'node:util'
import { serve } from '@hono/node-server'
import { testCluster } from '../../src/entries/testing.ts' // 'dure/testing' in a project of your own
import { besideEachNode, services } from './services.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { port: { type: 'string', default: '9001' } },
})
const [name = ''] = positionals
const service = services.get(name)
if (service === undefined) {
  console.error(`there is no service "${name}": choose one of ${[...services.keys()].join(', ')}`)
  process.exit(2)
}

{
  await using cluster = await testCluster({ nodes: 3 })
  for (const [i, { fetch }] of (await besideEachNode(cluster, service)).entries()) {
    const port = Number(values.port) + i
    await once(serve({ fetch, port, hostname: '127.0.0.1' }), 'listening')
    console.log(`${name} on node ${i + 1}: http://127.0.0.1:${port}`)
  }
  console.log('Ctrl-C stops the nodes and removes their data.')
  await new Promise((resolve) => process.on('SIGINT', resolve).on('SIGTERM', resolve))
}
process.exit()
