import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import type { Links } from './links.ts'
import { Pipe } from './pipe.ts'
import { SenderFinder } from './sender-finder.ts'

export interface PeerProxyOptions {
  /** The etcd member to which the proxy forwards. */
  readonly node: string
  readonly links: Links
  /** Maps a member id to its node name. */
  readonly nodeOf: (memberId: string) => string | undefined
}

/**
 * A proxy in front of one etcd member's peer port, through which the other members connect. It forwards traffic in both
 * directions, applying the simulated partitions and delays between the two members.
 */
export class PeerProxy implements AsyncDisposable {
  readonly #options: PeerProxyOptions
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  /**
   * The port on 127.0.0.1 of the etcd member that this proxy forwards to. It must be set before the first connection.
   */
  behindPort = 0

  private constructor(options: PeerProxyOptions) {
    this.#options = options
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#carry(socket))
  }

  static async before(options: PeerProxyOptions): Promise<PeerProxy> {
    const proxy = new PeerProxy(options)
    await new Promise<void>((resolve, reject) => {
      proxy.#server.once('error', reject)
      proxy.#server.listen(0, '127.0.0.1', resolve)
    })
    return proxy
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve))
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }

  #carry(dialled: Socket): void {
    const { node, links, nodeOf } = this.#options
    const behind = connect({ port: this.behindPort, host: '127.0.0.1', allowHalfOpen: true, noDelay: true })
    const finder = new SenderFinder()
    let memberId: string | undefined
    /**
     * Returns the simulated faults for one direction of this connection. No partition applies until a request header
     * has identified the connecting member. That is safe because every Raft request has this header.
     */
    const way = (isTowards: boolean) => {
      const ends = (): readonly [from: string, to: string] | undefined => {
        const other = memberId === undefined ? undefined : nodeOf(memberId)
        if (other === undefined) return undefined
        return isTowards ? [other, node] : [node, other]
      }
      return {
        isCut: () => {
          const known = ends()
          return known !== undefined && links.isCut(...known)
        },
        delayMs: () => {
          const known = ends()
          return known === undefined ? 0 : links.delayMs(...known)
        },
      }
    }
    const towards = new Pipe(dialled, behind, way(true))
    const back = new Pipe(behind, dialled, way(false))
    dialled.on('data', (chunk: Buffer) => {
      memberId ??= finder.look(chunk)
      towards.push(chunk)
    })
    behind.on('data', (chunk: Buffer) => back.push(chunk))
    const forget = links.onChange(() => {
      towards.changed()
      back.changed()
    })
    let open = 2
    for (const socket of [dialled, behind]) {
      this.#sockets.add(socket)
      // Ignore socket errors. Each is followed by a `close` event, which is forwarded to the other side.
      socket.on('error', () => {})
      socket.on('close', () => {
        this.#sockets.delete(socket)
        if (--open > 0) return
        forget()
        towards.close()
        back.close()
      })
    }
  }
}
