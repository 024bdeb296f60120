import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { Pipe } from '../../src/proof/clusters/etcd/pipe.ts'

export interface DelayingProxy extends AsyncDisposable {
  readonly address: string
  /** The bytes that it has forwarded, in both directions. */
  readonly bytes: number
}

/** Forwards connections to a loopback address, and delays each direction by half of the round trip. */
export async function startDelayingProxy(target: string, roundTripMs: number): Promise<DelayingProxy> {
  const path = { isCut: () => false, delayMs: () => roundTripMs / 2 }
  const sockets = new Set<Socket>()
  let bytes = 0
  const forward = (source: Socket, destination: Socket): void => {
    const pipe = new Pipe(source, destination, path)
    sockets.add(source)
    source.on('data', (chunk: Buffer) => {
      bytes += chunk.length
      pipe.push(chunk)
    })
    // Each error is followed by a `close` event, which the pipe forwards.
    source.on('error', () => {})
    source.on('close', () => sockets.delete(source))
  }
  const options = { allowHalfOpen: true, noDelay: true }
  const server = createServer(options, (near) => {
    const far = connect({ ...options, host: '127.0.0.1', port: Number(target.split(':')[1]) })
    forward(near, far)
    forward(far, near)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    get bytes() {
      return bytes
    },
    async [Symbol.asyncDispose]() {
      for (const socket of sockets) socket.destroy()
      await once(server.close(), 'close')
    },
  }
}
