import { setTimeout as delay } from 'node:timers/promises'
import * as z from 'zod'
import { checkKeyspace, encodeKey } from '../../../blocks/keyspace/key-codec.ts'
import type { MembersClient } from '../../../cluster/client/members-client.ts'
import type { ClusterObserver } from '../../observer/cluster-observer.ts'
import type { DashboardState } from '../../observer/dashboard-state.ts'
import { keptKinds } from '../../timeline/timeline-json.ts'
import { blockStatistics, momentMs, secondStatistics, stateChange } from '../../timeline/timeline-schemas.ts'
import { mergedCalls, mergedTraces } from '../../traces/merge-responses.ts'
import {
  type ServiceGraphJson,
  serviceGraphJson,
  type TraceJson,
  type TracesJson,
  traceJson,
  tracesJson,
} from '../../traces/traces-json.ts'
import { jsonEvents, type StreamEnds, wantsEvents } from '../../transport/json-events.ts'
import { ResponseCache } from '../../transport/response-cache.ts'
import { NotFound, type RouteDefinition, routeWith } from '../definition.ts'
import type { ServePage } from '../dependencies.ts'
import { writeQuery } from '../keys/key-schemas.ts'
import { nodeNumber, nodeStatus } from '../node/status-schemas.ts'
import { graphQuery, ofSpans, ofTraces, traceParams, tracesQuery } from '../node/trace-routes.ts'
import { type ReaderCheck, requireReader } from '../require-reader.ts'
import { count, moment, queryNumber } from '../schemas.ts'
import { listOwner, listPage } from './contents-route.ts'
import { readIfAllowed } from './lists.ts'

export type KeyspaceRequester = MembersClient['keyspace']

export interface ClusterDependencies extends StreamEnds, ReaderCheck {
  readonly observer: ClusterObserver
  /** Queries the replica placement of a keyspace. */
  readonly keyspace: KeyspaceRequester
  readonly placementCache: ResponseCache
  readonly page?: ServePage | undefined
}

/** The page waits this long for the cluster's state, so that slow nodes cannot delay it. */
const PAGE_WAIT_MS_MAX = 400
const PLACEMENT_TIMEOUT_MS = 10_000

/** Computing a distribution counts every key, so the placement of a large keyspace is cached for up to 10 minutes. */
export const createPlacementCache = (): ResponseCache => new ResponseCache(2_000, 10 * 60_000)

const dashboardState = z.object({
  now_ms: momentMs,
  began_ms: momentMs,
  round: count,
  cluster_id: z.string(),
  voters: z.array(nodeNumber),
  health: z
    .object({
      keyspaces: nodeStatus.shape.keyspaces.unwrap(),
      dead: z.array(nodeNumber),
      maintenance: z.boolean(),
    })
    .optional(),
  commands: z.object({ program: z.string(), where: z.string() }).nullable(),
  nodes: z.array(
    z.object({
      node: nodeNumber,
      http: z.string(),
      lives: z.array(
        z.object({
          at_ms: momentMs,
          life: z.enum(['starting', 'running', 'paused', 'dead', 'silent']),
          ending: z.string().optional(),
        }),
      ),
      states: z.array(stateChange),
      seconds: z.array(secondStatistics),
      blocks: z.array(blockStatistics),
      status: nodeStatus
        .pick({ log_bytes: true, version: true, last_index: true, partitions: true })
        .nullable(),
    }),
  ),
}) satisfies z.ZodType<DashboardState>

const clusterRoute = routeWith<ClusterDependencies>()
const viewing = { method: 'GET', tag: 'cluster', access: 'view', permission: 'view' } as const
const { keyspace } = writeQuery.shape

/** The console's page and its view of all nodes. A node and a standalone dashboard serve them. */
export const clusterRoutes: readonly RouteDefinition<ClusterDependencies>[] = [
  clusterRoute({
    ...viewing,
    operationId: 'getPage',
    path: '/',
    summary: 'Serves the read-only dashboard.',
    isLocal: true,
    responses: { 200: { description: 'A self-contained HTML page.', body: 'text/html' } },
    async handle({ c }, { observer, page }) {
      if (page === undefined) throw new NotFound('this server was started without the dashboard')
      // If the state is not ready in time, the page fetches it itself.
      const late = delay(PAGE_WAIT_MS_MAX, undefined, { ref: false })
      return page(c, await Promise.race([observer.readState(0), late]))
    },
  }),
  clusterRoute({
    ...viewing,
    operationId: 'getDashboard',
    path: '/v1/dashboard',
    summary: 'Returns the dashboard state: the timelines of all members, gathered by this node.',
    description:
      'For the dashboard only: its fields may change. Scripts should use /status and /v1/timeline of each node.',
    isLocal: true,
    takesFirstValue: true,
    query: z.strictObject({
      after: queryNumber(
        0,
        Number.MAX_SAFE_INTEGER,
        'The round of an earlier response. Only newer data is returned.',
      ).default(0),
    }),
    response: dashboardState,
    handle: ({ c, query: { after } }, { observer, ...ends }) =>
      wantsEvents(c) ? jsonEvents(c, observer.streamStates(after), ends) : observer.readState(after),
  }),
  clusterRoute({
    ...viewing,
    access: 'read',
    operationId: 'getCopies',
    path: '/v1/dashboard/copies',
    summary: 'Returns the version of a key on each replica.',
    isLocal: true,
    takesFirstValue: true,
    query: z.strictObject({ keyspace, key: z.string().min(1, 'is empty').meta({ description: 'The key.' }) }),
    response: z.object({
      copies: z.array(
        z.object({
          node: nodeNumber,
          version: count.nullable().meta({ description: 'Null if the key does not exist.' }),
        }),
      ),
    }),
    async handle({ query }, dependencies) {
      checkKeyspace(query.keyspace)
      const key = encodeKey(query.keyspace, query.key)
      requireReader(dependencies, [{ from: key, to: Uint8Array.of(...key, 0) }])
      return { copies: await dependencies.observer.copies(query.keyspace, query.key) }
    },
  }),
  clusterRoute({
    ...viewing,
    access: 'read',
    operationId: 'getPastList',
    path: '/v1/dashboard/list',
    summary: 'Returns a list of blocks as the leader last read it before a given time.',
    description: 'For the dashboard only: its fields may change.',
    isLocal: true,
    takesFirstValue: true,
    query: z.strictObject({
      kind: z.enum(keptKinds, `use one of ${keptKinds.join(', ')}`),
      name: listOwner,
      at: moment('The time, in Unix milliseconds. By default, now.'),
    }),
    response: z.object({ list: listPage.extend({ at_ms: momentMs }).nullable() }),
    async handle({ query }, dependencies) {
      const read = () => dependencies.observer.listAt(query.kind, query.at, query.name)
      return { list: (await readIfAllowed(dependencies, query, read)) ?? null }
    },
  }),
  clusterRoute({
    ...viewing,
    operationId: 'getPlacement',
    path: '/v1/dashboard/placement',
    summary: 'Returns the replica placement of a keyspace that was created with settings.',
    description:
      'For the dashboard only: its fields may change. Scripts should use `dure keyspace where --json`.',
    takesFirstValue: true,
    query: z.strictObject({
      keyspace,
      ask: z.enum(['where', 'distribution'], 'use where or distribution').meta({
        description: 'Selects the output of `dure keyspace where` or `dure keyspace distribution`.',
      }),
      key: z.string().default('').meta({ description: 'The key to locate, for `where`.' }),
    }),
    response: z.record(z.string(), z.unknown()),
    handle({ query }, dependencies) {
      checkKeyspace(query.keyspace)
      const request = { action: query.ask, name: query.keyspace, key: query.key, changes: '' }
      return dependencies.placementCache.get(JSON.stringify(request), () =>
        dependencies.keyspace<Record<string, unknown>>(request, PLACEMENT_TIMEOUT_MS),
      )
    },
  }),
  clusterRoute({
    ...ofSpans,
    operationId: 'getTracesOfCluster',
    path: '/v1/dashboard/traces',
    summary: 'Lists the retained traces that were sent to any node.',
    takesFirstValue: true,
    query: tracesQuery,
    response: tracesJson,
    handle: async ({ c, query }, { observer }) =>
      mergedTraces(await observer.requestAll<TracesJson>(`/v1/traces${new URL(c.req.url).search}`), query),
  }),
  clusterRoute({
    ...ofSpans,
    operationId: 'getTraceOfCluster',
    path: '/v1/dashboard/traces/{id}',
    summary: 'Returns a trace with all its spans and its finding.',
    params: traceParams,
    response: traceJson,
    problems: [404],
    async handle({ params }, { observer }) {
      const found = await observer.requestAll<TraceJson>(`/v1/traces/${encodeURIComponent(params.id)}`)
      const [trace] = found.toSorted((left, right) => right.spans - left.spans)
      if (trace === undefined) throw new NotFound('no node has this trace; it may have been evicted')
      return trace
    },
  }),
  clusterRoute({
    ...ofTraces,
    operationId: 'getServiceGraphOfCluster',
    path: '/v1/dashboard/service-graph',
    summary: 'Returns the calls between services, from all spans sent to any node.',
    takesFirstValue: true,
    query: graphQuery,
    response: serviceGraphJson,
    async handle({ c }, { observer }) {
      const path = `/v1/service-graph${new URL(c.req.url).search}`
      return { calls: mergedCalls(await observer.requestAll<ServiceGraphJson>(path)) }
    },
  }),
]
