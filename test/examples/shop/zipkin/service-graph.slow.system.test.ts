import { join } from 'node:path'
import { expect, inject, test } from 'vitest'
import { ServerProcess } from '../../../../bench/contenders/server-process.ts'
import { productEvents } from '../../../../examples/shop/common/contract.ts'
import { jsonClient } from '../../../../examples/shop/common/json-client.ts'
import { serviceNames } from '../../../../examples/shop/common/service.ts'
import { sampleProducts } from '../../../../examples/shop/demo/sample-data.ts'
import { ServiceProcess } from '../../../../examples/shop/demo/service-process.ts'
import { Orders } from '../../../../examples/shop/order/orders.ts'
import { Wallets } from '../../../../examples/shop/payment/wallets.ts'
import { open, sendTraces } from '../../../../src/entries/index.ts'
import { testCluster } from '../../../../src/entries/testing.ts'
import { freePorts } from '../../../../src/proof/clusters/free-ports.ts'
import { WaitAborted, waitFor } from '../../../../src/proof/clusters/wait-for.ts'
import { createLog } from '../../../../src/server/log/log.ts'
import { type ServerOptions, startServer } from '../../../../src/server/start-server.ts'
import type { ServiceGraphJson } from '../../../../src/server/traces/traces-json.ts'
import { hasPrerequisite } from '../../../support/prerequisite.ts'

const home = process.env.ZIPKIN_HOME
const hasZipkin = hasPrerequisite({
  name: 'Zipkin',
  isPresent: home !== undefined,
  remedy: 'npm run test:long -- zipkin installs it',
})

/** Returns the URL of a new server on loopback. */
async function startZipkin(cleanup: AsyncDisposableStack): Promise<string> {
  const [port] = await freePorts(1)
  const address = ['ip=127.0.0.1', `port=${port}`, 'protocols[0]=http'].map(
    (part) => `--armeria.ports[0].${part}`,
  )
  const server = new ServerProcess({
    program: 'java',
    args: ['-jar', join(home!, 'lib/zipkin-server-slim.jar'), ...address],
    logPath: join(inject('runDirectory'), 'zipkin.log'),
  })
  cleanup.defer(() => server.stop(0))
  const url = `http://127.0.0.1:${port}`
  return waitFor('Zipkin', 120_000, async () => {
    if (!server.isRunning) throw new WaitAborted(`Zipkin ended: ${server.lastOutput}`)
    return (await fetch(`${url}/health`)).ok ? url : undefined
  })
}

type Links = readonly { parent: string; child: string; callCount: number; errorCount?: number }[]

test.runIf(hasZipkin)('Zipkin draws the same graph of the shop: calls, events and failures', async () => {
  await using cleanup = new AsyncDisposableStack()
  const zipkin = await startZipkin(cleanup)
  const beganMs = Date.now()
  const collector = await startServer({
    node: { status: () => ({ node_id: 1, members: [], unreachable: [] }) },
    httpHost: '127.0.0.1',
    httpPort: 0,
    log: createLog(),
    tracesTo: { url: new URL('/api/v2/spans', zipkin), share: 1 },
  } as unknown as ServerOptions)
  cleanup.defer(() => collector.close())
  const node = `http://127.0.0.1:${collector.port}`
  cleanup.use(sendTraces({ service: 'customers', url: node }))
  const { addresses } = cleanup.use(await testCluster({ nodes: 1 }))
  const dure = cleanup.use(await open({ connect: addresses, tracing: true }))
  const args = [`--connect=${addresses[0]}`, `--traces=${node}/v1/traces`]
  await Promise.all(serviceNames.map((name) => cleanup.use(new ServiceProcess(name, { args })).start()))
  const put = (service: string, path: string, body: unknown) =>
    jsonClient(dure.service(service).fetch)('PUT', path, body)

  await put('catalogue', '/products/tea/green', sampleProducts['tea/green'])
  await put('user', '/customers/alice', { name: 'Alice', email: 'alice@example.com' })
  // Waiting for the events in the store adds no calls to the graph, and spares the orders a retry.
  const orders = new Orders(dure)
  const prices = dure.projection('shop-prices', { from: productEvents(dure), version: 1, handle() {} })
  const { balances } = new Wallets(dure)
  for (const read of [
    () => prices.get('tea/green'),
    () => orders.buyers.get('alice'),
    () => balances.get('alice'),
  ])
    await expect.poll(read).toMatchObject({ exists: true })

  // The carrier refuses the last order, so it is refunded and its stock is returned.
  for (const [id, city] of ['KR/Seoul', 'KR/Busan', 'PT/Lisbon', 'NO/Tromsø'].entries())
    await put('order', `/orders/${id}`, { customer: 'alice', lines: [{ sku: 'tea/green', count: 1 }], city })
  await dure.service('payment').fetch('/wallets/bob')
  await expect(dure.service('mail').fetch('/')).rejects.toThrow('no process serves')

  const ours = async () => {
    const { calls } = (await (await fetch(`${node}/v1/service-graph`)).json()) as ServiceGraphJson
    return calls.map(({ from, to, calls, errors }) => `${from} → ${to} ${calls} ${errors}`).sort()
  }
  const theirs = async () => {
    const url = new URL(`/api/v2/dependencies?endTs=${Date.now()}&lookback=${Date.now() - beganMs}`, zipkin)
    const links = (await (await fetch(url)).json()) as Links
    // Only Zipkin draws a service's calls to itself. The catalogue makes one when it confirms a reservation.
    return links
      .filter(({ parent, child }) => parent !== child)
      .map((link) => `${link.parent} → ${link.child} ${link.callCount} ${link.errorCount ?? 0}`)
      .sort()
  }
  for (const graph of [ours, theirs]) {
    await expect
      .poll(graph, { timeout: 30_000, interval: 500 })
      .toEqual([
        'catalogue → order 1 0',
        'customers → catalogue 1 0',
        'customers → mail 1 1',
        'customers → order 4 0',
        'customers → payment 1 1',
        'customers → user 1 0',
        'order → catalogue 9 0',
        'order → payment 5 0',
        'order → user 4 0',
        'user → catalogue 1 0',
        'user → order 1 0',
        'user → payment 1 0',
      ])
  }
})
