import { readFileSync } from 'node:fs'
import type { Hono } from 'hono'
import { expect, test } from 'vitest'
import { serviceOnNode as hotel } from '../../examples/hotel/on-node.ts'
import { serviceOnNode as ml } from '../../examples/ml/on-node.ts'
import { testCluster } from '../../src/entries/testing.ts'

const CURL = /^curl (?:-X (\w+) )?'?localhost:900(\d)([^\s']+)'?(?: -d '([^']*)')?(?: +# (\d{3})? ?(.+)?)?$/

test.for(Object.entries({ hotel, ml }))(
  'the service of the example %s responds as its README shows',
  async ([name, service], { onTestFailed }) => {
    await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
    const apps: Hono[] = []
    for (const node of cluster.nodes) apps.push(await service(cluster, node))
    const page = readFileSync(new URL(`../../examples/${name}/README.md`, import.meta.url), 'utf8')
    for (const line of page.match(/^curl .*/gm)!) {
      const [, method, node, path, body = null, status, answer] = CURL.exec(line)!
      const response = await apps[Number(node) - 1]!.request(path!, {
        method: method ?? (body ? 'POST' : 'GET'),
        body,
      })
      expect({ status: response.status, answer: await response.text() }, line).toMatchObject({
        status: Number(status ?? (answer ? 200 : 204)),
        ...(answer && { answer }),
      })
    }
  },
)
