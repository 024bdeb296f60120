import type { Server } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Server as TlsServer } from 'node:tls'
import { createAdaptorServer, type HttpBindings } from '@hono/node-server'
import { DureError } from '../foundation/errors.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { type ConnectionLimits, connectionLimits } from '../runtime/node/open-files.ts'
import { renewCertificates, serverOptions, type TlsSource } from '../runtime/node/tls.ts'
import type { FaultControl } from './faults/fault-control.ts'
import { AuthenticatingApplication } from './http/authenticating-application.ts'
import type { AuthenticateUser, ServedLeases, ServedMembers, ServedNode } from './http/environment.ts'
import { ExcessConnections } from './http/excess-connections.ts'
import { slowClientLimits } from './http/slow-client-limits.ts'
import type { Log } from './log/log.ts'
import { OtlpPort } from './traces/otlp-port.ts'
import { TraceExport, type TraceExportOptions } from './traces/trace-export.ts'
import { TraceIntake } from './traces/trace-intake.ts'

export interface ServerOptions {
  readonly node: ServedNode
  readonly store: KeyValueStore
  readonly leases: ServedLeases
  readonly members: ServedMembers
  /** Hears what administrators change here. */
  readonly noted?: (what: string) => void
  /** What somebody stands on who may not do everything. */
  readonly serveUser: AuthenticateUser
  readonly httpHost: string
  /** 0 for any. */
  readonly httpPort: number
  /** Names by which clients may ask for this node, besides IP addresses, `localhost` and `httpHost`. */
  readonly httpHostNames?: readonly string[]
  /** Whether `/v1/faults` answers. Never on a cluster that matters. */
  readonly allowFaults: boolean
  readonly faults: FaultControl
  readonly log: Log
  /** Hears how long each read and write took. */
  readonly recordLatency?: (tookMs: number, isError: boolean) => void
  /** What the open files of this process allow, and 4,096 at most, unless said. */
  readonly connections?: ConnectionLimits
  /** Without it requests are not encrypted; with it clients need a certificate of the same authority, or a token. */
  readonly tls?: TlsSource
  /** By which nodes know each other beyond this machine. */
  readonly peerTls?: TlsSource | undefined
  /** Where spans are taken besides, on loopback; one node of a machine has it. */
  readonly otlpPort?: number | undefined
  readonly tracesTo?: TraceExportOptions | undefined
}

export interface RunningServer {
  readonly host: string
  readonly port: number
  /** Takes no new connections, lets requests in progress end for `timeoutMs` (2,000), then hangs up. */
  close(options?: { readonly timeoutMs?: number }): Promise<void>
}

/**
 * Serves a node over HTTP.
 *
 * ```ts
 * const server = await startServer({ node, store, leases, members, httpHost: '127.0.0.1', httpPort: 8080, allowFaults: false, faults, log })
 * await server.close()
 * ```
 *
 * Errors: `unavailable` when the port is in use or not ours to take.
 */
export async function startServer(options: ServerOptions): Promise<RunningServer> {
  const { httpHost, httpPort, httpHostNames = [], allowFaults, faults, log } = options
  const stopping = new AbortController()
  const { tracesTo } = options
  const passingOn = tracesTo === undefined ? undefined : new TraceExport(tracesTo, log)
  const traces = new TraceIntake({ status: () => options.node.status(), tls: options.peerTls }, passingOn)
  const applications = new AuthenticatingApplication(
    {
      ...options,
      faults: allowFaults ? faults : undefined,
      hostNames: [httpHost, ...httpHostNames].map((name) => name.toLowerCase()),
      stopping: stopping.signal,
      traces,
    },
    options.serveUser,
  )
  const server = createAdaptorServer({
    // Of requests in HTTP/1.0 without `Host`, as health checks send them.
    hostname: 'localhost',
    fetch: (request, env) =>
      late.respond(request, (env as HttpBindings).incoming.socket, () =>
        applications.fetch(request, env as HttpBindings),
      ),
    ...(options.tls !== undefined && { createServer }),
    serverOptions: {
      ...(options.tls !== undefined && serverOptions(options.tls)),
      ...slowClientLimits,
    },
  } as Parameters<typeof createAdaptorServer>[0]) as Server
  const connections = options.connections ?? httpConnections()
  const ofSpans = options.otlpPort === undefined ? 0 : Math.ceil(connections.clients * SHARE_OF_SPANS)
  const late = new ExcessConnections(
    server,
    { ...connections, clients: connections.clients - ofSpans },
    'http',
    log,
  )
  if (options.tls !== undefined) renewCertificates(server as unknown as TlsServer, options.tls)
  // A client that does not read its answer.
  server.setTimeout(60_000)
  server.on('clientError', respondToMalformed)
  await listen(server, httpHost, httpPort)
  const otlp =
    options.otlpPort === undefined
      ? undefined
      : new OtlpPort({
          port: options.otlpPort,
          node: options.node,
          intake: traces,
          connections: { ...connections, clients: ofSpans },
          log,
        })
  return {
    host: httpHost,
    port: (server.address() as AddressInfo).port,
    close: ({ timeoutMs = 2_000 } = {}) => {
      const message = 'this node is stopping: go on at another node'
      stopping.abort(new DureError('closed', message, { retryable: true }))
      otlp?.close()
      return Promise.all([close(server, timeoutMs), traces.close()]).then(() => {})
    },
  }
}

/** However many files there are: each takes memory, and whoever reaches the port may open one. */
const CLIENTS_MAX = 4_096
/** Of these connections, for programs that send spans to a port of their own. */
const SHARE_OF_SPANS = 1 / 4

function httpConnections(): ConnectionLimits {
  const { clients, others } = connectionLimits()
  return { clients: Math.min(clients, CLIENTS_MAX), others }
}

function listen(server: Server, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const problem =
        cause.code === 'EADDRINUSE'
          ? 'is in use: end the program that holds it'
          : `cannot be taken (${cause.message})`
      const advice = `HTTP port ${port} on ${host} ${problem}, or choose another with --http (--base-port moves a whole local cluster)`
      reject(new DureError('unavailable', advice, { cause }))
    })
    server.listen(port, host, () => resolve())
  })
}

function close(server: Server, timeoutMs: number): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => server.closeAllConnections(), timeoutMs)
    server.close(() => {
      clearTimeout(timer)
      resolve()
    })
    server.closeIdleConnections()
  })
}

/** What is not HTTP gets an answer in HTTP, and the connection ends. */
function respondToMalformed(error: NodeJS.ErrnoException, socket: Duplex): void {
  if (!socket.writable || error.code === 'ECONNRESET') return void socket.destroy()
  const [status, message] =
    error.code === 'HPE_HEADER_OVERFLOW'
      ? ['431 Request Header Fields Too Large', 'the headers are larger than 16 KiB']
      : error.code === 'ERR_HTTP_REQUEST_TIMEOUT'
        ? ['408 Request Timeout', 'the request took too long to arrive']
        : ['400 Bad Request', 'this is not a request in HTTP/1.1']
  const body = JSON.stringify({ code: 'invalid', outcome: 'failed', message, retryable: false })
  const head = `HTTP/1.1 ${status}\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\nconnection: close`
  socket.end(`${head}\r\n\r\n${body}`)
}
