import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { pipeline, Transform } from 'node:stream'

export interface ThrottlingProxy extends AsyncDisposable {
  readonly address: string
  /** The bytes that it has forwarded to the target. */
  readonly bytes: number
}

/** Forwards connections to a loopback address, and limits the rate of each one towards that address. */
export async function startThrottlingProxy(target: string, bytesPerSecond: number): Promise<ThrottlingProxy> {
  const sockets = new Set<Socket>()
  let bytes = 0
  const server = createServer((near) => {
    const far = connect(Number(target.split(':')[1]), '127.0.0.1')
    const throttle = new Transform({
      transform(chunk: Buffer, _, done) {
        bytes += chunk.length
        setTimeout(() => done(undefined, chunk), (1_000 * chunk.length) / bytesPerSecond)
      },
    })
    sockets.add(near)
    // An error closes both sockets, and the nodes reconnect.
    pipeline(near, throttle, far, near, () => sockets.delete(near))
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
