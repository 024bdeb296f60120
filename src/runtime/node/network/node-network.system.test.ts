import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { createConnection, createServer, type Socket } from 'node:net'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { waitingWith } from '../../../../test/support/waiting.ts'
import { tcpFraming } from '../../../cluster/wire/frame/tcp-framing.ts'
import { concatBytes, text, utf8 } from '../../../foundation/bytes.ts'
import type { DureError } from '../../../foundation/errors.ts'
import { freePorts } from '../../../proof/clusters/free-ports.ts'
import { type Endpoint, endpoint } from '../../network.ts'
import { type NetworkUnderTest, networkCases } from '../../testing/network-cases.ts'
import { NodeRandom } from '../node-random.ts'
import { NodeNetwork, type NodeNetworkOptions } from './node-network.ts'

const closing: (() => Promise<void> | void)[] = []
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close()
})

const { until } = waitingWith({ intervalMs: 1 })

async function open(
  options: Partial<NodeNetworkOptions> = {},
): Promise<NodeNetwork & { problems: DureError[] }> {
  const problems: DureError[] = []
  const network = new NodeNetwork(
    {
      framing: tcpFraming,
      clusterId: 'test',
      onProblem: (problem) => problems.push(problem),
      ...options,
    },
    new NodeRandom(),
  )
  closing.push(() => network.close())
  await network.listen()
  return Object.assign(network, { problems })
}

const node = (nodeId: number, options: Partial<NodeNetworkOptions> = {}) =>
  open({ nodeId, listen: '127.0.0.1:0', ...options })

async function pair(): Promise<NetworkUnderTest> {
  // Node 1 restarts on its port, so the port must be reserved.
  const [portOfOne, unusedPort] = await freePorts(2)
  const addressOfOne = `127.0.0.1:${portOfOne}`
  const one = await node(1, { listen: addressOfOne })
  const two = await node(2, { peers: new Map([[1, addressOfOne]]) })
  one.setPeers(new Map([[2, two.address!]]))
  two.onMessage(() => {})
  const client = await open({ clusterId: '' })
  one.onMessage(() => {})
  return {
    one,
    two,
    client,
    addressOfOne,
    addressOfNobody: `127.0.0.1:${unusedPort}`,
    until,
    stopOne: () => one.close(),
    startOne: () => node(1, { listen: addressOfOne, peers: new Map([[2, two.address!]]) }),
  }
}

/**
 * Starts a fake node 2 and returns its address. It completes the handshake of the first connection, and then stops
 * responding on all connections.
 */
async function silentNode(): Promise<string> {
  let isSilent = false
  const server = createServer((socket) => {
    socket.on('error', () => {})
    closing.push(() => void socket.destroy())
    if (isSilent) return
    isSilent = true
    socket.once('data', () => {
      socket.pause()
      const hello = tcpFraming.encodeGreeting({
        kind: 'hello',
        versionMin: tcpFraming.versionMin,
        versionMax: tcpFraming.versionMax,
        format: 0,
        clusterId: 'test',
        nodeId: 2,
        expectedNodeId: 1,
      })
      const header = new Uint8Array(tcpFraming.headerBytes)
      tcpFraming.writeHeader(header, 0, hello)
      socket.write(Buffer.concat([header, hello]))
    })
  }).listen(0, '127.0.0.1')
  closing.push(() => void server.close())
  await once(server, 'listening')
  return `127.0.0.1:${(server.address() as { port: number }).port}`
}

describe('the Node network passes the conformance cases', () => {
  for (const { name, run } of networkCases) test(name, async () => run(await pair()))
})

describe('a greeting that is refused', () => {
  test('names both clusters, on both sides', async () => {
    const one = await node(1)
    one.onMessage(() => {})
    const two = await node(2, { clusterId: 'other', peers: new Map([[1, one.address!]]) })
    await until(() => one.problems.length > 0 && two.problems.length > 0)
    for (const problem of [one.problems[0]!, two.problems[0]!]) {
      expect(problem.code).toBe('wrong-cluster')
      expect(problem.message).toContain('"test"')
      expect(problem.message).toContain('"other"')
    }
    expect(two.isReachable(endpoint(1))).toBe(false)
  })

  test('reports an error to a node that dials the wrong member', async () => {
    const three = await node(3)
    three.onMessage(() => {})
    const two = await node(2, { peers: new Map([[1, three.address!]]) })
    await until(() => two.problems.length > 0)
    expect(two.problems[0]!.code).toBe('invalid')
    expect(two.problems[0]!.message).toContain('this is node 3, the other side wanted node 1')
    await until(() => three.problems.length > 0)
  })

  test('reports two nodes with one id', async () => {
    const one = await node(1)
    one.onMessage(() => {})
    const twin = await node(1)
    // The second node has wrongly been given ID 1 too. It dials the first node, expecting to find node 2 there.
    twin.setPeers(new Map([[2, one.address!]]))
    await until(() => twin.problems.length > 0)
    expect(twin.problems[0]!.code).toBe('invalid')
  })

  test('notifies a member that it was removed, even in the middle of a connection', async () => {
    const one = await node(1)
    one.onMessage(() => {})
    const two = await node(2, { peers: new Map([[1, one.address!]]) })
    await until(() => two.isReachable(endpoint(1)))
    one.setPeers(new Map(), new Set([2]))
    await until(() => two.problems.length > 0)
    expect(two.problems[0]!.code).toBe('removed')
    expect(two.problems[0]!.message).toContain('node 2 was removed from this cluster')
    expect(two.isReachable(endpoint(1))).toBe(false)
  })

  test('names the versions of both sides', async () => {
    const one = await node(1)
    one.onMessage(() => {})
    const future = { ...tcpFraming, versionMin: 107, versionMax: 109 }
    const two = await node(2, { framing: future, peers: new Map([[1, one.address!]]) })
    await until(() => one.problems.length > 0 && two.problems.length > 0)
    for (const problem of [one.problems[0]!, two.problems[0]!]) {
      expect(problem.code).toBe('unsupported')
      expect(problem.message).toContain('107 to 109')
    }
  })

  test('reports a peer that speaks only protocol version 1, and advises an update', async () => {
    const one = await node(1)
    one.onMessage(() => {})
    const former = { ...tcpFraming, versionMin: 1, versionMax: 1 }
    const two = await node(2, { framing: former, peers: new Map([[1, one.address!]]) })
    await until(() => one.problems.length > 0 && two.problems.length > 0)
    for (const problem of [one.problems[0]!, two.problems[0]!]) {
      expect(problem.code).toBe('unsupported')
      const ours = `${tcpFraming.versionMin} to ${tcpFraming.versionMax}`
      expect(problem.message).toMatch(
        new RegExp(`protocol versions (1 to 1.*${ours}|${ours}.*1 to 1); Dure 0.4.0 and older`),
      )
    }
    expect(two.isReachable(endpoint(1))).toBe(false)
  })

  test('is reported once, not at every attempt', async () => {
    const one = await node(1)
    one.onMessage(() => {})
    const two = await node(2, { clusterId: 'other', peers: new Map([[1, one.address!]]) })
    await until(() => one.problems.length >= 2)
    expect(two.problems.length).toBe(1)
  })
})

test('a client without a cluster id learns it', async () => {
  const one = await node(1)
  const heard: string[] = []
  one.onMessage((_, message) => heard.push(text(message)))
  const client = await open({ clusterId: '' })
  client.send(client.connect(one.address!), utf8('hello'))
  await until(() => heard.length === 1)
  await until(() => client.clusterId === 'test')
})

test('a port in use ends in a clear error', async () => {
  const one = await node(1)
  await expect(node(2, { listen: one.address! })).rejects.toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('another process is using this port'),
  })
})

test.each(['', 'localhost', '127.0.0.1:', ':7001', '127.0.0.1:99999', '127.0.0.1:x'])(
  'the address %j is refused',
  async (address) => {
    const client = await open()
    expect(() => client.connect(address)).toThrow(/give a host and a port/)
  },
)

describe('a malformed stream', () => {
  async function raw(address: string): Promise<Socket> {
    const [host, port] = address.split(':')
    const socket = createConnection({ host: host!, port: Number(port) })
    socket.on('error', () => {})
    closing.push(() => void socket.destroy())
    await once(socket, 'connect')
    socket.resume()
    return socket
  }

  test.each([
    ['a web browser', utf8('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n')],
    ['a length over the limit', new Uint8Array([255, 255, 255, 255, 0, 0, 0, 0, 1])],
    ['a wrong checksum', new Uint8Array([1, 0, 0, 0, 9, 9, 9, 9, 1])],
  ])('closes the connection and is reported: %s', async (_, bytes) => {
    const one = await node(1)
    one.onMessage(() => {})
    const socket = await raw(one.address!)
    const closed = once(socket, 'close')
    socket.write(bytes)
    await closed
    await until(() => one.problems.length === 1)
    expect(one.problems[0]!.code).toBe('protocol')
    // The node keeps serving.
    const client = await open()
    const heard: string[] = []
    one.onMessage((_from, message) => heard.push(text(message)))
    client.send(client.connect(one.address!), utf8('still there?'))
    await until(() => heard.length === 1)
  })
})

test('mutated real streams end connections, never the node', async () => {
  const one = await node(1)
  const heard: Uint8Array[] = []
  one.onMessage((_, message) => heard.push(message))
  const frame = (payload: Uint8Array): Uint8Array => {
    const bytes = new Uint8Array(tcpFraming.headerBytes + payload.length)
    tcpFraming.writeHeader(bytes, 0, payload)
    bytes.set(payload, tcpFraming.headerBytes)
    return bytes
  }
  const { versionMin, versionMax } = tcpFraming
  const hello = { kind: 'hello', versionMin, versionMax, nodeId: 0, expectedNodeId: 1, format: 0 } as const
  const messages = [utf8('first message'), new Uint8Array(300).fill(7), utf8('last message')]
  const stream = concatBytes([
    frame(tcpFraming.encodeGreeting({ ...hello, clusterId: 'test' })),
    ...messages.map(frame),
  ])
  const port = Number(one.address!.split(':')[1])
  await Promise.all(
    Array.from({ length: 150 }, async (_, i) => {
      const mutated = stream.slice()
      const where = (i * 37) % mutated.length
      mutated[where] = mutated[where]! ^ (1 << (i % 8))
      const socket = createConnection({ host: '127.0.0.1', port })
      socket.on('error', () => {})
      socket.resume()
      socket.end(mutated)
      await once(socket, 'close')
    }),
  )
  // Checksums reject corrupted frames, so every delivered message must equal one of the originals.
  for (const message of heard) expect(messages.some((sent) => Buffer.from(sent).equals(message))).toBe(true)
  expect(one.problems.length).toBeGreaterThan(100)
  const before = heard.length
  const client = await open()
  client.send(client.connect(one.address!), messages[0]!)
  await until(() => heard.length > before)
})

test('a returning member is dialed as soon as it dials in, without waiting for the backoff', async () => {
  // Timers are frozen, so no backoff ever ends.
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  closing.push(() => void vi.useRealTimers())
  const turnUntil = async (condition: () => boolean): Promise<void> => {
    while (!condition()) await new Promise((resolve) => setImmediate(resolve))
  }
  const [port] = await freePorts(1)
  let attempts = 0
  const nobody = createServer((socket) => {
    attempts++
    socket.destroy()
  }).listen(port, '127.0.0.1')
  await once(nobody, 'listening')
  const address = `127.0.0.1:${port}`
  const two = await node(2, { peers: new Map([[1, address]]) })
  two.onMessage(() => {})
  await turnUntil(() => attempts === 1)
  nobody.close()
  await once(nobody, 'close')
  const one = await node(1, { listen: address, peers: new Map([[2, two.address!]]) })
  one.onMessage(() => {})
  await turnUntil(() => two.isReachable(endpoint(1)))
  expect(one.isReachable(endpoint(2))).toBe(true)
})

test('a client over the connection limit gets an error, and members can still connect', async () => {
  const one = await node(1, { connections: { clients: 1, others: 4 } })
  const heard: string[] = []
  one.onMessage((_, message) => heard.push(text(message)))
  const first = await open()
  first.send(first.connect(one.address!), utf8('first'))
  await until(() => heard.length === 1)
  const second = await open()
  second.send(second.connect(one.address!), utf8('second'))
  await until(() => second.problems.length > 0)
  expect(second.problems).toMatchObject([
    {
      code: 'unavailable',
      message: expect.stringMatching(
        /refused the connection: this node has 1 clients, the most .* \(ulimit -n\)/,
      ),
    },
  ])
  const member = await node(2, { peers: new Map([[1, one.address!]]) })
  await until(() => member.isReachable(endpoint(1)))

  await first.close()
  await until(() => {
    second.send(second.connect(one.address!), utf8('second'))
    return heard.includes('second')
  })
})

test('a member whose configured address is wrong is answered on the connection that it dialed', async () => {
  const [unusedPort] = await freePorts(1)
  const one = await node(1, { peers: new Map([[2, `127.0.0.1:${unusedPort}`]]) })
  one.onMessage((from) => void one.send(from, utf8('heard')))
  const two = await node(2, { peers: new Map([[1, one.address!]]) })
  const heard: string[] = []
  two.onMessage((_, message) => heard.push(text(message)))
  await until(() => two.isReachable(endpoint(1)))
  two.send(endpoint(1), utf8('here'))
  await until(() => heard.length === 1)
  await two.close()
  await until(() => one.send(endpoint(2), utf8('gone')) === 'unreachable')
})

test('a member that returns on another machine gets responses, although the old connection still seems open', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  closing.push(() => void vi.useRealTimers())
  // The machine has vanished: messages to it are neither refused nor answered.
  const one = await node(1, { peers: new Map([[2, await silentNode()]]) })
  one.onMessage((from) => void one.send(from, utf8('heard')))
  await until(() => one.isReachable(endpoint(2)))
  // Age node 1's outgoing connection, so that node 1 replaces it when node 2 dials in.
  vi.advanceTimersByTime(3_100)

  const two = await node(2, { peers: new Map([[1, one.address!]]) })
  const heard: string[] = []
  two.onMessage((_, message) => heard.push(text(message)))
  await until(() => two.isReachable(endpoint(1)))
  two.send(endpoint(1), utf8('here'))
  await until(() => heard.length === 1)
})

test('connecting to an HTTP port, or to a URL, gives an error that names the mistake', async () => {
  const http = createHttpServer().listen(0, '127.0.0.1')
  closing.push(() => void http.close())
  await once(http, 'listening')
  const address = `127.0.0.1:${(http.address() as { port: number }).port}`
  const client = await open({ clusterId: '' })
  client.send(client.connect(address), utf8('hello'))
  await until(() => client.problems.length === 1)
  expect(client.problems[0]).toMatchObject({
    code: 'protocol',
    message: `${address}: this port serves HTTP: use the port for peers and clients, which the node reports as peer_address in /status`,
  })
  expect(() => client.connect(`http://${address}`)).toThrow(
    'which is a URL: give the host and the port for peers',
  )
})

test('connections that arrive before there is a listener wait', async () => {
  const one = await node(1)
  const client = await open()
  client.send(client.connect(one.address!), utf8('early'))
  await new Promise((resolve) => setImmediate(resolve))
  const heard: string[] = []
  one.onMessage((_, message) => heard.push(text(message)))
  await until(() => heard.length === 1)
  expect(heard).toEqual(['early'])
})

describe('a send queue', () => {
  test('is bounded, and refuses messages when it is full', async () => {
    const one = await node(1, { queueBytesMax: 1 << 20, peers: new Map([[2, await silentNode()]]) })
    await until(() => one.isReachable(endpoint(2)))
    let accepted = 0
    while (one.send(endpoint(2), new Uint8Array(65_536)) === 'accepted') {
      accepted++
      if (accepted % 8 === 0) await new Promise((resolve) => setImmediate(resolve))
      expect(accepted).toBeLessThan(1_000)
    }
    expect(accepted).toBeGreaterThan(8)
  })
})

describe('the fault gate', () => {
  test('drops both directions in silence until it is cleared', async () => {
    // Count the frames that node 1 decodes, so that the test can tell when a message has arrived and been dropped.
    let arrived = 0
    const counting: typeof tcpFraming = {
      ...tcpFraming,
      decoder() {
        const decoder = tcpFraming.decoder()
        return {
          acceptMessages: () => decoder.acceptMessages(),
          push: (chunk, onPayload) =>
            decoder.push(chunk, (payload) => {
              arrived++
              return onPayload(payload)
            }),
        }
      },
    }
    const one = await node(1, { framing: counting })
    const two = await node(2, { peers: new Map([[1, one.address!]]) })
    one.setPeers(new Map([[2, two.address!]]))
    const heard: string[] = []
    const listen = (name: string) => (_: Endpoint, message: Uint8Array) =>
      heard.push(`${name}: ${text(message)}`)
    one.onMessage(listen('one'))
    two.onMessage(listen('two'))
    await until(() => one.isReachable(endpoint(2)) && two.isReachable(endpoint(1)))

    one.faults.block(endpoint(2))
    expect(one.isReachable(endpoint(2))).toBe(false)
    expect(one.faults.blocked).toEqual([2])
    expect(one.send(endpoint(2), utf8('lost on the way out'))).toBe('accepted')
    const before = arrived
    two.send(endpoint(1), utf8('lost on the way in'))
    await until(() => arrived === before + 1)
    one.faults.unblock(endpoint(2))
    expect(one.isReachable(endpoint(2))).toBe(true)

    two.faults.disturb({ lossProbability: 1 })
    expect(two.send(endpoint(1), utf8('lost by chance'))).toBe('accepted')
    two.faults.disturb({ lossProbability: 0, delayMs: 20 })
    const sentMs = performance.now()
    two.send(endpoint(1), utf8('late'))
    await until(() => heard.includes('one: late'))
    expect(performance.now() - sentMs).toBeGreaterThanOrEqual(19)

    two.faults.clear()
    one.send(endpoint(2), utf8('last'))
    await until(() => heard.includes('two: last'))
    expect(heard).toEqual(['one: late', 'two: last'])
  })
})

test('reports a member that closes its connections, once, and its return', async () => {
  const { two, stopOne, startOne } = await pair()
  const reports: [Endpoint, boolean][] = []
  two.onMemberConnection!((member, isConnected) => reports.push([member, isConnected]))
  await until(() => two.isReachable(endpoint(1)))
  await stopOne()
  await until(() => reports.length > 0)
  const restarted = await startOne()
  restarted.onMessage(() => {})
  await until(() => two.isReachable(endpoint(1)) && restarted.isReachable(endpoint(2)))
  expect(reports).toEqual([
    [1, false],
    [1, true],
  ])
})
