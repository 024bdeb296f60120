import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { testCluster } from 'dure/testing'
import { expect, onTestFinished, test } from 'vitest'
import { createLeaderless } from '../../examples/shop/common/store.ts'
import { LocalCluster } from '../../examples/shop/demo/local-cluster.ts'

/** A cluster of stand-ins for nodes, which respond with these statuses or drop the connection. */
async function clusterOf(...statuses: readonly (number | 'down')[]) {
  const received: string[] = []
  const nodes = statuses.map(async (status, i) => {
    const server = createServer(async (request, response) => {
      received.push(`${i + 1}: ${await text(request)}`)
      if (status === 'down') request.socket.destroy()
      else response.writeHead(status).end()
    }).listen(0, '127.0.0.1')
    onTestFinished(() => server.close().closeAllConnections())
    await once(server, 'listening')
    return `${i + 1}=127.0.0.1:${(server.address() as AddressInfo).port}`
  })
  const cluster = new LocalCluster('unused', (await Promise.all(nodes)).join())
  const send = async (body: string) =>
    (await cluster.forwardSpans(await new Blob([body]).arrayBuffer(), 'application/json')).status
  return { received, send }
}

test('spans go to the next available node, and later ones go there directly', async () => {
  const { received, send } = await clusterOf('down', 503, 200)
  expect([await send('a'), await send('b')]).toEqual([200, 200])
  expect(received).toEqual(['1: a', '2: a', '3: a', '3: b'])
})

test('the sender of spans gets a 400 if a node rejects them, and a 503 if no node is available', async () => {
  expect(await (await clusterOf(400, 200)).send('a')).toBe(400)
  expect(await (await clusterOf('down', 'down')).send('a')).toBe(503)
})

test.for([
  [1, 1],
  [2, 2],
  [3, 3],
  [4, 4],
  [7, 5],
] as const)(
  'on %i nodes, a leaderless keyspace of the shop asks for %i replicas',
  async ([nodes, copies]) => {
    await using cluster = await testCluster({ nodes, simulated: true })
    await cluster.run(async () => {
      const dure = await cluster.open()
      await createLeaderless(dure, 'carts')
      // This throws if the keyspace has other settings.
      await dure.createKeyspace('carts', { copies, write: 1, read: 1 })
    })
  },
)

test('the shop opens a leaderless keyspace that was created for another cluster size, but not an ordinary one', async () => {
  await using cluster = await testCluster({ nodes: 3, simulated: true })
  await cluster.run(async () => {
    const dure = await cluster.open()
    await dure.createKeyspace('carts', { copies: 5, write: 1, read: 1 })
    await createLeaderless(dure, 'carts')
    await dure.keyspace('reviews').put('a', 1)
    await expect(createLeaderless(dure, 'reviews')).rejects.toThrow('has keys already')
  })
})
