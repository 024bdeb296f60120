import { type ClientRequest, request as httpRequest, type IncomingHttpHeaders } from 'node:http'
import { Agent, request as httpsRequest } from 'node:https'
import { nodeOf, type TlsSource, tlsOptions } from '../../runtime/node/network/tls.ts'

export interface NodeRequest {
  readonly node: number
  /** The HTTP address of the node to call, as `host:port`. */
  readonly http: string
  readonly path: string
  readonly method?: 'GET' | 'HEAD' | 'POST'
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
  /** The request fails after this long without activity. */
  readonly timeoutMs: number
  /** The certificate that nodes present to each other. */
  readonly tls?: TlsSource | undefined
}

export interface NodeResponse {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

/** Thrown when a node accepted the connection but sent no response, which is typical of a paused process. */
export class Stalled extends Error {}

/** Shorter than a node's `keepAliveTimeout`, so that no request is sent on a connection that the node is closing. */
const IDLE_MS = 5_000

/** A pool of connections for each member. Node.js reuses no connection of a request with its own identity check. */
const agents = new Map<number, Agent>()

const agentFor = (node: number): Agent =>
  new Agent({
    keepAlive: true,
    timeout: IDLE_MS,
    checkServerIdentity: (_host, certificate) =>
      nodeOf(certificate) === node ? undefined : new Error(`this is not node ${node}`),
  })

/** Sends one request to the HTTP port of a member. */
export function requestNode(asked: NodeRequest): Promise<NodeResponse> {
  return new Promise((resolve, reject) => {
    const request = requestTo(asked)
    request.on('error', reject)
    request.once('response', (response) => {
      let body = ''
      response.setEncoding('utf8').on('data', (text: string) => (body += text))
      response.on('error', reject)
      response.once('end', () => resolve({ status: response.statusCode!, headers: response.headers, body }))
    })
    request.end(asked.body)
  })
}

/**
 * Starts an HTTP request to the cluster member `node`; the caller must call `end()` on it. Over TLS, the server's
 * certificate must identify that member.
 */
export function requestTo({ node, http, path, method, headers, timeoutMs, tls }: NodeRequest): ClientRequest {
  const { hostname, port } = new URL(`http://${http}`)
  const host = hostname.replace(/^\[|\]$/g, '')
  const options = { host, port: port || 80, method, path, headers, timeout: timeoutMs }
  const request =
    tls === undefined
      ? httpRequest(options)
      : httpsRequest({
          ...options,
          ...tlsOptions(tls.current()),
          agent: agents.getOrInsertComputed(node, agentFor),
        })
  return request.once('timeout', () => {
    const Failure = request.socket?.connecting === false ? Stalled : Error
    request.destroy(new Failure('no answer in time'))
  })
}
