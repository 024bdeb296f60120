import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { Transform } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'

/** A proxy through which the nodes of a local cluster reach one node's peer port. Clients in this process bypass it. */
export class SlowPath implements Disposable {
  /** Towards the node, shared by all connections. */
  bytesPerSecond = Number.POSITIVE_INFINITY
  readonly #targetPort: number
  readonly #server = createServer({ noDelay: true }, (near) => this.#forward(near))
  readonly #sockets = new Set<Socket>()
  #freeAtMs = 0

  private constructor(targetPort: number) {
    this.#targetPort = targetPort
  }

  /** `peer` is the node's address, as `host:port`. */
  static async to(peer: string): Promise<SlowPath> {
    const path = new SlowPath(Number(peer.split(':').at(-1)))
    await once(path.#server.listen(0, '127.0.0.1'), 'listening')
    return path
  }

  /** The value of `NODE_OPTIONS` with which a process connects through this path. A local cluster has fixed addresses. */
  get nodeOptions(): string {
    const { port } = this.#server.address() as AddressInfo
    const script = `
      import net from 'node:net'
      import { syncBuiltinESMExports } from 'node:module'
      const { createConnection } = net
      net.createConnection = (options, ...rest) =>
        createConnection(options?.port === ${this.#targetPort} ? { ...options, port: ${port} } : options, ...rest)
      syncBuiltinESMExports()`
    return `${process.env.NODE_OPTIONS ?? ''} --import=data:text/javascript,${encodeURIComponent(script)}`
  }

  [Symbol.dispose](): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #forward(near: Socket): void {
    const far = connect({ host: '127.0.0.1', port: this.#targetPort, noDelay: true })
    for (const [socket, other] of [
      [near, far],
      [far, near],
    ] as const) {
      this.#sockets.add(socket)
      // A node that stops resets its connections, which the path passes on by closing the other side.
      socket.on('error', () => {})
      socket.on('close', () => {
        this.#sockets.delete(socket)
        other.destroy()
      })
    }
    const throttle = new Transform({
      transform: (chunk: Buffer, _encoding, done) => {
        const nowMs = performance.now()
        this.#freeAtMs = Math.max(this.#freeAtMs, nowMs) + (1_000 * chunk.length) / this.bytesPerSecond
        if (this.#freeAtMs - nowMs < 1) done(null, chunk)
        else void sleep(this.#freeAtMs - nowMs).then(() => done(null, chunk))
      },
    })
    near.pipe(throttle).pipe(far).pipe(near)
  }
}
