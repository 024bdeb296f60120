import type { NodeStatus } from '../cluster/wire/node-status.ts'
import { DureError } from '../foundation/errors.ts'
import { createNodeFetch, type NodeFetch } from '../runtime/node/network/fetch-from-node.ts'
import { clientCertificatesIn, tlsProblem } from '../runtime/node/network/tls.ts'
import type { ServiceGraphJson, TraceJson, TracesJson } from '../server/traces/traces-json.ts'
import type { CommandContext } from './command-context.ts'
import type { GlobalOptions } from './options.ts'

/** Signs in if `--certificates` is given. Without certificates, a local cluster needs no token and is sent none. */
export const nodeFetchOf = ({ shell }: CommandContext, { certificates }: GlobalOptions): NodeFetch =>
  certificates === undefined
    ? createNodeFetch()
    : createNodeFetch(clientCertificatesIn(certificates), shell.env.DURE_USER_TOKEN)

/**
 * The CLI's client for the HTTP API of one node. Errors: `unavailable` if the node does not respond in time,
 * `forbidden` if it refuses the caller.
 */
export class NodeHttp {
  readonly node: number
  readonly #address: string
  readonly #timeoutMs: number
  readonly #fetch: NodeFetch

  constructor(node: number, address: string, timeoutMs: number, fetch = createNodeFetch()) {
    this.node = node
    this.#address = address
    this.#timeoutMs = timeoutMs
    this.#fetch = fetch
  }

  async status(): Promise<NodeStatus> {
    const result = (await this.#call('GET', '/status')) as NodeStatus | null
    if (result?.node_id === this.node) return result
    throw new DureError(
      'unavailable',
      `something that is not node ${this.node} answers at ${this.#address}: use the cluster's --base-port`,
    )
  }

  /** Blocks traffic between this node and exactly these nodes, replacing any earlier list. */
  async block(nodes: readonly number[]): Promise<void> {
    await this.#call('POST', '/v1/faults', { block: nodes })
  }

  async clearFaults(): Promise<void> {
    await this.#call('DELETE', '/v1/faults')
  }

  async traces(query: Readonly<Record<string, string>>): Promise<TracesJson> {
    return (await this.#call('GET', `/v1/traces?${new URLSearchParams(query)}`)) as TracesJson
  }

  /** Returns undefined if the node has no trace whose id starts with `id`. */
  async trace(id: string): Promise<TraceJson | undefined> {
    return (await this.#call('GET', `/v1/traces/${id}`, undefined, 404)) as TraceJson | undefined
  }

  async serviceGraph(): Promise<ServiceGraphJson> {
    return (await this.#call('GET', '/v1/service-graph')) as ServiceGraphJson
  }

  /**
   * Sends a request to the node's HTTP API. `absent` is an HTTP status code, such as 404, for which to return undefined
   * instead of throwing.
   */
  async #call(method: string, path: string, body?: unknown, absent?: number): Promise<unknown> {
    const signal = AbortSignal.timeout(this.#timeoutMs)
    let response: Response
    let result: unknown
    try {
      response = await this.#fetch(this.#address, path, {
        method,
        signal,
        ...(body !== undefined && {
          body: JSON.stringify(body),
          headers: { 'content-type': 'application/json' },
        }),
      })
      result = await response.json()
    } catch (cause) {
      const found = signal.aborted ? `did not answer within ${this.#timeoutMs} ms` : 'does not answer'
      throw (
        tlsProblem(this.#address, cause as Error) ??
        new DureError('unavailable', `node ${this.node} ${found} at ${this.#address}`, {
          cause,
          retryable: true,
        })
      )
    }
    if (response.ok) return result
    if (response.status === absent) return undefined
    const { message } = result as { message?: unknown }
    throw new DureError(
      response.status === 401 || response.status === 403 ? 'forbidden' : 'unavailable',
      `node ${this.node} refused ${method} ${path}: ${message ?? response.status}`,
    )
  }
}
