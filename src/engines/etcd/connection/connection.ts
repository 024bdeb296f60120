import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from 'node:http2'
import { ownIo } from '../../../tracing/own-io.ts'
import type { Endpoint } from '../options.ts'
import { PREFIX_BYTES } from '../wire/message-writer.ts'
import { FrameSplitter } from './frame-splitter.ts'
import { type CallResult, grpc } from './grpc-status.ts'

/**
 * The sizes of the HTTP/2 flow-control windows, large enough that etcd can normally send without pausing. If a watch's
 * consumer is slow, its stream's window fills up and applies backpressure to etcd.
 */
const STREAM_WINDOW_BYTES = 1 << 20
const SESSION_WINDOW_BYTES = 16 << 20
const PING_TIMEOUT_MS = 1_000
/** The minimum time between pings on one connection. etcd closes idle connections that are pinged more often. */
const PING_INTERVAL_MS = 5_000
/**
 * A connection is closed after this many streams. HTTP/2 allows a client only 2^30 streams per connection, which a busy
 * connection can use up in a day.
 */
const STREAMS_MAX = 2 ** 29

const noBytes = new Uint8Array(0)

/** Called once with the result of a call. */
export type Done = (ended: CallResult) => void

export interface StreamHandlers {
  message(message: Uint8Array): void
  end(ended: CallResult): void
}

/** A bidirectional gRPC stream that stays open until one side ends it. */
export interface OpenStream {
  send(message: Buffer): void
  /** Stops reading, which blocks the server once the window is full. */
  pause(): void
  resume(): void
  /** Closes the stream. No handler is called afterwards. */
  close(): void
}

/**
 * gRPC over one HTTP/2 connection to one member of etcd.
 *
 * ```ts
 * const connection = await Connection.open(endpoint, 1_000)
 * connection.call('/etcdserverpb.KV/Range', message, 1_000, undefined, ({ status, body }) => …)
 * ```
 */
export class Connection {
  readonly endpoint: Endpoint
  readonly #session: ClientHttp2Session
  readonly #scheme: string
  #streamsLeft: number
  #streamsOpen = 0
  #longLivedStreams = 0
  #endsWhenIdle = false
  #isPinging = false
  #echoedMs = Number.NEGATIVE_INFINITY

  private constructor(endpoint: Endpoint, session: ClientHttp2Session, streamsMax: number) {
    this.endpoint = endpoint
    this.#session = session
    this.#streamsLeft = streamsMax
    this.#scheme = endpoint.tls === undefined ? 'http' : 'https'
  }

  /** Connects to an etcd member. Rejects with the cause if the connection is not established within `timeoutMs`. */
  static open(endpoint: Endpoint, timeoutMs: number, streamsMax = STREAMS_MAX): Promise<Connection> {
    return new Promise((resolve, reject) => {
      const scheme = endpoint.tls === undefined ? 'http' : 'https'
      const session = ownIo(() =>
        connect(`${scheme}://${endpoint.authority}`, {
          ...endpoint.tls,
          peerMaxConcurrentStreams: 100_000,
          settings: { initialWindowSize: STREAM_WINDOW_BYTES, enablePush: false },
        }),
      )
      const timer = setTimeout(
        () => session.destroy(new Error(`no connection within ${timeoutMs} ms`)),
        timeoutMs,
      )
      session.on('error', reject)
      session.once('close', () => {
        clearTimeout(timer)
        reject(new Error('the connection closed while it was being opened'))
      })
      session.once('connect', () => {
        clearTimeout(timer)
        // On a busy machine, the connect timeout may have fired and destroyed the session just before this callback.
        if (session.destroyed) return
        session.setLocalWindowSize(SESSION_WINDOW_BYTES)
        if ('setNoDelay' in session.socket) session.socket.setNoDelay(true)
        resolve(new Connection(endpoint, session, streamsMax))
      })
      // etcd sends GOAWAY before it stops. Calls in flight may still complete.
      session.on('goaway', () => session.close())
    })
  }

  get isOpen(): boolean {
    return this.#streamsLeft > 0 && !this.#session.closed && !this.#session.destroyed
  }

  /**
   * Whether this connection can take another long-lived stream, such as a watch. These may use only half of the
   * server's limit on concurrent streams. If they used all of it, ordinary calls would wait until a watch ended.
   */
  get hasRoomForStream(): boolean {
    const { maxConcurrentStreams = 1 } = this.#session.remoteSettings
    return this.isOpen && this.#longLivedStreams < Math.max(1, Math.floor(maxConcurrentStreams / 2))
  }

  /** Closes the connection when its last stream ends. */
  endWhenIdle(): void {
    this.#endsWhenIdle = true
  }

  /** Runs once, when the connection is gone. */
  onClose(run: () => void): void {
    this.#session.once('close', run)
  }

  /** Makes a unary call. Returns a function that cancels it. */
  call(path: string, message: Buffer, timeoutMs: number, token: string | undefined, done: Done): () => void {
    const chunks: Buffer[] = []
    const stream = this.#open(path, timeoutMs, token, {
      data: (chunk) => chunks.push(chunk),
      end: (ended) => {
        if (ended.status !== grpc.ok) return done(ended)
        const body = chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks)
        if (body.length < PREFIX_BYTES || body.length !== PREFIX_BYTES + body.readUInt32BE(1)) {
          return done({ ...ended, status: grpc.unavailable, message: `${path}: the response was truncated` })
        }
        done({ ...ended, body: body.subarray(PREFIX_BYTES) })
      },
    })
    if (stream === undefined) return () => {}
    stream.end(message)
    return () => stream.close(constants.NGHTTP2_CANCEL)
  }

  /** Opens a bidirectional gRPC stream. The etcd member ends the stream if it no longer has a Raft leader. */
  stream(path: string, token: string | undefined, handlers: StreamHandlers): OpenStream {
    const splitter = new FrameSplitter()
    let isClosed = false
    const stream = this.#open(path, undefined, token, {
      data: (chunk) => {
        for (const message of splitter.push(chunk)) if (!isClosed) handlers.message(message)
      },
      end: (ended) => {
        if (isClosed) return
        isClosed = true
        handlers.end(ended)
      },
    })
    return {
      send: (message) => {
        if (!isClosed) stream?.write(message)
      },
      pause: () => stream?.pause(),
      resume: () => stream?.resume(),
      close: () => {
        isClosed = true
        stream?.close(constants.NGHTTP2_CANCEL)
      },
    }
  }

  /**
   * Pings the server, and closes the connection if there is no response. This detects a stalled server, which would
   * otherwise keep its connections open.
   */
  checkLiveness(): void {
    if (this.#isPinging || !this.isOpen || performance.now() < this.#echoedMs + PING_INTERVAL_MS) return
    this.#isPinging = true
    const timer = setTimeout(() => this.close(), PING_TIMEOUT_MS)
    const isSent = this.#session.ping((error) => {
      clearTimeout(timer)
      this.#isPinging = false
      this.#echoedMs = performance.now()
      if (error !== null) this.close()
    })
    if (!isSent) this.close()
  }

  /** Closes the connection immediately. Calls in flight end with the gRPC status `unavailable`. */
  close(): void {
    this.#session.destroy()
  }

  #open(
    path: string,
    timeoutMs: number | undefined,
    token: string | undefined,
    handlers: { data(chunk: Buffer): unknown; end(ended: CallResult): void },
  ): ClientHttp2Stream | undefined {
    const where = this.endpoint.authority
    if (!this.isOpen) {
      const message = `${where}: the connection was closed`
      queueMicrotask(() =>
        handlers.end({ status: grpc.unavailable, message, body: noBytes, wasNotSent: true }),
      )
      return undefined
    }
    let status: number | undefined
    let message = ''
    let isEnded = false
    const end = (otherwise: string): void => {
      if (isEnded) return
      isEnded = true
      handlers.end(
        status === undefined
          ? { status: grpc.unavailable, message: `${where}: ${otherwise}`, body: noBytes, wasNotSent: false }
          : { status, message, body: noBytes, wasNotSent: false },
      )
    }
    const readStatus = (headers: Record<string, unknown>): void => {
      if (headers['grpc-status'] === undefined) return
      status = Number(headers['grpc-status'])
      message = decodeMessage(String(headers['grpc-message'] ?? 'no message'))
    }
    const headers: Record<string, string> = {
      [constants.HTTP2_HEADER_METHOD]: 'POST',
      [constants.HTTP2_HEADER_SCHEME]: this.#scheme,
      [constants.HTTP2_HEADER_AUTHORITY]: where,
      [constants.HTTP2_HEADER_PATH]: path,
      [constants.HTTP2_HEADER_CONTENT_TYPE]: 'application/grpc',
      [constants.HTTP2_HEADER_TE]: 'trailers',
    }
    if (timeoutMs === undefined) headers.hasleader = 'true'
    else headers['grpc-timeout'] = `${Math.max(1, Math.ceil(timeoutMs))}m`
    if (token !== undefined) headers.token = token
    const stream = this.#session.request(headers, { endStream: false })
    const lasting = timeoutMs === undefined ? 1 : 0
    this.#streamsLeft--
    this.#streamsOpen++
    this.#longLivedStreams += lasting
    stream.on('data', handlers.data)
    // A gRPC call that fails immediately sends its status in the response headers; all other calls send it in the
    // trailers.
    stream.on('response', readStatus)
    stream.on('trailers', readStatus)
    stream.on('error', (error) => end(error.message))
    stream.on('end', () => end('the stream ended without a status'))
    stream.on('close', () => {
      end('the connection closed before the response')
      this.#longLivedStreams -= lasting
      // When its last stream ends, close a connection that has used up its stream ids or for which `endWhenIdle` was
      // called.
      if (--this.#streamsOpen === 0 && (this.#streamsLeft === 0 || this.#endsWhenIdle)) this.#session.close()
    })
    return stream
  }
}

/** Decodes a gRPC error message, in which characters other than printable ASCII are percent-encoded. */
function decodeMessage(message: string): string {
  try {
    return decodeURIComponent(message)
  } catch {
    return message
  }
}
