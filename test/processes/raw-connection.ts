import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { HEADER_BYTES, PAYLOAD_BYTES_MAX, writeHeader } from '../../src/cluster/wire/frame/frame.ts'
import { StreamFrameDecoder } from '../../src/cluster/wire/frame/frame-decoder.ts'
import { decodeGreeting, encodeGreeting } from '../../src/cluster/wire/frame/greeting.ts'
import { tcpFraming } from '../../src/cluster/wire/frame/tcp-framing.ts'
import type { Greeting, Hello } from '../../src/runtime/node/network/framing.ts'

/** A payload, prefixed with its length and checksum. */
export function frame(payload: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(HEADER_BYTES + payload.length)
  writeHeader(bytes, 0, payload)
  bytes.set(payload, HEADER_BYTES)
  return bytes
}

export const hello = (clusterId: string, nodeId = 0): Uint8Array => {
  const { versionMin, versionMax } = tcpFraming
  const found: Hello = {
    kind: 'hello',
    versionMin,
    versionMax,
    clusterId,
    nodeId,
    expectedNodeId: 0,
    format: 0,
  }
  return frame(encodeGreeting(found))
}

export interface RawAnswer {
  readonly greeting: Greeting | undefined
  /** A greeting, followed by these payloads. */
  readonly payloads: readonly Uint8Array[]
}

/**
 * Sends raw bytes, and resolves with the bytes received once the peer disconnects. With `until: 'answered'`, it
 * resolves as soon as the peer sends anything after its greeting.
 */
export async function sendRaw(
  address: string,
  bytes: Uint8Array,
  until: 'closed' | 'answered' = 'closed',
): Promise<RawAnswer> {
  const socket = open(address)
  const payloads: Uint8Array[] = []
  const decoder = new StreamFrameDecoder(PAYLOAD_BYTES_MAX, PAYLOAD_BYTES_MAX)
  const closed = once(socket, 'close')
  socket.on('data', (chunk: Buffer) => {
    decoder.push(new Uint8Array(chunk), (payload) => {
      payloads.push(payload)
      return true
    })
    if (until === 'answered' && payloads.length > 1) socket.destroy()
  })
  socket.write(bytes)
  await closed
  const greeting = payloads[0] === undefined ? undefined : decodeGreeting(payloads[0])
  if (greeting instanceof Error) throw greeting
  return { greeting, payloads: payloads.slice(1) }
}

/** Sends bytes and disconnects. The peer must survive any content. */
export async function sendAndLeave(address: string, bytes: Uint8Array): Promise<void> {
  const socket = open(address)
  socket.resume()
  const closed = once(socket, 'close')
  socket.end(bytes)
  await closed
}

function open(address: string): Socket {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1')
  // The peer may disconnect during the write.
  socket.on('error', () => {})
  return socket
}

/** A proxy between a client and a node, which records the client's payloads. */
export class Eavesdropper implements AsyncDisposable {
  readonly heard: Uint8Array[] = []
  readonly #server = createServer()
  readonly #sockets = new Set<Socket>()

  static async listen(to: string): Promise<Eavesdropper> {
    const found = new Eavesdropper(to)
    found.#server.listen(0, '127.0.0.1')
    await once(found.#server, 'listening')
    return found
  }

  private constructor(to: string) {
    this.#server.on('connection', (client) => {
      const node = open(to)
      this.#sockets.add(client).add(node)
      client.on('error', () => {})
      const decoder = new StreamFrameDecoder(PAYLOAD_BYTES_MAX, PAYLOAD_BYTES_MAX)
      client.on('data', (chunk: Buffer) => {
        decoder.push(new Uint8Array(chunk), (payload) => this.heard.push(payload.slice()) > 0)
      })
      client.pipe(node).pipe(client)
    })
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy()
    await new Promise((resolve) => this.#server.close(resolve))
  }
}
