import { once } from 'node:events'
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { waitingWith } from '../../../../test/support/waiting.ts'
import { tcpFraming } from '../../../cluster/wire/frame/tcp-framing.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { endpoint } from '../../network.ts'
import { NodeRandom } from '../node-random.ts'
import { parseAddress } from './address.ts'
import { NodeNetwork, type NodeNetworkOptions } from './node-network.ts'

const closing: (() => Promise<void> | void)[] = []
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close()
})

const { until } = waitingWith({ intervalMs: 1 })

async function node(nodeId: number, options: Partial<NodeNetworkOptions> = {}): Promise<NodeNetwork> {
  const member = { framing: tcpFraming, clusterId: 'test', nodeId, listen: '127.0.0.1:0' }
  const network = new NodeNetwork({ ...member, ...options }, new NodeRandom())
  closing.push(() => network.close())
  await network.listen()
  return network
}

test('a member responds to one with a lower id on the connection on which it last received a message', async () => {
  const [one, two] = [await node(1), await node(2)]
  const heard: string[] = []
  one.onMessage((_, message) => heard.push(text(message)))
  two.onMessage((from, message) => void two.send(from, message))
  const [toOne, toTwo] = [await relayTo(one.address!), await relayTo(two.address!)]
  one.setPeers(new Map([[2, toTwo.address]]))
  two.setPeers(new Map([[1, toOne.address]]))
  await until(() => toOne.carried.length === 2 && toTwo.carried.length === 2)
  const echo = async (message: string) => {
    one.send(endpoint(2), utf8(message))
    await until(() => heard.includes(message))
    return [toOne, toTwo].map(({ carried }) => carried.filter((chunk) => chunk.includes(message)).length)
  }
  // Wait until node 1 sends on the connection that it dialed. Until that handshake completes, it uses the connection
  // that node 2 dialed.
  for (let i = 0; (await echo(`try ${i}.`))[1] === 0; i++);
  expect(await echo('both ways')).toEqual([0, 2])

  // Node 1 closes its connection without node 2 noticing.
  one.setPeers(new Map())
  expect(await echo('the other way')).toEqual([2, 0])
})

test('a member that has moved is reached at its new address, although its old connection seems open', async () => {
  const two = await node(2)
  const heard: string[] = []
  two.onMessage((_, message) => heard.push(text(message)))
  const old = await node(1, { peers: new Map([[2, (await relayTo(two.address!)).address]]) })
  await until(() => old.isReachable(endpoint(2)))
  old.send(endpoint(2), utf8('from the old place'))
  await until(() => heard.length === 1)
  await old.close()

  // Node 1 restarts at a new address. It does not know node 2's address, so it can only respond.
  const moved = await node(1)
  moved.onMessage((from, message) => void moved.send(from, message))
  two.setPeers(new Map([[1, moved.address!]]))
  await until(() => two.isReachable(endpoint(1)))
  two.send(endpoint(1), utf8('at the new place'))
  await until(() => heard.includes('at the new place'))
})

/** Relays bytes in both directions, but does not propagate the closing of a connection. */
async function relayTo(address: string): Promise<{ readonly address: string; readonly carried: string[] }> {
  const carried: string[] = []
  const sockets: Socket[] = []
  const server = createServer((near) => {
    const far = createConnection(parseAddress(address))
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.push(from)
      from.on('error', () => {})
      from.on('data', (chunk) => {
        carried.push(chunk.toString('latin1'))
        to.write(chunk)
      })
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  closing.push(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, carried }
}
