import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { inventoryService } from '../../examples/inventory/service.ts'
import { besideEachNode, services } from '../../examples/serve/services.ts'
import { testCluster } from '../../src/entries/testing.ts'

const CURL =
  /^curl (?:-X (\w+) )?'?localhost:900(\d)([^\s']+)'?(?: -d '([^']*)')?(?: +# (soon )?(\d{3})? ?(.+)?)?$/

test.for([...services])(
  'the service of %s answers as its page says',
  async ([name, service], { onTestFailed }) => {
    await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
    const apps = await besideEachNode(cluster, service)
    const page = readFileSync(new URL(`../../examples/${name}/README.md`, import.meta.url), 'utf8')
    for (const line of page.match(/^curl .*/gm)!) {
      const [, method, node, path, body = null, soon, status, answer] = CURL.exec(line)!
      const ask = async () => {
        const response = await apps[Number(node) - 1]!.request(path!, {
          method: method ?? (body ? 'POST' : 'GET'),
          body,
        })
        return { status: response.status, answer: await response.text() }
      }
      for (let tries = 0; soon && tries < 60 && (await ask()).answer !== answer; tries++)
        await cluster.sleep(500)
      expect(await ask(), line).toMatchObject({
        status: Number(status ?? (answer ? 200 : 204)),
        ...(answer && { answer }),
      })
    }
  },
)

test('a delivery that is sent twice counts once, and a wrong one is refused', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 1, simulated: true, seed: 1, onTestFailed })
  const [app] = await besideEachNode(cluster, inventoryService)
  for (const path of ['/strong/lamp', '/eventual/lamp']) {
    const statuses: number[] = []
    for (const body of ['{"id":"a","count":2}', '{"id":"a","count":2}', '{"id":"b","count":-1}', 'two'])
      statuses.push((await app!.request(`${path}/deliveries`, { method: 'POST', body })).status)
    expect(statuses).toEqual([204, 204, 400, 400])
    expect(await (await app!.request(path)).json()).toEqual({ left: 2 })
  }
})
