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
  /** Another free one is taken when this is in use. */
  readonly port: number
  /** Does what a button says. Resolves to what a person should know besides. */
  readonly act: (action: ClusterAction) => Promise<string | undefined>
  /** Called once somebody opens the page or asks for data, and again after it has failed. */
  readonly connect: () => Promise<DataStore>
  /** Asked which node keeps what of a keyspace. */
  readonly keyspace: KeyspaceRequester
  readonly playStory: PlayStory
}

export interface RunningDashboard {
  readonly port: number
  close(): Promise<void>
}

const HOST = '127.0.0.1'
/** What was learned of a node outlives it, so it is asked now and then when nobody looks. */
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

/** Serves the page of a local cluster, on loopback, with its buttons. It goes on when nodes die. */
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
  // Loading the client and connecting takes a third of a second. The browser needs as long before it asks for data.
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
  application.notFound((c) => respondNotFound(c, `nothing is served at ${c.req.path}: the page is at /`))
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
        new DureError('unavailable', `the page cannot be served on port ${port}: ${cause.message}`, {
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
