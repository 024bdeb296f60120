import { randomBytes } from 'node:crypto'
import { Hono } from 'hono'
import { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import type { EventEngine } from '../../ports/event-log/event-engine.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import {
  clusterRoutes,
  createPlacementCache,
  type KeyspaceRequester,
} from '../../server/api/console/cluster-routes.ts'
import { describeChange, operationOf } from '../../server/api/operation.ts'
import { routerOf } from '../../server/api/router.ts'
import { blockLogger } from '../../server/log/block-logger.ts'
import { createLog, type Log } from '../../server/log/log.ts'
import { ClusterObserver, type ObserverOptions } from '../../server/observer/cluster-observer.ts'
import { refuseCrossSiteRequests } from '../../server/transport/cross-site-requests.ts'
import type { NodeEnv } from '../../server/transport/environment.ts'
import { respondNotFound, respondWithError } from '../../server/transport/error-responses.ts'
import type { ClusterAction } from '../action.ts'
import { actionRoute } from './action-route.ts'
import { dataRoutes } from './data-routes.ts'
import { type GuardOptions, operationGuard } from './operation-guard.ts'
import { consolePage } from './page-html.ts'
import { requireAccessToken } from './require-access-token.ts'
import { requirePageToken } from './require-page-token.ts'
import { type RunningDashboard, serveOnLoopback } from './serve-on-loopback.ts'
import { type PlayStory, sharedStories, storyRoute } from './story-route.ts'

export interface DashboardOptions extends ObserverOptions {
  /** The port to listen on. If it is in use, a free port is chosen. */
  readonly port: number
  /** Every request but the one for the page needs one of these. Without them, every local process is served. */
  readonly tokens?: readonly string[] | undefined
  /** Performs a button's action. Resolves to a note for the user, if there is one. */
  readonly act: (action: ClusterAction) => Promise<string | undefined>
  /**
   * Connects to the store. Called when the dashboard is first opened or data is first requested, and again after a
   * failure.
   */
  readonly connect: () => Promise<KeyValueStore | Dure>
  /** Where the topics are, if they are not in the store. Ignored if `connect` returns a `Dure`. */
  readonly events?: EventEngine | undefined
  /** The engine of a store that is not a Dure cluster. */
  readonly engine?: string
  /** Refuses every change. */
  readonly readOnly?: boolean | undefined
  /** Receives audited changes and errors. By default they go to stderr. */
  readonly log?: Log | undefined
  /** Queries the replica placement of a keyspace. */
  readonly keyspace: KeyspaceRequester
  readonly playStory: PlayStory
}

/**
 * The polling interval while no dashboard is open. Polling continues so that a node's history is still available after
 * the node dies.
 */
const IDLE_ROUND_MS = 5_000

/** Serves the interactive dashboard of a local cluster on loopback. It keeps running when nodes die. */
export async function startDashboard(
  options: DashboardOptions,
  observer = new ClusterObserver(options),
): Promise<RunningDashboard> {
  const { engine, tokens, readOnly = false, log = createLog() } = options
  const stopping = new AbortController()
  let connected: Promise<Dure> | undefined
  const dure = (): Promise<Dure> =>
    (connected ??= options.connect().then(
      async (found) => {
        if (found instanceof Dure) return found
        // Without the engine's driver, all other pages still work, and the topics are shown as external.
        const events = await options.events?.open().catch(({ message }: Error) => {
          log.warn('topics-not-connected', { message })
          return undefined
        })
        return new Dure(found, undefined, { logger: blockLogger(log), events })
      },
      (error: unknown) => {
        connected = undefined
        throw error
      },
    ))
  const guard = operationGuard({
    readOnlyReason: readOnly ? 'this dashboard was started with --read-only' : undefined,
    audit: auditTo(log),
  })
  const pageToken = randomBytes(18).toString('base64url')
  const page = consolePage({ token: readOnly ? '' : pageToken, needsToken: tokens !== undefined })
  const application = new Hono<NodeEnv>()
  application.use(refuseCrossSiteRequests([]))
  application.use(async (c, next) => {
    c.header('cache-control', 'no-store')
    await next()
  })
  // Start connecting to the store as soon as the page is served. Loading the client and connecting takes about 300 ms,
  // which overlaps with the browser loading the page. If connecting fails, the first data request tries again and
  // reports the error.
  application.get('/', (c, next) => {
    c.env.outgoing.once('finish', () => void dure().catch(() => undefined))
    return next()
  })
  if (tokens !== undefined) {
    // A browser cannot send the token before it has the page, so anyone gets the page, without the state.
    application.get('/', (c) => page(c))
    application.use(requireAccessToken(tokens))
  }
  application.use(actionRoute.path, requirePageToken(pageToken))
  const dependencies = {
    ...options,
    dure,
    observer,
    page,
    placementCache: createPlacementCache(),
    playStory: sharedStories(options.playStory),
    stopping: stopping.signal,
  }
  application.route(
    '/',
    routerOf<typeof dependencies>([...clusterRoutes, storyRoute, actionRoute], {
      dependenciesOf: () => dependencies,
      guard: ({ operationId, access }) => guard((c) => operationOf(operationId, access, c)),
    }),
  )
  const isCluster = engine === undefined
  const capabilities = {
    engine: engine ?? 'remote',
    read_only: readOnly,
    has_cluster: isCluster,
    has_traces: isCluster,
  }
  application.route(
    '/',
    dataRoutes({ dure, capabilities: () => capabilities, guard, stopping: stopping.signal }),
  )
  application.notFound((c) => respondNotFound(c, `nothing is served at ${c.req.path}: the dashboard is at /`))
  application.onError((error, c) => respondWithError(c, error, log))
  const server = await serveOnLoopback(application, options.port)
  const rounds = setInterval(() => void observer.observeUnwatched(), IDLE_ROUND_MS)
  rounds.unref()
  return {
    port: server.port,
    async close() {
      clearInterval(rounds)
      stopping.abort(new DureError('closed', 'the dashboard is stopping', { retryable: true }))
      await server.close()
      // Ignore a failure to connect here. It was already reported to the request that triggered the connection.
      const client = await connected?.catch(() => undefined)
      await client?.close({ timeoutMs: isCluster ? 0 : undefined })
    },
  }
}

/**
 * Audits only operator actions and writes from a browser (those with an `Origin` header). Workers' writes are too
 * frequent to log.
 */
export const auditTo =
  (log: Log): GuardOptions['audit'] =>
  ({ operation, details, status }, c) => {
    if (operation.access === 'operate' || c.req.header('origin') !== undefined)
      log.info('audit', { what: describeChange(operation, details), status })
  }
