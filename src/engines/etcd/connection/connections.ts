import { backoffMs } from '../../../foundation/backoff.ts'
import { messageOf } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Keys } from '../keys.ts'
import { type Endpoint, type EtcdOptions, readEndpoints } from '../options.ts'
import { decodeToken, encodeAuthenticate } from '../wire/control-messages.ts'
import type { Header } from '../wire/header.ts'
import { Connection } from './connection.ts'
import { FormatGate } from './format.ts'
import { type CallResult, classifyResult, grpc } from './grpc-status.ts'
import {
  type Identity,
  RequestFailed,
  RolledBack,
  readIdentity,
  requireFormat,
  type SendRequest,
} from './identity.ts'
import { toDureError } from './to-dure-error.ts'

const CONNECT_TIMEOUT_MS = 1_000
/**
 * The initial timeout for each request that sets up a connection, such as the login. It doubles each time it is
 * exceeded, because a login makes the member hash a password, which can take seconds on a busy machine, and an
 * abandoned login must start over.
 */
const HANDSHAKE_TIMEOUT_MS = 2_000
const HANDSHAKE_TIMEOUT_MS_MAX = 16_000

/**
 * Manages one store's connections to etcd. There is at most one main connection per member, and requests use one of
 * them at a time. If a member allows few streams per connection, extra connections carry the long-lived streams.
 *
 * Before using a new connection, this class logs in and verifies that the connection reaches the same cluster, with the
 * same data, as the store's first connection did.
 */
export class Connections {
  readonly gate: FormatGate
  readonly #options: EtcdOptions
  readonly #endpoints: readonly Endpoint[]
  readonly #keys: Keys | undefined
  readonly #open = new Map<Endpoint, Connection>()
  readonly #extra = new Set<Connection>()
  #openingExtra: Promise<void> | undefined
  #current: number
  #inUse: Connection | undefined
  #connecting: Promise<Connection> | undefined
  #isClosed = false
  #identity: Identity | undefined
  #token: string | undefined
  #loggingIn: Promise<void> | undefined
  #handshakeTimeoutMs = HANDSHAKE_TIMEOUT_MS
  #problem: string | undefined
  #revision = 0
  /** Remembered, because a rollback cannot be detected again once other clients have raised the revision. */
  #rolledBack: RolledBack | undefined

  /** Without `keys`, the cluster's identity is not checked, so connecting reads and writes no key. */
  constructor(options: EtcdOptions, keys: Keys | undefined, isMigration = false) {
    this.gate = new FormatGate(isMigration)
    this.#options = options
    this.#endpoints = readEndpoints(options)
    this.#keys = keys
    // Start at a random etcd member, so that clients are spread over the members.
    this.#current = Math.floor(Math.random() * this.#endpoints.length)
  }

  /** The cluster's identity, known after the first connection. */
  get identity(): Identity | undefined {
    return this.#identity
  }

  /**
   * Records a response's revision, and checks that it came from the expected cluster. Checking only on connect is not
   * enough, because a proxy can be pointed at another cluster later.
   */
  checkHeader({ clusterId, revision }: Header): void {
    if (revision > this.#revision) this.#revision = revision
    if (clusterId !== this.#identity?.clusterId && this.#identity !== undefined) {
      throw new DureError(
        'wrong-cluster',
        `this store belongs to the cluster ${this.#identity.clusterId}, and the response came from ${clusterId}`,
        { outcome: 'unknown' },
      )
    }
  }

  /** The highest revision seen in any response. */
  get revision(): number {
    return this.#revision
  }

  get token(): string | undefined {
    return this.#token
  }

  /** Why the last connection attempt failed. */
  get problem(): string | undefined {
    return this.#problem
  }

  /** Whether a username and password are configured. */
  get canLogIn(): boolean {
    return this.#options.username !== undefined
  }

  /** The connection in use, if it is open. */
  get inUse(): Connection | undefined {
    return this.#inUse?.isOpen === true ? this.#inUse : undefined
  }

  /**
   * Returns the connection in use, or opens one by trying each etcd member once, starting with the current one. Rejects
   * with a `DureError` if no member is usable.
   */
  connect(): Promise<Connection> {
    const connection = this.inUse
    if (connection !== undefined) return Promise.resolve(connection)
    this.#connecting ??= this.#connectToAny().finally(() => (this.#connecting = undefined))
    return this.#connecting
  }

  /**
   * Calls `begin` with a connection that has room for a long-lived stream. `begin` must open the stream synchronously,
   * so that no other caller uses up that room first. Rejects with a `DureError` if there is no such connection.
   */
  async withRoomForStream(begin: (connection: Connection) => void): Promise<void> {
    for (;;) {
      const inUse = await this.connect()
      const isFree = (one: Connection): boolean => one.endpoint === inUse.endpoint && one.hasRoomForStream
      const free = [inUse, ...this.#extra].find(isFree)
      if (free !== undefined) return begin(free)
      this.#openingExtra ??= this.#openExtra(inUse).finally(() => (this.#openingExtra = undefined))
      await this.#openingExtra
    }
  }

  /**
   * Switches to the next etcd member after a failure on this connection. The failed connection stays open if its member
   * answers a ping.
   */
  failOver(connection: Connection): void {
    connection.checkLiveness()
    const inUse = this.#inUse
    if (connection !== inUse) {
      if (connection.endpoint !== inUse?.endpoint || !this.#extra.has(connection)) return
      inUse.checkLiveness()
    }
    if (this.#endpoints.length === 1) return
    this.#inUse = undefined
    this.#current = (this.#current + 1) % this.#endpoints.length
  }

  /**
   * Logs in again to replace the token `refused`, which etcd has rejected. Concurrent callers share one login, because
   * logins are expensive for etcd. Rejects with `RequestFailed`.
   */
  logIn(connection: Connection, refused: string | undefined): Promise<void> {
    const { username, password } = this.#options
    if (this.#loggingIn !== undefined) return this.#loggingIn
    if (username === undefined || this.#token !== refused) return Promise.resolve()
    this.#token = undefined
    this.#loggingIn = this.#authenticate(connection, this.#handshakeTimeoutMs, username, password!)
      .then(() => void (this.#handshakeTimeoutMs = HANDSHAKE_TIMEOUT_MS))
      .finally(() => (this.#loggingIn = undefined))
    return this.#loggingIn
  }

  close(): void {
    this.#isClosed = true
    for (const connection of [...this.#open.values(), ...this.#extra]) connection.close()
  }

  async #connectToAny(): Promise<Connection> {
    if (this.#rolledBack !== undefined) throw this.#rolledBack
    let wrong: DureError | undefined
    const problems: string[] = []
    // Use the same timeout for every member in this loop. `#handshakeTimeoutMs` doubles after each timeout, and one
    // unresponsive member must not lengthen the wait for the next member.
    const timeoutMs = this.#handshakeTimeoutMs
    for (let tries = 0; tries < this.#endpoints.length; tries++) {
      const endpoint = this.#endpoints[this.#current]!
      try {
        this.#inUse = await this.#connectTo(endpoint, timeoutMs)
        return this.#inUse
      } catch (error) {
        if (error instanceof DureError) wrong ??= error
        this.#problem = messageOf(error)
        problems.push(this.#problem)
        this.#current = (this.#current + 1) % this.#endpoints.length
      }
    }
    if (wrong instanceof RolledBack) this.#rolledBack = wrong
    if (wrong !== undefined) throw wrong
    throw new DureError('unavailable', `no etcd member is usable: ${problems.join('; ')}`, {
      retryable: true,
    })
  }

  async #connectTo(endpoint: Endpoint, timeoutMs: number): Promise<Connection> {
    const open = this.#open.get(endpoint)
    if (open?.isOpen === true) return open
    const connection = await this.#openNew(endpoint, timeoutMs)
    this.#open.set(endpoint, connection)
    connection.onClose(() => {
      if (this.#open.get(endpoint) === connection) this.#open.delete(endpoint)
      if (this.#inUse === connection) {
        this.#inUse = undefined
        this.#current = (this.#endpoints.indexOf(endpoint) + 1) % this.#endpoints.length
      }
    })
    return connection
  }

  async #openExtra(inUse: Connection): Promise<void> {
    try {
      const connection = await this.#openNew(inUse.endpoint, this.#handshakeTimeoutMs)
      connection.endWhenIdle()
      this.#extra.add(connection)
      connection.onClose(() => this.#extra.delete(connection))
    } catch (error) {
      this.failOver(inUse)
      if (error instanceof DureError) throw error
      const message = `${inUse.endpoint.authority} refused an additional connection: ${messageOf(error)}`
      throw new DureError('unavailable', message, { retryable: true })
    }
  }

  async #openNew(endpoint: Endpoint, timeoutMs: number): Promise<Connection> {
    if (this.#isClosed) throw new DureError('closed', 'the store was closed')
    const connection = await Connection.open(endpoint, CONNECT_TIMEOUT_MS)
    try {
      await this.#handshake(connection, timeoutMs)
      if (this.#isClosed) throw new DureError('closed', 'the store was closed')
    } catch (error) {
      connection.close()
      if (!(error instanceof RequestFailed)) throw error
      const verdict = classifyResult(error.ended)
      // An authentication error is permanent if no credentials are configured. With credentials it is transient: the
      // login succeeded, but its token may not have been replicated to this member yet.
      const isFinal = verdict === 'final' || (verdict === 'log-in' && this.#options.username === undefined)
      throw isFinal ? toDureError(error.ended) : error
    }
    this.#handshakeTimeoutMs = HANDSHAKE_TIMEOUT_MS
    this.#problem = undefined
    return connection
  }

  async #handshake(connection: Connection, timeoutMs: number): Promise<void> {
    const { username, password } = this.#options
    const send: SendRequest = (path, message) =>
      this.#request(connection, timeoutMs, this.#token, path, message)
    if (username !== undefined && this.#token === undefined)
      await this.#authenticate(connection, timeoutMs, username, password!)
    if (this.#keys === undefined) return
    const known =
      this.#identity === undefined ? undefined : { identity: this.#identity, revision: this.#revision }
    try {
      this.#identity = await readIdentity(send, this.#keys, known)
    } catch (error) {
      if (
        !(error instanceof RequestFailed) ||
        classifyResult(error.ended) !== 'log-in' ||
        username === undefined
      )
        throw error
      // Discard the rejected token and log in again. An etcd member forgets its "simple" tokens after five idle
      // minutes, and when it restarts.
      this.#token = undefined
      await this.#authenticate(connection, timeoutMs, username, password!)
      this.#identity = await readIdentity(send, this.#keys, known)
    }
    // Without a history, the store is empty and this user may not set it up. A migration reads every format.
    if (this.#identity.history !== '' && !this.gate.isMigration)
      await requireFormat(send, this.#keys, this.gate)
  }

  async #authenticate(
    connection: Connection,
    timeoutMs: number,
    username: string,
    password: string,
  ): Promise<void> {
    const message = encodeAuthenticate(username, password)
    // Do not send the old token with the login request. etcd rejects any request that carries an expired token, even a
    // login.
    const ended = await this.#request(
      connection,
      timeoutMs,
      undefined,
      '/etcdserverpb.Auth/Authenticate',
      message,
    )
    if (ended.status === grpc.ok) this.#token = decodeToken(ended.body)
    // If etcd has authentication disabled, ignore the login's failure and continue without a token.
    else if (!/authentication is not enabled/.test(ended.message)) throw new RequestFailed(ended)
  }

  #request(
    connection: Connection,
    timeoutMs: number,
    token: string | undefined,
    path: string,
    message: Buffer,
  ): Promise<CallResult> {
    return new Promise<CallResult>((resolve) => {
      const cancel = connection.call(path, message, timeoutMs, token, (ended) => {
        clearTimeout(timer)
        // The request carries its deadline, so etcd may report the timeout before the local timer fires. Treat both
        // alike.
        if (ended.status === grpc.deadlineExceeded) this.#increaseHandshakeTimeout(timeoutMs)
        resolve(ended)
      })
      const timer = setTimeout(() => {
        this.#increaseHandshakeTimeout(timeoutMs)
        const message = `${connection.endpoint.authority}: no response to ${path} within ${timeoutMs} ms`
        resolve({ status: grpc.unavailable, message, body: new Uint8Array(0), wasNotSent: false })
        cancel()
      }, timeoutMs)
    })
  }

  #increaseHandshakeTimeout(timeoutMs: number): void {
    this.#handshakeTimeoutMs = backoffMs({ firstMs: timeoutMs, maxMs: HANDSHAKE_TIMEOUT_MS_MAX }, 1)
  }
}
