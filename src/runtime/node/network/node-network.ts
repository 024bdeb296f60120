import { createServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'
import { assert } from '../../../foundation/assert.ts'
import type { Caller } from '../../../foundation/caller.ts'
import { DureError } from '../../../foundation/errors.ts'
import { NODE_ID_MAX } from '../../../foundation/ids.ts'
import { ANY_FORMAT, type Endpoint, endpoint, type Network, type SendOutcome } from '../../network.ts'
import type { Random } from '../../random.ts'
import { type ConnectionLimits, connectionLimits } from '../open-files.ts'
import { parseAddress } from './address.ts'
import { Connection, problemOf } from './connection.ts'
import { FaultInjector } from './fault-injector.ts'
import type { Framing, Hello, Refusal } from './framing.ts'
import { checkCertificate, checkHello, checkHelloResponse, refusalCodes } from './greeting-errors.ts'
import { identifyCaller } from './identify-caller.ts'
import { Link } from './link.ts'
import { listenError } from './listen-error.ts'
import { renewCertificates, serverOptions, type TlsSource } from './tls.ts'

const GREETING_TIMEOUT_MS = 3_000
const QUEUE_BYTES_MAX = 32 << 20
const FULL_WARNING_INTERVAL_MS = 60_000

export interface NodeNetworkOptions {
  readonly framing: Framing
  /**
   * The cluster's ID, at most 64 bytes. A client may pass '' to accept any cluster; it then adopts the ID of the first
   * node that responds.
   */
  readonly clusterId: string
  /** This node's id; 0 (the default) for a client. */
  readonly nodeId?: number
  /** Where to listen, for example `127.0.0.1:7001`; port 0 for any. A client leaves it out. */
  readonly listen?: string
  /** The addresses of the other members. `setPeers` changes them later. */
  readonly peers?: ReadonlyMap<number, string | readonly string[]>
  /**
   * Encrypts all connections. Both sides need certificates from the same authority, except that a client may use a
   * token.
   */
  readonly tls?: TlsSource | undefined
  /** The access token with which a client authenticates as a user. */
  readonly token?: string | undefined
  /** Returns an error if this address must not be dialed. */
  readonly checkAddress?: ((address: string) => DureError | undefined) | undefined
  /** The store format that a client requires (default `ANY_FORMAT`). */
  readonly format?: number | undefined
  /** Returns an error if a client must not use the node that sent this hello. */
  readonly checkNode?: ((address: string, hello: Hello) => DureError | undefined) | undefined
  /** Maximum bytes queued for one endpoint (default 32 MiB). */
  readonly queueBytesMax?: number
  /** Limits on incoming connections. By default they are derived from the process's open file limit. */
  readonly connections?: ConnectionLimits
  /** Called with problems that an operator should see, such as refused handshakes and malformed streams. */
  readonly onProblem?: (problem: DureError) => void
}

/**
 * Implements `Network` over TCP. Each member dials every other member, so a pair has two connections, and need not
 * agree on which of two simultaneous dials to keep. When a member restarts, all others redial it at once. A member is
 * "reachable" if our own dial succeeded.
 *
 * Normally both members send on the connection that the one with the lower ID dialed. If only one can dial, for example
 * because it has moved to an unknown address, both use its connection. A client has one connection, used in both
 * directions.
 */
export class NodeNetwork implements Network {
  readonly faults = new FaultInjector()
  readonly #options: NodeNetworkOptions
  readonly #random: Random
  readonly #queueBytesMax: number
  readonly #links = new Map<Endpoint, Link>()
  /** Client connections, by their assigned endpoint. */
  readonly #clients = new Map<Endpoint, Connection>()
  /** The identities of clients that do not have full access. */
  readonly #callers = new Map<Endpoint, Caller>()
  /** The store format that each client requires. */
  readonly #formats = new Map<Endpoint, number>()
  readonly #accepted = new Set<Connection>()
  /** The newest incoming connection from each member. It is used to send to a member that we cannot dial. */
  readonly #dialedByMembers = new Map<Endpoint, Connection>()
  /** The IDs of permanently removed members. */
  #removedMembers: ReadonlySet<number> = new Set()
  /** Sockets accepted before `onMessage` was called. */
  #pendingSockets: Socket[] = []
  readonly #delayed = new Set<NodeJS.Timeout>()
  #server: Server | undefined
  /**
   * Maps members with a lower ID than ours to the incoming connection on which their last message arrived, if any. We
   * reply on the same connection, so that TCP can piggyback ACKs on data.
   */
  readonly #replyConnections = new Map<Endpoint, Connection>()
  /** The members whose disconnection has been reported to the `onMemberConnection` handler. */
  readonly #lostMembers = new Set<Endpoint>()
  #clusterId: string
  #nextEndpoint = NODE_ID_MAX + 1
  #connections: ConnectionLimits = { clients: 0, others: 0 }
  #warnedFullAtMs = Number.NEGATIVE_INFINITY
  #warnedUnknownPeerAtMs = Number.NEGATIVE_INFINITY
  #closed = false
  #onMessage: ((from: Endpoint, message: Uint8Array) => void) | undefined
  #onDisconnect: (from: Endpoint, isUnsent?: boolean) => void = () => {}
  #onMemberConnection: (member: Endpoint, isConnected: boolean) => void = () => {}
  #onCaller: (from: Endpoint, caller: Caller) => void = () => {}

  constructor(options: NodeNetworkOptions, random: Random) {
    this.#options = options
    this.#random = random
    this.#clusterId = options.clusterId
    this.#queueBytesMax = options.queueBytesMax ?? QUEUE_BYTES_MAX
    if (options.peers !== undefined) this.setPeers(options.peers)
  }

  /** The cluster ID. A client that specified none learns it from the first node that responds. */
  get clusterId(): string {
    return this.#clusterId
  }

  /** Where this node listens; undefined for a client. */
  get address(): string | undefined {
    const address = this.#server?.address()
    if (address === null || address === undefined || typeof address === 'string') return undefined
    return address.family === 'IPv6'
      ? `[${address.address}]:${address.port}`
      : `${address.address}:${address.port}`
  }

  async listen(): Promise<void> {
    if (this.#options.listen === undefined) return
    const { host, port } = parseAddress(this.#options.listen)
    const server = this.#createServer()
    this.#server = server
    this.#connections = this.#options.connections ?? connectionLimits()
    server.maxConnections = this.#connections.clients + this.#connections.others
    await new Promise<void>((resolve, reject) => {
      const refuse = (cause: NodeJS.ErrnoException): void => reject(listenError(this.#options.listen!, cause))
      server.once('error', refuse)
      server.listen({ host, port }, () => {
        server.off('error', refuse)
        // After the server has started, accepting a connection can fail for lack of file descriptors. Only report that,
        // because existing connections are still served.
        server.on('error', (cause) =>
          this.#problem(
            new DureError('unavailable', `cannot accept a connection: ${cause.message}`, { cause }),
          ),
        )
        resolve()
      })
    })
  }

  #createServer(): Server {
    const { tls } = this.#options
    if (tls === undefined) return createServer({ noDelay: true }, (socket) => this.#arrive(socket))
    const settings = { ...serverOptions(tls), handshakeTimeout: GREETING_TIMEOUT_MS }
    const server = createTlsServer(settings, (socket) => this.#arrive(socket))
    renewCertificates(server, tls)
    server.on('tlsClientError', (cause, socket) => {
      // A closed socket has no address.
      const message =
        socket.remoteAddress === undefined
          ? `a connection ended during its TLS handshake: ${cause.message}`
          : `refused a connection from ${socket.remoteAddress}:${socket.remotePort}: ${cause.message}`
      if (performance.now() - this.#warnedUnknownPeerAtMs < FULL_WARNING_INTERVAL_MS) return
      this.#warnedUnknownPeerAtMs = performance.now()
      this.#problem(new DureError('protocol', message, { cause }))
    })
    return server
  }

  setPeers(peers: ReadonlyMap<number, string | readonly string[]>, gone?: ReadonlySet<number>): void {
    if (this.#closed) return
    for (const [id, link] of this.#links) {
      if (id > NODE_ID_MAX || link.addresses.join() === addressesOf(peers.get(id)).join()) continue
      link.close()
      this.#links.delete(id)
    }
    for (const [id, given] of peers) {
      assert(id > 0 && id <= NODE_ID_MAX, 'a node id is from 1 to NODE_ID_MAX')
      if (id === this.#options.nodeId || this.#links.has(endpoint(id))) continue
      this.#links.set(endpoint(id), this.#link(endpoint(id), addressesOf(given), id))
    }
    if (gone === undefined) return
    this.#removedMembers = gone
    // Close the connections of removed members. Each then redials, and our handshake refusal tells it of its removal.
    for (const [id, connection] of this.#dialedByMembers) if (gone.has(id)) connection.end()
  }

  onMessage(handler: (from: Endpoint, message: Uint8Array) => void): void {
    this.#onMessage = handler
    const early = this.#pendingSockets
    this.#pendingSockets = []
    for (const socket of early) this.#accept(socket)
  }

  onDisconnect(handler: (from: Endpoint, isUnsent?: boolean) => void): void {
    this.#onDisconnect = handler
  }

  onMemberConnection(handler: (member: Endpoint, isConnected: boolean) => void): void {
    this.#onMemberConnection = handler
  }

  /** Reports a lost member only once both connections to it are closed, so that no message arrives after the report. */
  #closedBy(member: Endpoint): void {
    if (this.#closed || member > NODE_ID_MAX || this.#lostMembers.has(member)) return
    if (this.#links.get(member)?.isOpen === true || this.#dialedByMembers.has(member)) return
    // During an injected network partition, do not report the disconnect, because a real partition would hide it.
    if (this.faults.isActive && this.faults.dropsFrom(member)) return
    this.#lostMembers.add(member)
    this.#onMemberConnection(member, false)
  }

  #connectedTo(member: Endpoint): void {
    this.#replyConnections.delete(member)
    if (this.#lostMembers.delete(member)) this.#onMemberConnection(member, true)
  }

  send(to: Endpoint, message: Uint8Array): SendOutcome {
    if (message.length > this.#options.framing.payloadBytesMax) {
      throw new DureError(
        'protocol',
        `cannot send a message of ${message.length} bytes: the limit is ${this.#options.framing.payloadBytesMax}`,
      )
    }
    if (this.faults.isActive) return this.#sendDisturbed(to, message)
    return this.#sendNow(to, message)
  }

  #sendNow(to: Endpoint, message: Uint8Array): SendOutcome {
    const link = this.#links.get(to)
    const accepted = link?.isOpen === true ? this.#replyConnections.get(to) : this.#acceptedFrom(to)
    if (accepted !== undefined) return accepted.send(message) ? 'accepted' : 'full'
    return link?.send(message) ?? 'unreachable'
  }

  /** Returns the incoming connection from an endpoint, which is a client or a member that has dialed us. */
  #acceptedFrom(id: Endpoint): Connection | undefined {
    return this.#clients.get(id) ?? this.#dialedByMembers.get(id)
  }

  #sendDisturbed(to: Endpoint, message: Uint8Array): SendOutcome {
    if (this.faults.dropsTo(to)) return 'accepted'
    let outcome: SendOutcome = 'accepted'
    for (const delayMs of this.faults.drawDelays(to, this.#random)) {
      if (delayMs === 0) outcome = this.#sendNow(to, message)
      else this.#sendLater(to, message, delayMs)
    }
    return outcome
  }

  #sendLater(to: Endpoint, message: Uint8Array, delayMs: number): void {
    const timer = setTimeout(() => {
      this.#delayed.delete(timer)
      if (!this.faults.dropsTo(to)) this.#sendNow(to, message)
    }, delayMs)
    this.#delayed.add(timer)
  }

  connect(address: string): Endpoint {
    const id = endpoint(this.#nextEndpoint++)
    this.#links.set(id, this.#link(id, [address], 0))
    return id
  }

  discardUnsent(to: Endpoint): boolean {
    return this.#links.get(to)?.discardUnsent() ?? false
  }

  disconnect(id: Endpoint): void {
    if (id > NODE_ID_MAX) {
      this.#links.get(id)?.close()
      this.#links.delete(id)
    }
    const client = this.#clients.get(id)
    this.#clients.delete(id)
    client?.end()
  }

  isReachable(id: Endpoint): boolean {
    if (this.faults.isActive && this.faults.dropsTo(id)) return false
    return this.#links.get(id)?.isOpen ?? this.#acceptedFrom(id) !== undefined
  }

  /** Sets the handler that receives the identity of each newly connected client that does not have full access. */
  onCaller(handler: (from: Endpoint, caller: Caller) => void): void {
    this.#onCaller = handler
  }

  callerOf(id: Endpoint): Caller | undefined {
    return this.#callers.get(id)
  }

  formatOf(id: Endpoint): number | undefined {
    return this.#formats.get(id)
  }

  async close(): Promise<void> {
    this.#closed = true
    for (const timer of this.#delayed) clearTimeout(timer)
    for (const link of this.#links.values()) link.close()
    this.#links.clear()
    for (const socket of this.#pendingSockets) socket.destroy()
    const server = this.#server
    if (server === undefined) return
    await new Promise<void>((resolve) => {
      server.close(() => resolve())
      for (const connection of this.#accepted) connection.end()
    })
  }

  #link(id: Endpoint, addresses: readonly string[], expectedNodeId: number): Link {
    const isClient = expectedNodeId === 0
    const { token } = this.#options
    const link: Link = new Link({
      addresses,
      framing: this.#options.framing,
      queueBytesMax: this.#queueBytesMax,
      persistent: !isClient,
      tls: this.#options.tls,
      checkAddress: this.#options.checkAddress,
      hello: () => ({ ...this.#hello(expectedNodeId), ...(isClient && token !== undefined && { token }) }),
      check: (response) => this.#checkGreetingResponse(link.address, expectedNodeId, response),
      // Send on this new connection from now on: the incoming one may be dead if the member has changed its address.
      onOpen: () => this.#connectedTo(id),
      onClosedByPeer: () => this.#closedBy(id),
      onPayload: (payload) => {
        // A member with a lower ID normally sends on the connection that it dialed. This message came on ours instead,
        // so the member's connection is down, even if it looks open here. Stop replying on it.
        if (id < this.#ownId) this.#replyConnections.delete(id)
        this.#deliver(id, payload)
      },
      onLost: (wasOpen) => {
        // A message that an injected fault delays may still be sent on the next connection.
        if (!this.#closed && this.#links.has(id)) this.#onDisconnect(id, !wasOpen && !this.faults.isActive)
      },
      onProblem: (problem) => this.#problem(problem),
    })
    return link
  }

  #hello(expectedNodeId: number): Hello {
    const { versionMin, versionMax } = this.#options.framing
    return {
      kind: 'hello',
      versionMin,
      versionMax,
      clusterId: this.#clusterId,
      // On a connection opened by `connect`, even a node identifies itself as a client (ID 0), so that responses return
      // on the same connection.
      nodeId: expectedNodeId === 0 ? 0 : this.#ownId,
      expectedNodeId,
      format: this.#options.format ?? ANY_FORMAT,
    }
  }

  get #ownId(): number {
    return this.#options.nodeId ?? 0
  }

  #checkGreetingResponse(address: string, expectedNodeId: number, response: Hello): DureError | undefined {
    const { framing, checkNode } = this.#options
    const problem =
      checkHelloResponse(address, this.#hello(expectedNodeId), response, framing.versionAdvice) ??
      checkNode?.(address, response)
    if (problem === undefined) this.#clusterId = response.clusterId
    return problem
  }

  #arrive(socket: Socket): void {
    if (this.#onMessage !== undefined) {
      this.#accept(socket)
      return
    }
    socket.on('error', () => socket.destroy())
    this.#pendingSockets.push(socket)
  }

  #accept(socket: Socket): void {
    if (socket.destroyed) return
    let from: Endpoint | undefined
    const connection = new Connection(socket, this.#options.framing, this.#queueBytesMax, {
      onPayload: (_, payload) => {
        if (from === undefined) {
          from = this.#greet(connection, payload)
          return
        }
        if (from < this.#ownId && this.#dialedByMembers.get(from) === connection)
          this.#replyConnections.set(from, connection)
        this.#deliver(from, payload)
      },
      onClosed: (_, error) => {
        clearTimeout(timeout)
        this.#accepted.delete(connection)
        const problem = problemOf(error)
        if (problem !== undefined) this.#problem(problem)
        if (from === undefined) return
        if (this.#dialedByMembers.get(from) === connection) this.#dialedByMembers.delete(from)
        if (this.#replyConnections.get(from) === connection) this.#replyConnections.delete(from)
        this.#callers.delete(from)
        this.#formats.delete(from)
        if (this.#clients.delete(from) && !this.#closed) this.#onDisconnect(from)
        if (connection.wasClosedByPeer) this.#closedBy(from)
      },
    })
    this.#accepted.add(connection)
    const timeout = setTimeout(() => {
      if (from === undefined) connection.destroy()
    }, GREETING_TIMEOUT_MS)
    timeout.unref()
  }

  #greet(connection: Connection, payload: Uint8Array): Endpoint | undefined {
    const { framing } = this.#options
    const hello = framing.decodeGreeting(payload)
    if (hello instanceof DureError || hello.kind === 'refusal') {
      this.#refuse(connection, {
        kind: 'refusal',
        reason: 'malformed',
        message:
          hello instanceof DureError ? hello.message : 'the first frame must be a greeting, not a refusal',
      })
      return undefined
    }
    const hasCertificates = this.#options.tls !== undefined
    const caller =
      hello.nodeId === 0 ? identifyCaller(connection.socket, hello.token, { hasCertificates }) : 'everybody'
    const own = { ...this.#hello(hello.nodeId), nodeId: this.#ownId }
    const refusal =
      checkHello(
        hello,
        {
          own,
          removedMembers: this.#removedMembers,
          clients: this.#clients.size,
          clientsMax: this.#connections.clients,
        },
        framing.versionAdvice,
      ) ??
      (hasCertificates ? checkCertificate(hello, connection.socket) : undefined) ??
      (caller !== 'everybody' && 'refusal' in caller
        ? { kind: 'refusal', reason: 'forbidden', message: caller.refusal }
        : undefined)
    if (refusal !== undefined) {
      this.#refuse(connection, refusal)
      return undefined
    }
    connection.acceptMessages()
    connection.send(framing.encodeGreeting(own))
    if (hello.nodeId !== 0) {
      const member = endpoint(hello.nodeId)
      this.#links.get(member)?.wake()
      this.#dialedByMembers.set(member, connection)
      this.#connectedTo(member)
      return member
    }
    const client = endpoint(this.#nextEndpoint++)
    this.#clients.set(client, connection)
    this.#formats.set(client, hello.format)
    if (caller !== 'everybody') {
      this.#callers.set(client, caller as Caller)
      this.#onCaller(client, caller as Caller)
    }
    return client
  }

  #refuse(connection: Connection, refusal: Refusal): void {
    const from = `${connection.socket.remoteAddress}:${connection.socket.remotePort}`
    connection.send(this.#options.framing.encodeGreeting(refusal))
    connection.end()
    if (refusal.reason === 'full') {
      if (performance.now() - this.#warnedFullAtMs < FULL_WARNING_INTERVAL_MS) return
      this.#warnedFullAtMs = performance.now()
    }
    const code = refusalCodes[refusal.reason]
    this.#problem(new DureError(code, `refused a connection from ${from}: ${refusal.message}`))
  }

  #deliver(from: Endpoint, message: Uint8Array): void {
    if (this.#closed || (this.faults.isActive && this.faults.dropsFrom(from))) return
    this.#onMessage?.(from, message)
  }

  #problem(problem: DureError): void {
    this.#options.onProblem?.(problem)
  }
}

const addressesOf = (given: string | readonly string[] | undefined): readonly string[] =>
  given === undefined ? [] : typeof given === 'string' ? [given] : given
