import {
  createServer,
  type Http2Server,
  type ServerHttp2Session,
  type ServerHttp2Stream,
  type Settings,
} from 'node:http2'
import type { AddressInfo } from 'node:net'
import { FieldReader } from '../../../foundation/field-reader.ts'
import { grpc } from '../connection/grpc-status.ts'
import type { EtcdOptions } from '../options.ts'
import { MessageWriter } from '../wire/message-writer.ts'

/** As much of an etcd with authentication as it takes to log in, to read one key and to watch it, under orders of a test. */
export class FakeEtcd implements AsyncDisposable {
  readonly #server: Http2Server
  readonly #sessions = new Set<ServerHttp2Session>()
  readonly #tokens = new Set<string>()
  /** Logins that were begun, for each of which a real one computes a costly hash, given up or not. */
  logins = 0
  /** Watches that were asked for, and how often for their progress. */
  watches = 0
  progressRequests = 0
  reads = 0
  /** From which revision each watch asked to begin. */
  readonly watchStarts: number[] = []
  /** What every watch is sent, whatever it asked for: revisions and keys. Without any it is told nothing of its progress. */
  changes: readonly (readonly [revision: number, key: string])[] = [[2, 'a']]
  /** What a read says the revision is. */
  revision = 1
  /** It answers when a watch asks for its progress. */
  reportsProgress = false
  /** Only users with the root role may ask for its status, as from 3.6.0 and 3.5.28 on. */
  isStatusForRoot = false
  /** It cannot reach the others: reads are refused. */
  isPartitioned = false
  /** In which words a watch is refused to a token that was forgotten. */
  watchRefusal = ''
  /** Refuses every watch so. */
  refusesWatches = false
  /** What becomes of the next logins, before those that succeed: after so long, with this status. */
  readonly orders: { readonly afterMs?: number; readonly status?: number; readonly message?: string }[] = []

  private constructor(settings: Settings) {
    this.#server = createServer({ settings })
  }

  /** `settings` are those of HTTP/2 that it announces. */
  static async start(settings: Settings = {}): Promise<FakeEtcd> {
    const fake = new FakeEtcd(settings)
    fake.#server.on('session', (session) => {
      fake.#sessions.add(session)
      session.on('close', () => fake.#sessions.delete(session))
    })
    fake.#server.on('stream', (stream, headers) => {
      stream.on('error', () => {})
      if (headers[':path'] === '/etcdserverpb.Watch/Watch') {
        fake.#watch(stream, String(headers.token))
        return
      }
      stream.resume()
      stream.on('end', () =>
        fake.#respond(stream, String(headers[':path']), headers.token as string | undefined),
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

  /** As one that started again, or that did not see a token for five minutes. */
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

  #respond(stream: ServerHttp2Stream, path: string, token: string | undefined): void {
    // A token that is no good is refused on any request: on a login as well.
    if (token !== undefined && !this.#tokens.has(token)) {
      return refuse(stream, grpc.unauthenticated, 'etcdserver: invalid auth token')
    }
    if (path === '/etcdserverpb.Auth/Authenticate') return this.#logIn(stream)
    if (token === undefined) return refuse(stream, grpc.invalidArgument, 'etcdserver: user name is empty')
    if (path === '/etcdserverpb.Maintenance/Status' && this.isStatusForRoot) {
      return refuse(stream, grpc.permissionDenied, 'etcdserver: permission denied')
    }
    if (path !== '/etcdserverpb.KV/Range') return refuse(stream, grpc.unimplemented, `${path} is not there`)
    this.reads++
    if (this.isPartitioned) return refuse(stream, grpc.unavailable, 'etcdserver: no leader')
    // RangeResponse { header = 1, kvs = 2 } with KeyValue { key = 1, mod_revision = 3, value = 5 }
    const response = new MessageWriter(0).message(2, (pair) =>
      pair.string(5, 'found').number(3, 1).string(1, 'any'),
    )
    succeed(stream, header(response, this.revision))
  }

  /** The stream goes on when it refuses: the refusal is a message. */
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

/** Of a WatchRequest { create_request = 1 } with WatchCreateRequest { start_revision = 3 }, behind the prefix of its frame. */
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
