import type { NodeStatus } from '../../cluster/node/host/status.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import type { TlsSource } from '../../runtime/node/tls.ts'
import { askNode } from '../http/node-request.ts'

/** Names the node that a request is for: an address on loopback is another one on each machine. */
export const HOME_HEADER = 'x-dure-node'
const TIMEOUT_MS = 2_000
/** A node that could not be reached keeps no traces for so long. */
const AWAY_MS = 30_000

export interface HomesOptions {
  readonly status: () => Pick<NodeStatus, 'node_id' | 'members' | 'unreachable'>
  /** What nodes show each other beyond this machine. */
  readonly tls?: TlsSource | undefined
}

interface Home {
  readonly node: number
  /** `host:port`; undefined for this node. */
  readonly address: string | undefined
}

/** Which node keeps a trace: the same for all that take its spans, as long as they reach the same nodes. */
export class TraceHomes {
  readonly #options: HomesOptions
  readonly #away = new Map<number, number>()

  constructor(options: HomesOptions) {
    this.#options = options
  }

  /** Of the nodes that are in reach now. */
  current(): (traceId: string) => Home {
    const { node_id, members, unreachable } = this.#options.status()
    const homes: Home[] = [{ node: node_id, address: undefined }]
    for (const { node_id: node, http_address: address } of members) {
      const isAway = (this.#away.get(node) ?? 0) > performance.now()
      if (node !== node_id && address !== '' && !isAway && !unreachable.includes(node))
        homes.push({ node, address })
    }
    if (homes.length === 1) return () => homes[0]!
    // The highest of their numbers for a trace: when a node goes, only its own traces go elsewhere.
    return (traceId) => {
      const id = utf8(traceId)
      return homes.reduce((best, home) => (checksum(id, home.node) > checksum(id, best.node) ? home : best))
    }
  }

  /** Resolves to whether the node has taken it. */
  async send({ node, address }: Home, body: string): Promise<boolean> {
    const isTaken = await this.#post(node, address!, body).catch(() => false)
    if (!isTaken) this.#away.set(node, performance.now() + AWAY_MS)
    return isTaken
  }

  async #post(node: number, http: string, body: string): Promise<boolean> {
    const headers = { 'content-type': 'application/json', [HOME_HEADER]: String(node) }
    const request = { method: 'POST', path: '/v1/traces', headers, body, timeoutMs: TIMEOUT_MS } as const
    const { status } = await askNode({ node, http, tls: this.#options.tls, ...request })
    return status === 200
  }
}
