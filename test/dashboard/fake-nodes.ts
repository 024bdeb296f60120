import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { KeyspaceStatus, LaggingReplica, PartitionsStatus } from '../../src/cluster/wire/node-status.ts'
import { nodeInState } from '../../src/cluster/wire/testing/node-in-state.ts'
import type { ClusterAction } from '../../src/dashboard/action.ts'
import type { ObservedNode } from '../../src/server/observer/cluster-observer.ts'
import type { ProcessStateChange } from '../../src/server/observer/dashboard-state.ts'
import type { BlockStatistics, ListReading, TimelineJson } from '../../src/server/timeline/timeline-json.ts'
import type {
  ServiceGraphJson,
  SpanJson,
  TraceJson,
  TracesJson,
} from '../../src/server/traces/traces-json.ts'

/** Three nodes that say what a test wants: the page is tried without a cluster. */
export class FakeNodes {
  readonly acted: ClusterAction[] = []
  /** What node 2 reports as the leader. */
  lists: ListReading['changed'] = {}
  blocks: Omit<BlockStatistics, 'at_ms'> | undefined
  hasTrace = true
  commitIndex = 9
  /** The end of the logs; while it is undefined, they grow all the time. */
  lastIndex: number | undefined
  partitions: PartitionsStatus | undefined
  keyspaces: readonly KeyspaceStatus[] | undefined
  catchingUp: readonly LaggingReplica[] = []
  readonly #lives = new Map<number, ProcessStateChange[]>(
    [1, 2, 3].map((node) => [node, [{ at_ms: Date.now() - 60_000, life: 'running' }]]),
  )
  readonly #servers = [1, 2, 3].map((node) => serverOf(node, this))

  async start(): Promise<void> {
    await Promise.all(this.#servers.map((server) => once(server.listen(0, '127.0.0.1'), 'listening')))
  }

  get nodes(): ObservedNode[] {
    return [...this.#lives].map(([node, lives]) => {
      const { port } = this.#servers[node - 1]!.address() as AddressInfo
      return { node, http: `127.0.0.1:${port}`, lives: () => lives }
    })
  }

  readonly act = async (action: ClusterAction): Promise<undefined> => {
    this.acted.push(action)
    if (action.command === 'kill') this.#lives.get(action.node)!.push({ at_ms: Date.now(), life: 'dead' })
  }

  /** Of keyspaces without a leader. */
  readonly keyspace = async ({ action, key }: { readonly action: string; readonly key: string }) =>
    action === 'distribution'
      ? { nodes: [1, 2, 3].map((node) => ({ node, keys: 10 * node })), away: [] }
      : { key, slot: 7, nodes: [1, 3].map((node) => ({ node, keeps: true, state: 'value', version: node })) }

  close(): void {
    for (const server of this.#servers) server.close().closeAllConnections()
  }
}

const serverOf = (node: number, fake: FakeNodes): Server =>
  createServer((request, response) => {
    const path = /^\/(status|v1\/(?:timeline|traces\/|traces|service-graph))/.exec(request.url!)?.[1]
    const body = path === undefined ? undefined : answers[path]!(node, fake)
    response.writeHead(body === undefined ? 404 : 200, { 'content-type': 'application/json' })
    response.end(JSON.stringify(body ?? {}))
  })

const statusOf = (node: number, { lastIndex = Date.now(), partitions, keyspaces, catchingUp }: FakeNodes) =>
  nodeInState({
    node_id: node,
    cluster_id: 'fake',
    applied_index: 9,
    log_bytes: 1,
    last_index: lastIndex,
    version: '1.0.0',
    partitions,
    keyspaces,
    catching_up: catchingUp,
    members: [1, 2, 3].map((node_id) => ({ node_id, role: 'voter' })),
  })

function timelineOf(node: number, { lists, blocks, commitIndex }: FakeNodes): TimelineJson {
  const now_ms = Date.now()
  const state = node === 2 ? 'leader' : 'follower'
  const figures = {
    requests: 1_234,
    failed: 0,
    p50_ms: 1,
    p99_ms: 2,
    commit_index: commitIndex,
    applied_index: commitIndex,
  }
  return {
    node_id: node,
    now_ms,
    states: [{ at_ms: now_ms - 60_000, state, term: 4, leader_id: 2, voted_for: 2, unreachable: [] }],
    seconds: [{ at_ms: now_ms - 100, ...figures }],
    blocks: node === 2 && blocks !== undefined ? [{ at_ms: now_ms, ...blocks }] : [],
    lists: node === 2 ? [{ at_ms: now_ms, changed: lists }] : [],
  }
}

/** Seen by all nodes: it is shown once. */
const trace: TraceJson = {
  trace_id: '4bf92f3577b34da6a3ce929d0e0e4736',
  service: 'orders',
  name: 'POST /orders',
  spans: 2,
  started_ms: Date.now() - 1_000,
  took_ms: 480,
  error: 'stock, lock: <b>busy</b>',
  finding: 'The call "lock" from orders to stock failed: <b>busy</b>',
  finding_parts: {
    call: 'orders → stock, lock',
    subject: { name: 'lock', service: 'stock', caller: 'orders' },
    error: '<b>busy</b>',
  },
  found_in: 'b',
  parts: [
    partOf('a', null, { service: 'orders', name: 'POST /orders', error: null }),
    partOf('b', 'a', { service: 'stock', name: 'lock', error: '<b>busy</b>' }),
  ],
}

function partOf(
  span_id: string,
  parent_id: string | null,
  rest: Pick<SpanJson, 'service' | 'name' | 'error'>,
) {
  return { span_id, parent_id, started_ms: Date.now() - 1_000, took_ms: 480, details: {}, ...rest }
}

const answers: Readonly<Record<string, (node: number, fake: FakeNodes) => unknown>> = {
  status: statusOf,
  'v1/timeline': (node, fake) => ({ ...timelineOf(node, fake), status: statusOf(node, fake) }),
  'v1/traces': (): TracesJson => ({ traces: [trace], dropped_spans: 0 }),
  'v1/traces/': (_, { hasTrace }) => (hasTrace ? trace : undefined),
  'v1/service-graph': (): ServiceGraphJson => ({
    calls: [{ from: 'orders', to: 'stock', calls: 4, errors: 1, p50_ms: 1, p99_ms: 2 }],
  }),
}
