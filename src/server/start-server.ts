import type { Server } from 'node:http'
import { createServer, type Server as HttpsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { createAdaptorServer, type HttpBindings } from '@hono/node-server'
import { DureError } from '../foundation/errors.ts'
import { isLoopback } from '../foundation/is-loopback.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { renewCertificates, serverOptions, type TlsSource } from '../runtime/node/network/tls.ts'
import { type ConnectionLimits, connectionLimits } from '../runtime/node/open-files.ts'
import type {
  AuthenticateUser,
  ServedLeases,
  ServedMembers,
  ServedNode,
  ServePage,
} from './api/dependencies.ts'
import type { FaultControl } from './faults/fault-control.ts'
import { AuthenticatingApplication } from './http/authenticating-application.ts'
import { OtlpPort } from './http/otlp-port.ts'
import type { Log } from './log/log.ts'
import { TraceExport, type TraceExportOptions } from './traces/trace-export.ts'
import { TraceIntake } from './traces/trace-intake.ts'
import { acceptPlainHttp } from './transport/accept-plain-http.ts'
import { ExcessConnections } from './transport/excess-connections.ts'
import { IDLE_TIMEOUT_MS, respondToClientError, slowClientLimits } from './transport/slow-client-limits.ts'

export interface ServerOptions {
  readonly node: ServedNode
  readonly store: KeyValueStore
  readonly leases: ServedLeases
  readonly members: ServedMembers
  /** Records an administrator's action in the audit log. */
  readonly noted?: (what: string) => void
  /** Authenticates a restricted user, and returns the dependencies of its routes. */
  readonly serveUser: AuthenticateUser
  readonly httpHost: string
  /** 0 picks a free port. */
  readonly httpPort: number
  /** Allowed `Host` names, besides IP addresses, `localhost` and `httpHost`. */
  readonly httpHostNames?: readonly string[]
  /** Enables `/v1/faults`. Never set it in production. */
  readonly allowFaults: boolean
  readonly faults: FaultControl
  readonly log: Log
  /** Serves the console at `/`. */
  readonly page?: ServePage | undefined
  /** Records the latency of each read and write. */
  readonly recordLatency?: (tookMs: number, isError: boolean) => void
  /**
   * Limits on incoming connections. By default they are derived from the file descriptor limit, with at most 4,096
   * clients.
   */
  readonly connections?: ConnectionLimits
  /**
   * Enables HTTPS, also for this node's requests to other members. Clients then need a certificate from the same
   * authority, or a token. A loopback address still accepts plain HTTP, and serves probes and metrics to any client.
   */
  readonly tls?: TlsSource | undefined
  /**
   * An additional loopback port for receiving OpenTelemetry spans. If several nodes on a machine use the same port,
   * only one listens on it.
   */
  readonly otlpPort?: number | undefined
  readonly tracesTo?: TraceExportOptions | undefined
}

export interface RunningServer {
  readonly host: string
  readonly port: number
  /**
   * Stops accepting connections, waits up to `timeoutMs` (default 2,000) for requests in flight, then closes the
   * rest.
   */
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
 * Errors: `unavailable` if the port is in use or cannot be bound.
 */
export async function startServer(options: ServerOptions): Promise<RunningServer> {
  const { httpHost, httpPort, httpHostNames = [], allowFaults, faults, log, tls } = options
  const stopping = new AbortController()
  const isOnLoopback = isLoopback(httpHost)
  const { tracesTo } = options
  const passingOn = tracesTo === undefined ? undefined : new TraceExport(tracesTo, log)
  const traces = new TraceIntake({ status: () => options.node.status(), tls }, passingOn)
  const applications = new AuthenticatingApplication(
    {
      ...options,
      faults: allowFaults ? faults : undefined,
      hostNames: [httpHost, ...httpHostNames].map((name) => name.toLowerCase()),
      stopping: stopping.signal,
      traces,
    },
    options.serveUser,
    { isOnLoopback },
  )
  const server = createAdaptorServer({
    // The host name to assume for HTTP/1.0 requests without a `Host` header, such as those of health checks.
    hostname: 'localhost',
    fetch: async (request, env) => {
      const { incoming, outgoing } = env as HttpBindings
      const response = await late.respond(request, incoming.socket, () =>
        applications.fetch(request, env as HttpBindings),
      )
      // A busy client would otherwise keep using its connection, until the node cuts it in the middle of a request.
      if (stopping.signal.aborted) outgoing.shouldKeepAlive = false
      return response
    },
    ...(tls !== undefined && { createServer }),
    serverOptions: {
      ...(tls !== undefined && serverOptions(tls)),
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
  if (tls !== undefined) {
    renewCertificates(server as HttpsServer, tls)
    if (isOnLoopback) acceptPlainHttp(server as HttpsServer, stopping.signal)
  }
  server.setTimeout(IDLE_TIMEOUT_MS)
  server.on('clientError', respondToClientError)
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
      const message = 'this node is stopping: use another node'
      stopping.abort(new DureError('closed', message, { retryable: true }))
      otlp?.close()
      const closed = close(server, timeoutMs).then(() =>
        applications.close(Math.min(timeoutMs, CLIENTS_CLOSE_MS_MAX)),
      )
      return Promise.all([closed, traces.close()]).then(() => {})
    },
  }
}

/**
 * The maximum number of client connections, however high the file limit is, because each uses memory and anyone who
 * reaches the port can open one.
 */
const CLIENTS_MAX = 4_096
/**
 * How long a stopping node waits for its long-poll workers to release the jobs and events that they claimed but did not
 * deliver to a client.
 */
const CLIENTS_CLOSE_MS_MAX = 500
/** The fraction of the connection limit that is reserved for the OTLP port, which receives spans. */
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
          ? 'is in use: stop the program that uses it'
          : `cannot be bound (${cause.message})`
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
