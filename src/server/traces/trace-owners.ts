import type { NodeStatus } from '../../cluster/wire/node-status.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import type { TlsSource } from '../../runtime/node/network/tls.ts'
import { requestNode } from '../transport/node-request.ts'

/**
 * The HTTP header with the ID of the node that forwarded spans are meant for. It is needed because a member's address
 * may be a loopback address, which reaches a different node on each machine.
 */
export const OWNER_HEADER = 'x-dure-node'
const TIMEOUT_MS = 2_000
/** After forwarding spans to a node has failed, no traces are assigned to that node for this long. */
const UNREACHABLE_MS = 30_000

export interface TraceOwnersOptions {
  readonly status: () => Pick<NodeStatus, 'node_id' | 'members' | 'unreachable'>
  /** The certificate that nodes present to each other. */
  readonly tls?: TlsSource | undefined
}

interface Owner {
  readonly node: number
  /** The node's HTTP address as `host:port`, or undefined if it is this node. */
  readonly address: string | undefined
}

/** Assigns each trace to a node. All nodes agree on the owner as long as they can reach the same nodes. */
export class TraceOwners {
  readonly #options: TraceOwnersOptions
  readonly #unreachable = new Map<number, number>()

  constructor(options: TraceOwnersOptions) {
    this.#options = options
  }

  /** Returns a function that maps a trace id to the node that stores it, among the nodes that are reachable now. */
  current(): (traceId: string) => Owner {
    const { node_id, members, unreachable } = this.#options.status()
    const owners: Owner[] = [{ node: node_id, address: undefined }]
    for (const { node_id: node, http_address: address } of members) {
      const isAway = (this.#unreachable.get(node) ?? 0) > performance.now()
      if (node !== node_id && address !== '' && !isAway && !unreachable.includes(node))
        owners.push({ node, address })
    }
    if (owners.length === 1) return () => owners[0]!
    // Rendezvous hashing: when a node leaves, only its own traces are reassigned.
    return (traceId) => {
      const id = utf8(traceId)
      return owners.reduce((best, home) => (checksum(id, home.node) > checksum(id, best.node) ? home : best))
    }
  }

  /** Forwards spans to the node that stores their trace. Resolves to whether that node accepted them. */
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
