import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

/**
 * A TCP proxy in front of a server. It can drop the server's responses, delay the clients' requests, and be shut down.
 */
export class TcpDoor implements AsyncDisposable {
  readonly #sockets = new Set<Socket>()
  readonly #server: Server
  readonly #held: { readonly to: Socket; readonly chunks: Buffer[] }[] = []
  #isSwallowing = false
  /** Selects the request whose response is the first to be dropped. */
  #swallowsFrom: ((said: Buffer) => boolean) | undefined
  #swallowed = 0
  #connections = 0

  private constructor(server: Server) {
    this.#server = server
  }

  static async before(endpoint: string): Promise<TcpDoor> {
    const [host, port] = endpoint.split(':')
    const server = createServer((socket) => door.#pass(socket, connect(Number(port), host)))
    const door = new TcpDoor(server)
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    return door
  }

  get endpoint(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** The number of connections made through the proxy. */
  get connections(): number {
    return this.#connections
  }

  /** Drops all further responses, on existing and new connections. */
  swallowAnswers(): void {
    this.#isSwallowing = true
  }

  /** Drops all responses, starting with the response to the first request that matches `isMeant`. */
  swallowAnswersTo(isMeant: (said: Buffer) => boolean): void {
    this.#swallowsFrom = isMeant
    this.#swallowed = 0
  }

  get hasSwallowed(): boolean {
    return this.#swallowed > 0
  }

  answerAgain(): void {
    this.#isSwallowing = false
    this.cut()
  }

  /**
   * Buffers the requests on existing connections until `deliver` is called, even if their clients have disconnected by
   * then. New connections are not affected.
   */
  holdBack(): () => void {
    const held = [...this.#sockets].map((to) => ({ to, chunks: [] as Buffer[] }))
    this.#held.push(...held)
    return () => {
      for (const { to, chunks } of held) for (const chunk of chunks) to.write(chunk)
    }
  }

  /** Closes the open connections. New connections are accepted. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  /** Closes the proxy permanently. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#server.listening) return
    const closed = new Promise((resolve) => this.#server.close(resolve))
    this.cut()
    await closed
  }

  #pass(client: Socket, server: Socket): void {
    this.#connections++
    this.#sockets.add(client).add(server)
    client.setNoDelay(true)
    server.setNoDelay(true)
    client.on('data', (chunk: Buffer) => {
      const held = this.#held.find(({ to }) => to === server)
      if (held === undefined && this.#swallowsFrom?.(chunk) === true) {
        this.#isSwallowing = true
        this.#swallowsFrom = undefined
      }
      if (held === undefined) server.write(chunk)
      else held.chunks.push(chunk)
    })
    server.on('data', (chunk) => {
      if (this.#isSwallowing) this.#swallowed++
      else client.write(chunk)
    })
    for (const [socket, other] of [
      [client, server],
      [server, client],
    ] as const) {
      socket.on('error', () => {})
      socket.on('close', () => {
        this.#sockets.delete(socket)
        // Keep the server connection open, so that buffered requests can still be delivered.
        if (!this.#held.some(({ to }) => to === other)) other.destroy()
      })
    }
  }
}
