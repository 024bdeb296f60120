import {
  createServer,
  type Http2Server,
  type ServerHttp2Session,
  type ServerHttp2Stream,
  type Settings,
} from 'node:http2'
import type { AddressInfo } from 'node:net'
import { FieldReader } from '../../../foundation/field-reader.ts'
import { STORE_FORMAT } from '../../../ports/key-value/store-format.ts'
import { grpc } from '../connection/grpc-status.ts'
import type { EtcdOptions } from '../options.ts'
import { MessageWriter } from '../wire/message-writer.ts'

/** A scriptable fake etcd with authentication, which supports logging in, reading one key and watching it. */
export class FakeEtcd implements AsyncDisposable {
  readonly #server: Http2Server
  readonly #sessions = new Set<ServerHttp2Session>()
  readonly #tokens = new Set<string>()
  /** The number of logins started. A real etcd computes an expensive hash for each, even if the client abandons it. */
  logins = 0
  /** Counts of watch, progress and read requests. */
  watches = 0
  progressRequests = 0
  reads = 0
  /** The start revision of each watch. */
  readonly watchStarts: number[] = []
  /** The changes that the fake sends to every watch, regardless of the watch's key range and start revision. */
  changes: readonly (readonly [revision: number, key: string])[] = [[2, 'a']]
  /** The revision that reads report. */
  revision = 1
  /** Whether the fake answers a watch's progress requests. */
  reportsProgress = false
  /** Whether status requests need the root role, as they do from etcd 3.6.0 and 3.5.28. */
  isStatusForRoot = false
  /** Whether the fake lists a NOSPACE alarm. */
  isFull = false
  /** Simulates a network partition, in which reads are refused. */
  isPartitioned = false
  /** The error message with which the fake rejects a watch whose login token it does not know. */
  watchRefusal = ''
  /** Whether the fake rejects every watch, with the message `watchRefusal`. */
  refusesWatches = false
  /** Scripted delays and statuses for the next logins. Later logins succeed. */
  readonly orders: { readonly afterMs?: number; readonly status?: number; readonly message?: string }[] = []

  private constructor(settings: Settings) {
    this.#server = createServer({ settings })
  }

  /** Starts the fake server. `settings` are the HTTP/2 settings that it announces to clients. */
  static async start(settings: Settings = {}): Promise<FakeEtcd> {
    const fake = new FakeEtcd(settings)
    fake.#server.on('session', (session) => {
      fake.#sessions.add(session)
      session.on('close', () => fake.#sessions.delete(session))
    })
    fake.#server.on('stream', (stream: ServerHttp2Stream, headers) => {
      stream.on('error', () => {})
      if (headers[':path'] === '/etcdserverpb.Watch/Watch') {
        fake.#watch(stream, String(headers.token))
        return
      }
      let isFormatRead = false
      stream.on('data', (request: Buffer) => (isFormatRead ||= request.includes('\0dure/format')))
      stream.on('end', () =>
        fake.#respond(stream, String(headers[':path']), headers.token as string | undefined, isFormatRead),
      )
    })
    await new Promise<void>((resolve) => fake.#server.listen(0, '127.0.0.1', resolve))
    return fake
  }

  get options(): EtcdOptions {
    const { port } = this.#server.address() as AddressInfo
    return { endpoints: [`127.0.0.1:${port}`], username: 'app', password: 'secret' }
  }

  get connections(): number {
    return this.#sessions.size
  }

  /** Invalidates all login tokens, as etcd does on a restart or after five minutes in which they were unused. */
  forgetTokens(): void {
    this.#tokens.clear()
  }

  cut(): void {
    for (const session of this.#sessions) session.destroy()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cut()
    await new Promise((resolve) => this.#server.close(resolve))
  }

  #respond(stream: ServerHttp2Stream, path: string, token: string | undefined, isFormatRead: boolean): void {
    // An invalid token is refused on any request, including a login.
    if (token !== undefined && !this.#tokens.has(token)) {
      return refuse(stream, grpc.unauthenticated, 'etcdserver: invalid auth token')
    }
    if (path === '/etcdserverpb.Auth/Authenticate') return this.#logIn(stream)
    if (token === undefined) return refuse(stream, grpc.invalidArgument, 'etcdserver: user name is empty')
    if (path === '/etcdserverpb.Maintenance/Status' && this.isStatusForRoot) {
      return refuse(stream, grpc.permissionDenied, 'etcdserver: permission denied')
    }
    if (path === '/etcdserverpb.Maintenance/Alarm') {
      // AlarmResponse { alarms = 2 } with AlarmMember { memberID = 1, alarm = 2 }
      const alarms = new MessageWriter(0)
      if (this.isFull) alarms.message(2, (member) => member.number(2, 1).number(1, 9))
      return succeed(stream, header(alarms, this.revision))
    }
    if (path !== '/etcdserverpb.KV/Range') return refuse(stream, grpc.unimplemented, `${path} is not there`)
    if (!isFormatRead) this.reads++
    if (this.isPartitioned) return refuse(stream, grpc.unavailable, 'etcdserver: no leader')
    // RangeResponse { header = 1, kvs = 2 } with KeyValue { key = 1, mod_revision = 3, value = 5 }
    const response = new MessageWriter(0).message(2, (pair) =>
      pair
        .string(5, isFormatRead ? `${STORE_FORMAT}` : 'found')
        .number(3, 1)
        .string(1, 'any'),
    )
    succeed(stream, header(response, this.revision))
  }

  /** Serves a watch stream. Like etcd, it rejects a watch by sending a message, and leaves the stream open. */
  #watch(stream: ServerHttp2Stream, token: string): void {
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' })
    stream.once('data', (request: Buffer) => {
      this.watches++
      this.watchStarts.push(startOf(request))
      stream.on('data', () => {
        this.progressRequests++
        if (this.reportsProgress) stream.write(header(new MessageWriter(0), this.revision).finish())
      })
      // WatchResponse { header = 1, created = 3, canceled = 4, cancel_reason = 6, events = 11 } with Event { kv = 2 }
      const response = new MessageWriter(0)
      if (this.refusesWatches || !this.#tokens.has(token)) response.string(6, this.watchRefusal).number(4, 1)
      else {
        for (const [revision, key] of this.changes.toReversed())
          response.message(11, (event) => event.message(2, (pair) => pair.number(3, revision).string(1, key)))
      }
      const [last = this.revision] = this.changes.at(-1) ?? []
      stream.write(header(response.number(3, 1), last).finish())
    })
  }

  #logIn(stream: ServerHttp2Stream): void {
    const order = this.orders.shift() ?? {}
    const token = `token.${++this.logins}`
    setTimeout(() => {
      if (order.status !== undefined) return refuse(stream, order.status, order.message ?? '')
      this.#tokens.add(token)
      succeed(stream, new MessageWriter(0).string(2, token))
    }, order.afterMs ?? 0)
  }
}

/** The header of every response: `ResponseHeader { cluster_id = 1, revision = 3 }`. */
const header = (response: MessageWriter, revision: number): MessageWriter =>
  response.message(1, (fields) => fields.number(3, revision).number(1, 7))

/**
 * Reads the start revision from a framed WatchRequest { create_request = 1 } with WatchCreateRequest {
 * start_revision = 3 }.
 */
function startOf(frame: Buffer): number {
  const request = new FieldReader(frame.subarray(5))
  request.next()
  const create = new FieldReader(request.bytes)
  while (create.next()) if (create.field === 3) return create.number
  return 0
}

function succeed(stream: ServerHttp2Stream, response: MessageWriter): void {
  if (stream.destroyed) return
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
  stream.end(response.finish())
}

function refuse(stream: ServerHttp2Stream, status: number, message: string): void {
  if (stream.destroyed) return
  const headers = { ':status': 200, 'grpc-status': String(status), 'grpc-message': message }
  stream.respond(headers, { endStream: true })
}
