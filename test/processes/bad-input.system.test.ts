import { once } from 'node:events'
import { connect } from 'node:net'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { ClientStore } from '../../src/cluster/client/client-store.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { encodeCommand } from '../../src/cluster/wire/command/codec.ts'
import type { Envelope, Request } from '../../src/cluster/wire/envelope/envelope.ts'
import { readEnvelopes } from '../../src/cluster/wire/envelope/envelope-reader.ts'
import { EnvelopeWriter } from '../../src/cluster/wire/envelope/envelope-writer.ts'
import { PAYLOAD_BYTES_MAX } from '../../src/cluster/wire/frame/frame.ts'
import { concatBytes, utf8 } from '../../src/foundation/bytes.ts'
import { DureError } from '../../src/foundation/errors.ts'
import { groupId, logIndex, nodeId, sessionId, term } from '../../src/foundation/ids.ts'
import { limits } from '../../src/ports/key-value/limits.ts'
import { CLUSTER_ID, ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { SeededRandom } from '../../src/runtime/seeded-random.ts'
import { Eavesdropper, frame, hello, sendAndLeave, sendRaw } from './raw-connection.ts'

let cluster: ProcessCluster
let address: string
let other: ClientStore
let written = 0

beforeAll(async () => {
  cluster = await ProcessCluster.start({ nodeCount: 1 })
  address = cluster.addresses[0]!
  other = await cluster.connect()
  await other.put(utf8('kept'), utf8('0'))
})

/** Checks that the node has not restarted, and still serves a client whose connection was open throughout. */
afterEach(async () => {
  expect(cluster.isRunning(1)).toBe(true)
  await other.put(utf8('kept'), utf8(String(++written)))
  const { value } = await other.get(utf8('kept'))
  expect(Buffer.from(value!).toString()).toBe(String(written))
})

afterAll(async () => {
  await other.close()
  await cluster[Symbol.asyncDispose]()
})

const problems = () =>
  cluster
    .logOf(1)
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as { event: string; error?: { code: string; message: string } })
    .filter(({ event }) => event === 'network')
    .map(({ error }) => error!)

const message = (...envelopes: readonly Envelope[]): Uint8Array => {
  const writer = new EnvelopeWriter()
  for (const envelope of envelopes) writer.add(envelope)
  return writer.take()
}

const envelopesOf = (payload: Uint8Array): Envelope[] => {
  const envelopes: Envelope[] = []
  readEnvelopes(payload, (envelope) => envelopes.push(envelope))
  return envelopes
}

const request = (asked: Request): Envelope => ({
  type: 'request',
  id: 1,
  group: groupId(0),
  timeoutMs: 1_000,
  hops: 0,
  request: asked,
})
const getKey = (key: Uint8Array): Envelope => request({ kind: 'get', key, consistency: 'strong' })

describe('over TCP', () => {
  test.for([
    ['a request over HTTP, without a greeting', utf8('GET / HTTP/1.1\r\n\r\n'), 'HTTP has its own port'],
    ['plain text without a greeting', utf8('HELO example.org\r\n'), 'is the other side a Dure'],
    ['a frame of an unknown greeting', frame(utf8('HELLO')), 'did not begin with a Dure greeting'],
    ['an oversized greeting', frame(new Uint8Array(2_000)), 'at most 1024 are allowed'],
    ['a damaged frame', damaged(frame(utf8('x'))), 'does not match its checksum'],
    ['a frame over its limit', lengthOf(PAYLOAD_BYTES_MAX + 1), `at most ${PAYLOAD_BYTES_MAX} are allowed`],
  ] as const)('%s ends the connection, and the log says why', async ([name, bytes, reason]) => {
    const isGreeting = name.includes('greeting')
    await sendRaw(address, isGreeting ? bytes : concatBytes([hello(CLUSTER_ID), bytes]))
    await expect.poll(() => problems().at(-1)?.message).toContain(reason)
    expect(problems().at(-1)!.code).toBe('protocol')
  })

  test.for([
    ['an unknown kind of message', new Uint8Array([1, 200, 1, 2, 3])],
    ['an unknown format', new Uint8Array([99])],
    ['half a message', message(getKey(utf8('a'))).subarray(0, 6)],
    ['an empty message', new Uint8Array(0)],
  ] as const)('%s ends the connection', async ([, payload]) => {
    const { greeting, payloads } = await sendRaw(address, concatBytes([hello(CLUSTER_ID), frame(payload)]))
    expect(greeting).toMatchObject({ kind: 'hello', clusterId: CLUSTER_ID, nodeId: 1 })
    expect(payloads).toEqual([])
  })

  test('a client of another cluster is refused, and the error names both clusters', async () => {
    const { greeting } = await sendRaw(address, hello('zoo'))
    expect(greeting).toMatchObject({ kind: 'refusal', reason: 'wrong-cluster' })
    for (const part of [`belongs to cluster "${CLUSTER_ID}"`, 'asked for "zoo"', 'check the address'])
      expect(greeting).toMatchObject({ message: expect.stringContaining(part) })
    await using store = await connectRemote({ addresses: [address], clusterId: 'zoo' })
    let error: unknown
    const call = () =>
      store.get(utf8('kept'), { timeoutMs: 500 }).catch((reason: unknown) => (error = reason))
    // The call retries until its deadline, and ends with `timeout` if a busy machine delays its last retry beyond that.
    await expect.poll(call).not.toMatchObject({ code: 'timeout' })
    expect(error).toBeInstanceOf(DureError)
    expect(error).toMatchObject({
      code: 'wrong-cluster',
      outcome: 'failed',
      message: expect.stringContaining(`belongs to cluster "${CLUSTER_ID}"`),
    })
  })

  test("the node refuses an oversized key that bypasses the client's validation", async () => {
    const key = new Uint8Array(limits.keyBytesMax + 1).fill(97)
    const command = encodeCommand({
      kind: 'commit',
      logTimeMs: 0,
      session: sessionId(0),
      sequence: 0,
      lowWater: 0,
      idempotencyKey: 'forged',
      comparisons: [],
      operations: [{ kind: 'put', key, value: utf8('x') }],
    })
    const bytes = concatBytes([hello(CLUSTER_ID), frame(message(request({ kind: 'command', command })))])
    const { payloads } = await sendRaw(address, bytes, 'answered')
    expect(payloads.flatMap(envelopesOf)).toMatchObject([
      {
        response: {
          status: 'error',
          code: 'invalid',
          outcome: 'failed',
          message: expect.stringMatching(/1025 bytes.*1 to 1024/),
        },
      },
    ])
  })

  test('Raft messages from a client are ignored', async () => {
    const { term: before } = await cluster.status(1)
    const forged: Envelope = {
      type: 'raft',
      group: groupId(0),
      message: {
        type: 'append-request',
        from: nodeId(2),
        to: nodeId(1),
        term: term(1_000_000),
        previousLogIndex: logIndex(0),
        previousLogTerm: term(0),
        commitIndex: logIndex(5),
        entries: [],
      },
    }
    const bytes = concatBytes([hello(CLUSTER_ID), frame(message(forged, getKey(utf8('kept'))))])
    const { payloads } = await sendRaw(address, bytes, 'answered')
    expect(payloads.flatMap(envelopesOf)).toMatchObject([{ response: { status: 'value' } }])
    expect((await cluster.status(1)).term).toBe(before)
  })

  test('randomly mutated client traffic does not crash the node', async () => {
    await using proxy = await Eavesdropper.listen(address)
    {
      await using store = await connectRemote({ addresses: [proxy.address], pinned: true })
      const { version } = await store.put(utf8('heard/a'), utf8('1'))
      await store.put(utf8('heard/a'), utf8('2'), { ifVersion: version, idempotencyKey: 'once' })
      await store.commit({
        comparisons: [{ key: utf8('heard/a'), version }],
        operations: [
          { kind: 'put', key: utf8('heard/b'), value: new Uint8Array(300) },
          { kind: 'delete', key: utf8('heard/a') },
        ],
      })
      await store.delete(utf8('heard/c'))
      for await (const _ of store.range({ from: utf8('heard/') }, { pageSize: 1 }));
    }
    const [greeting, ...messages] = proxy.heard
    expect(messages.length).toBeGreaterThan(5)
    const seed = new SeededRandom(Date.now()).uint32()
    const random = new SeededRandom(seed)
    const streams = Array.from({ length: 300 }, (_, i) => {
      const mutated = messages.map((payload) => {
        const bytes = mutate(payload, random)
        // Most frames keep a valid checksum, so that the decoders behind that check are exercised too.
        return i % 4 === 0 ? mutate(frame(bytes), random) : frame(bytes)
      })
      return concatBytes([frame(i % 10 === 0 ? mutate(greeting!, random) : greeting!), ...mutated])
    })
    for (let i = 0; i < streams.length; i += 25) {
      await Promise.all(streams.slice(i, i + 25).map((bytes) => sendAndLeave(address, bytes)))
    }
    expect(cluster.isRunning(1), `the node died of seed ${seed}:\n${cluster.logOf(1)}`).toBe(true)
  })
})

describe('over HTTP', () => {
  test.for([
    ['PUT', 'keys have 1 to 1024 bytes', 400, `/v1/keys/${'k'.repeat(limits.keyBytesMax + 1)}`, 'x'],
    ['PUT', 'at most', 413, '/v1/keys/large', 'x'.repeat(limits.valueBytesMax + 1)],
    ['POST', 'the body is not JSON', 400, '/v1/faults', '{"disk_stall_ms":'],
    ['POST', 'disk_stall', 400, '/v1/faults', '{"disk_stall":5}'],
    ['GET', 'limit', 400, '/v1/range?limit=0', undefined],
    ['GET', '/v1/keys/{key}', 404, '/v1/nothing', undefined],
  ] as const)('%s is refused: %s', async ([method, reason, status, path, body]) => {
    const response = await cluster.fetch(1, path, {
      method,
      headers: { 'content-type': 'application/json' },
      ...(body !== undefined && { body }),
    })
    expect(response.status).toBe(status)
    expect(await response.json()).toMatchObject({
      outcome: 'failed',
      message: expect.stringContaining(reason),
    })
  })

  test('an incomplete request body blocks no other request, and is not stored', async () => {
    const socket = connect(Number(cluster.httpAddresses[0]!.split(':')[1]), '127.0.0.1')
    socket.on('error', () => {})
    socket.write('PUT /v1/keys/half HTTP/1.1\r\nhost: x\r\ncontent-length: 1000\r\n\r\nhalf')
    expect((await cluster.fetch(1, '/v1/keys/whole', { method: 'PUT', body: 'x' })).status).toBe(200)
    socket.destroy()
    await once(socket, 'close')
    expect((await cluster.fetch(1, '/v1/keys/half')).status).toBe(404)
  })
})

test('after all this input, a restarted node replays its log', async () => {
  const { applied_index } = await cluster.status(1)
  await cluster.kill(1)
  await cluster.start(1)
  await expect.poll(async () => (await cluster.status(1)).applied_index).toBeGreaterThanOrEqual(applied_index)
})

function mutate(bytes: Uint8Array, random: SeededRandom): Uint8Array {
  const changed = bytes.slice()
  if (changed.length === 0) return changed
  for (let i = random.integer(1, 3); i > 0; i--) {
    changed[random.integer(0, changed.length - 1)] = random.pick([
      0,
      1,
      127,
      128,
      255,
      random.integer(0, 255),
    ])
  }
  return random.next() < 0.2 ? changed.subarray(0, random.integer(0, changed.length)) : changed
}

function damaged(bytes: Uint8Array): Uint8Array {
  bytes[bytes.length - 1]! ^= 1
  return bytes
}

/** A frame header that declares a payload of this size. */
function lengthOf(bytes: number): Uint8Array {
  const header = new Uint8Array(9)
  new DataView(header.buffer).setUint32(0, bytes, true)
  return header
}
