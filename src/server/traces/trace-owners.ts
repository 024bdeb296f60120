import type { NodeStatus } from '../../cluster/node/host/status.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import type { TlsSource } from '../../runtime/node/tls.ts'
import { requestNode } from '../http/node-request.ts'

/** Names the node that a request is for: an address on loopback is another one on each machine. */
export const OWNER_HEADER = 'x-dure-node'
const TIMEOUT_MS = 2_000
/** A node that could not be reached keeps no traces for so long. */
const UNREACHABLE_MS = 30_000

export interface TraceOwnersOptions {
  readonly status: () => Pick<NodeStatus, 'node_id' | 'members' | 'unreachable'>
  /** What nodes show each other beyond this machine. */
  readonly tls?: TlsSource | undefined
}

interface Owner {
  readonly node: number
  /** `host:port`; undefined for this node. */
  readonly address: string | undefined
}

/** Which node keeps a trace: the same for all that take its spans, as long as they reach the same nodes. */
export class TraceOwners {
  readonly #options: TraceOwnersOptions
  readonly #unreachable = new Map<number, number>()

  constructor(options: TraceOwnersOptions) {
    this.#options = options
  }

  /** Of the nodes that are in reach now. */
  current(): (traceId: string) => Owner {
    const { node_id, members, unreachable } = this.#options.status()
    const owners: Owner[] = [{ node: node_id, address: undefined }]
    for (const { node_id: node, http_address: address } of members) {
      const isAway = (this.#unreachable.get(node) ?? 0) > performance.now()
      if (node !== node_id && address !== '' && !isAway && !unreachable.includes(node))
        owners.push({ node, address })
    }
    if (owners.length === 1) return () => owners[0]!
    // The highest of their numbers for a trace: when a node goes, only its own traces go elsewhere.
    return (traceId) => {
      const id = utf8(traceId)
      return owners.reduce((best, home) => (checksum(id, home.node) > checksum(id, best.node) ? home : best))
    }
  }

  /** Resolves to whether the node has taken it. */
  async send({ node, address }: Owner, body: string): Promise<boolean> {
    const isTaken = await this.#post(node, address!, body).catch(() => false)
    if (!isTaken) this.#unreachable.set(node, performance.now() + UNREACHABLE_MS)
    return isTaken
  }

  async #post(node: number, http: string, body: string): Promise<boolean> {
    const headers = { 'content-type': 'application/json', [OWNER_HEADER]: String(node) }
    const request = { method: 'POST', path: '/v1/traces', headers, body, timeoutMs: TIMEOUT_MS } as const
    const { status } = await requestNode({ node, http, tls: this.#options.tls, ...request })
    return status === 200
  }
}
