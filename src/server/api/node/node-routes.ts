import * as z from 'zod'
import type { Dure } from '../../../app/dure.ts'
import { notReadyBecause } from '../../../cluster/node/membership/readiness.ts'
import { blockMetrics } from '../../../metrics/block-metrics.ts'
import { PROMETHEUS_CONTENT_TYPE, renderPrometheus } from '../../../metrics/prometheus.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { traceMetrics } from '../../traces/trace-metrics.ts'
import { routeWith } from '../definition.ts'
import { type NodeDependencies, type NodeRoute, nodeRoute } from '../node-route.ts'
import { count, retryAfterHeader } from '../schemas.ts'
import { members, membersOf, nodeStatus } from './status-schemas.ts'

const monitoring = { method: 'GET', tag: 'cluster', access: 'view', isLocal: true } as const

const getMetrics = {
  ...monitoring,
  operationId: 'getMetrics',
  path: '/metrics',
  summary: 'Returns Prometheus metrics.',
  permission: 'view',
  responses: { 200: { description: 'Metrics in the Prometheus text format.', body: 'text/plain' } },
} as const

/** `/metrics` outside a node. */
export const clientMetricsRoute = routeWith<Dure>()({
  ...getMetrics,
  handle: async ({ c }, dure) =>
    c.body(await dure.metrics(), 200, { 'content-type': PROMETHEUS_CONTENT_TYPE }),
})

export const statusRoutes: readonly NodeRoute[] = [
  nodeRoute({
    ...monitoring,
    operationId: 'getStatus',
    path: '/status',
    summary: 'Returns the status of this node. Its field names are stable.',
    permission: 'none',
    response: nodeStatus,
    handle: (_, { node }) => node.status(),
  }),
  nodeRoute({
    ...monitoring,
    operationId: 'getHealth',
    path: '/healthz',
    summary: 'Liveness check: the process responds. It says nothing about the cluster.',
    permission: 'none',
    response: z.object({ healthy: z.literal(true) }),
    handle: () => ({ healthy: true as const }),
  }),
  nodeRoute({
    ...monitoring,
    operationId: 'getReadiness',
    path: '/readyz',
    summary: 'Readiness check: a leader is known and the node has caught up in every keyspace.',
    permission: 'none',
    response: z.object({ ready: z.literal(true) }),
    responses: {
      503: {
        description: 'Not ready, with the reason.',
        body: z.object({ ready: z.literal(false), reason: z.string() }),
        headers: retryAfterHeader,
      },
    },
    handle({ c }, { node }) {
      const reason = notReadyBecause(node.status())
      if (reason === undefined) return { ready: true as const }
      return c.json({ ready: false, reason }, 503, { 'retry-after': '1' })
    },
  }),
  nodeRoute({
    ...getMetrics,
    async handle({ c }, { node, store, overview = store, traces, metrics }) {
      // The node's own metrics are needed most during an upgrade, so only those of the blocks are left out.
      const blocks =
        node.isMigrated?.() === false ? [] : await blockMetrics({ store: overview, runtime: nodeTime })
      const all = [...node.metrics(), ...blocks, ...traceMetrics(traces.statistics), ...metrics.read()]
      return c.body(renderPrometheus(all), 200, { 'content-type': PROMETHEUS_CONTENT_TYPE })
    },
  }),
  nodeRoute({
    ...monitoring,
    operationId: 'getCluster',
    path: '/v1/cluster',
    summary: 'Returns the leader, and the address and reachability of each member, as this node sees them.',
    permission: 'view',
    response: members.extend({ cluster_size: count, term: count }),
    handle(_, { node }) {
      const status = node.status()
      return { ...membersOf(status), cluster_size: status.cluster_size, term: status.term }
    },
  }),
]

export const documentRoute = routeWith<Pick<NodeDependencies, 'document'>>()({
  ...monitoring,
  operationId: 'getDocument',
  path: '/v1/openapi.json',
  summary: 'Returns this document.',
  permission: 'none',
  responses: {
    200: {
      description: 'OpenAPI 3.1.',
      body: z.unknown().meta({ type: 'object', required: ['openapi', 'paths'] }),
    },
  },
  handle: ({ c }, { document }) => c.body(document(), 200, { 'content-type': 'application/json' }),
})
