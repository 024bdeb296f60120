import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'

/** Options for `node:http` that limit how long a slow client can hold a connection. */
export const slowClientLimits = {
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  // A load balancer answers 502 if the node closes an idle connection first. The longest usual limit is Google Cloud's 600 s.
  keepAliveTimeout: 620_000,
  // These TCP probes free the connections of vanished clients sooner.
  keepAlive: true,
  keepAliveInitialDelay: 60_000,
  connectionsCheckingInterval: 5_000,
  maxHeaderSize: 16 << 10,
}

/**
 * Disconnects an inactive client, such as one that does not read its response. It exceeds a minute, because a long poll
 * may be silent for that long.
 */
export const IDLE_TIMEOUT_MS = 70_000

/**
 * How long the rest of a refused request is read. Clients such as Python's urllib read the response only after they
 * have sent everything, and would otherwise report a broken pipe. It is below `requestTimeout`.
 */
export const DISCARD_MS = 20_000

const uploading = new WeakSet<Duplex>()
const discarding = new WeakSet<Duplex>()

/**
 * Exempts a connection from `requestTimeout` while `upload` runs, so that only inactivity ends it. Node.js has no such
 * setting for one request, but leaves it to the `clientError` listener to close the connection.
 */
export function withoutRequestTimeout<Result>(
  socket: Socket | undefined,
  upload: () => Promise<Result>,
): Promise<Result> {
  if (socket === undefined) return upload()
  uploading.add(socket.setTimeout(IDLE_TIMEOUT_MS))
  return upload().finally(() => uploading.delete(socket))
}

/** Responds to a malformed or overdue request with an HTTP error, and closes the connection. */
export function respondToClientError(error: NodeJS.ErrnoException, socket: Duplex): void {
  if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT' && uploading.has(socket)) return
  // The parser repeats its error for each further piece of the request.
  if (error.code === 'HPE_HEADER_OVERFLOW' && discarding.has(socket)) return
  if (!socket.writable || error.code === 'ECONNRESET') return void socket.destroy()
  const [status, message] =
    error.code === 'HPE_HEADER_OVERFLOW'
      ? ['431 Request Header Fields Too Large', 'the URL and the headers are larger than 16 KiB']
      : error.code === 'ERR_HTTP_REQUEST_TIMEOUT'
        ? ['408 Request Timeout', 'the request took too long to arrive']
        : ['400 Bad Request', 'this is not a valid HTTP/1.1 request']
  const body = JSON.stringify({ code: 'invalid', outcome: 'failed', message, retryable: false })
  const head = `HTTP/1.1 ${status}\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\nconnection: close`
  const response = `${head}\r\n\r\n${body}`
  if (error.code !== 'HPE_HEADER_OVERFLOW') return void socket.end(response, () => socket.destroy())
  discarding.add(socket.end(response))
  const timer = setTimeout(() => socket.destroy(), DISCARD_MS).unref()
  socket.once('close', () => clearTimeout(timer))
}
