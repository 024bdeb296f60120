import { Refusal } from '../common/refusal.ts'
import { runDure } from './run-dure.ts'

export interface NodeView {
  readonly id: number
  /** A node without a leader is cut off from the majority, or an election is running. */
  readonly state: 'leader' | 'follower' | 'no-leader' | 'down'
  /** The nodes that a network partition keeps this one from reaching. */
  readonly blocked: readonly number[]
}

export const clusterFaults = ['kill-leader', 'start-nodes', 'split-minority', 'split-all', 'heal'] as const
export type ClusterFault = (typeof clusterFaults)[number]

/** The fields of a node's `GET /status` that are used here. */
interface NodeStatus {
  readonly state: string
  readonly leader_id: number | null
  readonly members: readonly { readonly node_id: number; readonly http_address: string }[]
}

const TIMEOUT_MS = 1_500

/** Observes and breaks the cluster of `dure up`, through the nodes' HTTP API and the `dure` command. */
export class LocalCluster {
  readonly directory: string
  /** HTTP addresses by node id. */
  #addresses: ReadonlyMap<number, string>
  /** The position of the node that receives spans first. */
  #collector = 0

  /** `nodes` has the form `1=127.0.0.1:8080,2=127.0.0.1:8081`. */
  constructor(directory: string, nodes: string) {
    this.directory = directory
    const pairs = nodes.split(',').map((node) => node.split('='))
    this.#addresses = new Map(pairs.map(([id, address]) => [Number(id), address!]))
  }

  nodes(): Promise<NodeView[]> {
    return Promise.all(Array.from(this.#addresses, ([id, address]) => this.#node(id, address)))
  }

  async inject(fault: ClusterFault): Promise<void> {
    for (const command of commandsOf(fault, await this.nodes())) {
      await runDure([...command, '--directory', this.directory]).catch((error: Error) => {
        throw new Refusal('conflict', error.message)
      })
    }
  }

  /**
   * Forwards spans as a load balancer would: if a node is unavailable, the next one gets them. The sender sees an error
   * only if a node rejects the spans, or if no node is available.
   */
  async forwardSpans(body: ArrayBuffer, type: string): Promise<Response> {
    const addresses = [...this.#addresses.values()]
    const first = this.#collector
    const failures: string[] = []
    for (let attempt = first; attempt < first + addresses.length; attempt++) {
      this.#collector = attempt % addresses.length
      const address = addresses[this.#collector]
      try {
        const response = await request(`${address}/v1/traces`, {
          method: 'POST',
          body,
          headers: { 'content-type': type },
        })
        if (response.status !== 503)
          return new Response(await response.arrayBuffer(), { status: response.status })
        failures.push(`${address} is unavailable: ${await response.text()}`)
      } catch (error) {
        failures.push(`${address} did not respond: ${error}`)
      }
    }
    return new Response(failures.join('\n'), { status: 503 })
  }

  async #node(id: number, address: string): Promise<NodeView> {
    try {
      const status = (await (await request(`${address}/status`)).json()) as NodeStatus
      const { blocked } = (await (await request(`${address}/v1/faults`)).json()) as { blocked: number[] }
      if (status.state !== 'leader')
        return { id, blocked, state: status.leader_id === null ? 'no-leader' : 'follower' }
      // Members can be added and removed while the shop runs.
      this.#addresses = new Map(
        status.members.map(({ node_id, http_address }) => [
          node_id,
          this.#addresses.get(node_id) || http_address,
        ]),
      )
      return { id, blocked, state: 'leader' }
    } catch {
      // Not responding is what `down` means.
      return { id, blocked: [], state: 'down' }
    }
  }
}

const request = (target: string, init?: RequestInit): Promise<Response> =>
  fetch(`http://${target}`, { ...init, signal: AbortSignal.timeout(TIMEOUT_MS) })

function commandsOf(fault: ClusterFault, nodes: readonly NodeView[]): string[][] {
  const idsIn = (state: NodeView['state']): number[] =>
    nodes.filter((node) => node.state === state).map(({ id }) => id)
  const minority = Math.ceil(nodes.length / 2) - 1
  const split = (sideOf: (position: number) => number): string[][] => {
    if (minority === 0)
      throw new Refusal('conflict', `a split needs 3 nodes, and the cluster has ${nodes.length}`)
    // Dead nodes come first, so that the larger side can work, and then the leader, so that it must elect another.
    const ids = (['down', 'leader', 'no-leader', 'follower'] as const).flatMap(idsIn)
    const sides = Map.groupBy(ids, (_id, position) => sideOf(position))
    return [['partition', '--split', [...sides.values()].join('|')]]
  }

  switch (fault) {
    case 'kill-leader': {
      const [leader] = idsIn('leader')
      if (leader === undefined)
        throw new Refusal('conflict', 'there is no leader: start the nodes, and heal the network')
      return [['kill', `${leader}`]]
    }
    case 'start-nodes':
      return idsIn('down').map((id) => ['start', `${id}`])
    case 'split-minority':
      return split((position) => (position < minority ? 0 : 1))
    case 'split-all':
      return split((position) => Math.floor(position / minority))
    case 'heal':
      return [['heal']]
  }
}
