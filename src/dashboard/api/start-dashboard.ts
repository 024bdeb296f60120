import { randomBytes } from 'node:crypto'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createAdaptorServer } from '@hono/node-server'
import { Hono } from 'hono'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import * as z from 'zod'
import { DureError } from '../../foundation/errors.ts'
import { refuseCrossSiteRequests } from '../../server/http/cross-site-requests.ts'
import type { NodeEnv } from '../../server/http/environment.ts'
import { respondNotFound } from '../../server/http/error-responses.ts'
import { readJson } from '../../server/http/json-body.ts'
import { parse } from '../../server/http/parameters.ts'
import { toProblem } from '../../server/http/problem.ts'
import { changeData } from './change-data.ts'
import { ClusterObserver, type ObserverOptions } from './cluster-observer.ts'
import { dashboardRoutes } from './dashboard-routes.ts'
import type { Action, ClusterAction } from './dashboard-state.ts'
import { DataRoutes, type DataStore } from './data-routes.ts'
import { type KeyspaceRequester, placementRoutes } from './placement-routes.ts'
import { requirePageToken } from './require-page-token.ts'
import { type PlayStory, storyRoutes } from './story-routes.ts'

export interface DashboardOptions extends ObserverOptions {
  /** If it is in use, a free port is chosen. */
  readonly port: number
  /** Performs a button's action. Resolves to a note for the user, if there is one. */
  readonly act: (action: ClusterAction) => Promise<string | undefined>
  /** Called when the dashboard is first opened or data is first requested, and again after a failure. */
  readonly connect: () => Promise<DataStore>
  /** Queries the replica placement of a keyspace. */
  readonly keyspace: KeyspaceRequester
  readonly playStory: PlayStory
}

export interface RunningDashboard {
  readonly port: number
  close(): Promise<void>
}

const HOST = '127.0.0.1'
/** Nodes are polled even while no dashboard is open, so that their history survives their death. */
const IDLE_ROUND_MS = 5_000

const nodeAction = z.strictObject({
  command: z.enum(['kill', 'start', 'pause', 'resume']),
  node: z.int().min(1),
})
const actionBody = z.discriminatedUnion('command', [
  nodeAction,
  z.strictObject({ command: z.literal('partition'), split: z.string().max(1_000) }),
  z.strictObject({ command: z.literal('heal') }),
  z.strictObject({
    command: z.literal('put'),
    key: z.string().min(1).max(1_000),
    value: z.string().max(10_000),
    by: z.int().min(1).optional(),
  }),
  z.strictObject({ command: z.enum(['queue pause', 'queue resume']), queue: z.string().max(63) }),
  z.strictObject({
    command: z.enum(['dead-letter replay', 'dead-letter discard']),
    of: z.string().max(63),
    id: z.string().max(1_000),
  }),
]) satisfies z.ZodType<Action>

/** Serves the interactive dashboard of a local cluster on loopback. It keeps running when nodes die. */
export async function startDashboard(
  options: DashboardOptions,
  observer = new ClusterObserver(options),
): Promise<RunningDashboard> {
  const data = new DataRoutes(options.connect)
  const token = randomBytes(18).toString('base64url')
  const application = new Hono<NodeEnv>()
  application.use(refuseCrossSiteRequests([]))
  application.use(requirePageToken(token))
  application.use(async (c, next) => {
    c.header('cache-control', 'no-store')
    await next()
  })
  // Connect early: loading the client and connecting takes about 300 ms, as long as the browser needs before it
  // requests data.
  application.get('/', (c, next) => {
    c.env.outgoing.once('finish', () => void data.routes().catch(() => undefined))
    return next()
  })
  application.route('/', dashboardRoutes(observer, { token }))
  application.route('/', placementRoutes(options.keyspace))
  application.route('/', storyRoutes(options.playStory))
  application.post('/v1/dashboard/actions', async (c) => {
    const action = parse(actionBody, await readJson(c, '{"command":"heal"}'), 'the body')
    const isOfData = 'queue' in action || 'id' in action || 'key' in action
    const note = await (isOfData
      ? changeData(await data.store(), options.nodes(), action)
      : options.act(action))
    return c.json({ note: note ?? null })
  })
  for (const path of ['/v1/keys/*', '/v1/range', '/v1/contents']) {
    application.all(path, async (c) => (await data.routes()).fetch(c.req.raw, c.env))
  }
  application.notFound((c) => respondNotFound(c, `nothing is served at ${c.req.path}: the dashboard is at /`))
  application.onError((error, c) => {
    const { status, problem, headers } = toProblem(error)
    return c.json(problem, status as ContentfulStatusCode, headers)
  })
  const server = createAdaptorServer({ hostname: 'localhost', fetch: application.fetch }) as Server
  await listen(server, options.port).catch(() => listen(server, 0))
  const rounds = setInterval(() => void observer.observeUnwatched(), IDLE_ROUND_MS)
  rounds.unref()
  return {
    port: (server.address() as AddressInfo).port,
    close() {
      clearInterval(rounds)
      server.close()
      server.closeAllConnections()
      return data.close()
    },
  }
}

function listen(server: Server, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const failed = (cause: Error): void =>
      reject(
        new DureError('unavailable', `the dashboard cannot be served on port ${port}: ${cause.message}`, {
          cause,
        }),
      )
    server.once('error', failed)
    server.listen(port, HOST, () => {
      server.off('error', failed)
      resolve()
    })
  })
}
