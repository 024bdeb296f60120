import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { open } from '../../src/entries/index.ts'
import { testCluster } from '../../src/entries/testing.ts'

/** Like a node that is starting, it accepts connections, but their handshakes wait until `release`. */
async function slowProxyTo(address: string) {
  const [host, port] = address.split(':')
  const released = Promise.withResolvers<void>()
  const server = createServer(async (socket) => {
    // The test ends connections from both sides.
    socket.on('error', () => {})
    await released.promise
    pipeline(socket, connect({ host, port: Number(port) }), socket, () => {})
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    wasDialed: once(server, 'connection'),
    release: released.resolve,
    [Symbol.dispose]: () => void server.close(),
  }
}

test('an attempt that timed out during a handshake is not sent later, over a newer delete', {
  timeout: 120_000,
}, async () => {
  await using cluster = await testCluster({ nodes: 3 })
  const leader = await cluster.leader()
  const addressOf = (node: number) => cluster.addresses[node - 1]!
  const follower = addressOf(cluster.nodes.find((node) => node !== leader)!)
  using slow = await slowProxyTo(follower)
  await using dure = await open({ connect: [addressOf(leader), slow.address, follower] })
  await dure.createKeyspace('carts', { conflicts: 'newest' }, { timeoutMs: 30_000 })
  const carts = dure.keyspace('carts')
  const patient = { timeoutMs: 30_000 }
  // A client closes unused connections at most every two seconds. Let it do so at the next call, and not later.
  await sleep(2_000)
  // Without a session, a write would first read the keyspace's settings.
  await dure.keyspace('other').put('opens-the-session', 1, patient)

  await cluster.kill(leader)
  await carts.put('a', 1, patient)
  await carts.delete('a', patient)
  await slow.wasDialed
  slow.release()
  await sleep(1_000)

  expect((await carts.get('a', patient)).exists).toBe(false)
})
