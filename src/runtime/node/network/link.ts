import { createConnection, type OnReadOpts, Socket } from 'node:net'
import { connect as connectTls, type PeerCertificate } from 'node:tls'
import { type Backoff, backoffMs } from '../../../foundation/backoff.ts'
import { DureError } from '../../../foundation/errors.ts'
import { ownIo } from '../../../tracing/own-io.ts'
import type { SendOutcome } from '../../network.ts'
import { type Address, parseAddress } from './address.ts'
import { Connection, problemOf } from './connection.ts'
import type { Framing, Greeting, Hello } from './framing.ts'
import { sharedLookup } from './shared-lookup.ts'
import { nodeOf, peerNodeOf, type TlsSource, tlsOptions, tlsProblem } from './tls.ts'

const REDIAL_BACKOFF: Backoff = { firstMs: 20, maxMs: 500 }
/** The timeout for opening a connection and completing its handshake. */
const GREETING_TIMEOUT_MS = 3_000
/**
 * The minimum age at which our outgoing connection to a member is reopened when that member dials us. Without a
 * minimum, each side's reconnect would trigger another on the other side, forever.
 */
const RENEW_AFTER_MS = 3_000

export interface LinkOptions {
  /** The node's addresses. They are tried in order, until the expected node responds at one. */
  readonly addresses: readonly string[]
  readonly framing: Framing
  readonly queueBytesMax: number
  /**
   * Whether the link reconnects automatically, as links between cluster members do. If false, as on a client, it
   * reconnects only when the next message is sent.
   */
  readonly persistent: boolean
  /** Undefined for an unencrypted connection. */
  readonly tls: TlsSource | undefined
  /** Returns an error if this address must not be dialed. */
  readonly checkAddress?: ((address: string) => DureError | undefined) | undefined
  /** Creates our handshake message. Called for each connection attempt, because its content may have changed. */
  hello(): Hello
  /** Returns an error if the responding node is not the expected one. */
  check(response: Hello): DureError | undefined
  /** Called when the peer has accepted our handshake on a new connection. */
  onOpen(): void
  onPayload(payload: Uint8Array): void
  /** Called when a client's link breaks or cannot be established. */
  onLost(wasOpen: boolean): void
  /** Called when the other side has closed or reset the open connection. */
  onClosedByPeer(): void
  onProblem(problem: DureError): void
}

/**
 * Checks the identity of a TLS server. A node's certificate is accepted without comparing the host name, because node
 * addresses can change.
 */
function isNode(address: string, certificate: PeerCertificate): Error | undefined {
  if (nodeOf(certificate) !== undefined) return undefined
  return new DureError(
    'wrong-cluster',
    `the certificate of ${address} is not a node certificate: check the address`,
  )
}

const readBuffer = Buffer.allocUnsafeSlow(64 << 10)

/**
 * Creates the `onread` option of a socket. It bypasses Node's stream layer, whose overhead exceeds the cost of a small
 * message. All sockets share one read buffer, so each chunk is copied out immediately.
 */
const readingInto = (receive: (chunk: Buffer) => void): OnReadOpts => ({
  buffer: readBuffer,
  callback(length) {
    const chunk = Buffer.allocUnsafe(length)
    readBuffer.copy(chunk, 0, 0, length)
    receive(chunk)
    return true
  },
})

type State = 'idle' | 'dialing' | 'greeting' | 'open' | 'closed'

/** An outgoing connection to one node. It dials, performs the handshake, and redials with backoff. */
export class Link {
  readonly #options: LinkOptions
  readonly #addresses: readonly Address[]
  /** The index in `addresses` of the address that is in use, or was tried last. */
  #current = 0
  #state: State = 'idle'
  #connection: Connection | undefined
  /** The number of reconnect attempts since the last success. `Infinity` selects the longest backoff delay. */
  #redials = 0
  #openedMs = 0
  #retry: NodeJS.Timeout | undefined
  #greetingTimeout: NodeJS.Timeout | undefined
  /** Messages that a client sent before the link was open. */
  #pending: Uint8Array[] = []
  #pendingBytes = 0
  #lastProblem = ''

  constructor(options: LinkOptions) {
    this.#options = options
    this.#addresses = options.addresses.map(parseAddress)
    this.#dial()
  }

  get address(): string {
    return this.#options.addresses[this.#current]!
  }

  get addresses(): readonly string[] {
    return this.#options.addresses
  }

  get isOpen(): boolean {
    return this.#state === 'open'
  }

  send(payload: Uint8Array): SendOutcome {
    switch (this.#state) {
      case 'open':
        return this.#connection!.send(payload) ? 'accepted' : 'full'
      case 'closed':
        return 'unreachable'
      case 'idle':
        if (this.#retry !== undefined || this.#options.persistent) return 'unreachable'
        this.#dial()
        return this.#enqueue(payload)
      case 'dialing':
      case 'greeting':
        return this.#options.persistent ? 'unreachable' : this.#enqueue(payload)
    }
  }

  /**
   * Reconnects without waiting for the backoff. Called when the member has dialed us, which shows that it is up. An
   * open connection older than `RENEW_AFTER_MS` is replaced too, because it may lead to the member's previous machine:
   * TCP keeps retransmitting to a vanished host for a quarter of an hour.
   */
  wake(): void {
    this.#redials = 0
    if (!this.#options.persistent) return
    if (this.#state === 'open' && performance.now() - this.#openedMs > RENEW_AFTER_MS) {
      const old = this.#connection
      this.#connection = undefined
      this.#state = 'idle'
      old?.end()
    }
    if (this.#state !== 'idle') return
    clearTimeout(this.#retry)
    this.#dial()
  }

  /** Discards the messages that wait for the link to open, and returns whether there were any. */
  discardUnsent(): boolean {
    const hadAny = this.#pending.length > 0
    this.#dropPending()
    return hadAny
  }

  close(): void {
    this.#state = 'closed'
    clearTimeout(this.#retry)
    clearTimeout(this.#greetingTimeout)
    const connection = this.#connection
    this.#connection = undefined
    connection?.end()
  }

  #enqueue(payload: Uint8Array): SendOutcome {
    if (this.#pendingBytes > 0 && this.#pendingBytes + payload.length > this.#options.queueBytesMax)
      return 'full'
    this.#pending.push(payload)
    this.#pendingBytes += payload.length
    return 'accepted'
  }

  #dial(): void {
    this.#retry = undefined
    this.#state = 'dialing'
    let socket: Socket
    try {
      socket = ownIo(() =>
        this.#connect(this.#addresses[this.#current]!, (chunk) => connection.receive(chunk)),
      )
    } catch (cause) {
      this.#report(new DureError('invalid', `cannot dial ${this.address}: ${String(cause)}`, { cause }))
      this.#onLost()
      return
    }
    let isGreeted = false
    const connection: Connection = new Connection(
      socket,
      this.#options.framing,
      this.#options.queueBytesMax,
      {
        onPayload: (_, payload) => {
          // Deliver the payload even if a newer connection has replaced this one, so that messages that the peer sent
          // before the switch are not lost.
          if (isGreeted && this.#state !== 'closed') return this.#options.onPayload(payload)
          this.#onGreeting(connection, payload)
          isGreeted = this.isOpen
        },
        onClosed: (closed, error) => this.#onBroken(closed, error),
      },
    )
    this.#connection = connection
    this.#greetingTimeout = setTimeout(() => connection.destroy(), GREETING_TIMEOUT_MS)
    socket.on(this.#options.tls === undefined ? 'connect' : 'secureConnect', () => {
      if (this.#state !== 'dialing') return
      this.#state = 'greeting'
      connection.send(this.#options.framing.encodeGreeting(this.#options.hello()))
    })
  }

  #connect({ host, port }: Address, receive: (chunk: Buffer) => void): Socket {
    const refusal = this.#options.checkAddress?.(this.address)
    // Fail later, as a refused connection does.
    if (refusal !== undefined) return new Socket().destroy(refusal)
    const { tls } = this.#options
    const target = { host, port, lookup: sharedLookup }
    if (tls === undefined) return createConnection({ ...target, noDelay: true, onread: readingInto(receive) })
    const checkServerIdentity: typeof isNode = (_, certificate) => isNode(this.address, certificate)
    return connectTls({ ...target, ...tlsOptions(tls.current()), checkServerIdentity })
  }

  #onGreeting(connection: Connection, payload: Uint8Array): void {
    if (this.#state !== 'greeting') return
    const response = this.#options.framing.decodeGreeting(payload)
    const problem = response instanceof DureError ? response : this.#checkGreeting(response, connection)
    if (problem !== undefined) {
      // A failed handshake needs an operator's action, so redial with the longest backoff delay.
      this.#redials = Number.POSITIVE_INFINITY
      connection.destroy(problem)
      return
    }
    clearTimeout(this.#greetingTimeout)
    this.#state = 'open'
    this.#openedMs = performance.now()
    this.#redials = 0
    this.#lastProblem = ''
    connection.acceptMessages()
    this.#options.onOpen()
    const early = this.#pending
    this.#dropPending()
    for (const message of early) connection.send(message)
  }

  #checkCertificate({ nodeId }: Hello, socket: Socket): DureError | undefined {
    if (this.#options.tls === undefined || peerNodeOf(socket) === nodeId) return undefined
    return new DureError(
      'wrong-cluster',
      `${this.address} claims to be node ${nodeId}, but its certificate belongs to another node`,
    )
  }

  #checkGreeting(response: Greeting, connection: Connection): DureError | undefined {
    if (response.kind === 'hello')
      return this.#checkCertificate(response, connection.socket) ?? this.#options.check(response)
    const intro = `${this.address} refused the connection: ${response.message}`
    switch (response.reason) {
      case 'wrong-cluster':
        return new DureError('wrong-cluster', intro)
      case 'wrong-node':
        return new DureError('invalid', intro)
      case 'version':
        return new DureError('unsupported', intro)
      case 'malformed':
        return new DureError('protocol', intro)
      case 'removed':
        return new DureError('removed', intro)
      case 'full':
        return new DureError('unavailable', intro, { retryable: true })
      case 'forbidden':
        return new DureError('forbidden', intro)
    }
  }

  #onBroken(connection: Connection, error: Error | undefined): void {
    if (connection !== this.#connection) return
    clearTimeout(this.#greetingTimeout)
    this.#connection = undefined
    const problem = problemOf(error) ?? tlsProblem(this.address, error) ?? this.#onHangUp(connection)
    if (problem !== undefined) this.#report(this.#state === 'greeting' ? this.#withAddress(problem) : problem)
    const wasOpen = this.isOpen
    this.#onLost()
    if (wasOpen && connection.wasClosedByPeer) this.#options.onClosedByPeer()
  }

  /**
   * Returns an error that suggests TLS if the node closed a client's unencrypted connection during the handshake, which
   * is what a node that requires TLS does.
   */
  #onHangUp({ socket }: Connection): DureError | undefined {
    const { tls, persistent } = this.#options
    if (this.#state !== 'greeting' || tls !== undefined || persistent || !socket.readableEnded)
      return undefined
    const advice = 'if it uses TLS, pass `tls` or --certificates'
    const message = `${this.address} cannot be reached, because it closed the connection without a greeting: ${advice}`
    return new DureError('unavailable', message, { retryable: true })
  }

  #onLost(): void {
    if (this.#state === 'closed') return
    const wasOpen = this.#state === 'open'
    this.#state = 'idle'
    this.#dropPending()
    if (!wasOpen) this.#current = (this.#current + 1) % this.#addresses.length
    if (this.#options.persistent || !wasOpen) {
      const delayMs = backoffMs(REDIAL_BACKOFF, this.#redials++)
      this.#retry = setTimeout(() => this.#scheduleRedial(), delayMs)
    }
    if (!this.#options.persistent) this.#options.onLost(wasOpen)
  }

  /** Called when the backoff delay has passed. A link to a member is redialed now; a client's link on its next send. */
  #scheduleRedial(): void {
    this.#retry = undefined
    if (this.#options.persistent) this.#dial()
  }

  #dropPending(): void {
    this.#pending = []
    this.#pendingBytes = 0
  }

  /** Adds the address to an error that does not mention it. */
  #withAddress(problem: DureError): DureError {
    if (problem.message.includes(this.address)) return problem
    const { outcome, retryable } = problem
    return new DureError(problem.code, `${this.address}: ${problem.message}`, {
      outcome,
      retryable,
      cause: problem,
    })
  }

  /** Reports a problem once, not on every attempt. */
  #report(problem: DureError): void {
    if (problem.message === this.#lastProblem) return
    this.#lastProblem = problem.message
    this.#options.onProblem(problem)
  }
}
