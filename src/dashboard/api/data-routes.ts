import { Hono } from 'hono'
import type { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import { DURE_VERSION } from '../../foundation/version.ts'
import { apiRouter } from '../../server/api/blocks/api-router.ts'
import { apiRoutes } from '../../server/api/blocks/routes.ts'
import { type Capabilities, capabilitiesRoute } from '../../server/api/console/capabilities-route.ts'
import { contentsAccess, contentsRoute, createListCache } from '../../server/api/console/contents-route.ts'
import type { RouteDescription } from '../../server/api/definition.ts'
import type { ServedLeases } from '../../server/api/dependencies.ts'
import { type KeyDependencies, keyRoutes } from '../../server/api/keys/key-routes.ts'
import { rangeRoute } from '../../server/api/keys/range-route.ts'
import { clientMetricsRoute, documentRoute } from '../../server/api/node/node-routes.ts'
import { operationOf } from '../../server/api/operation.ts'
import { paramsOf, routerOf } from '../../server/api/router.ts'
import { openApiDocument } from '../../server/http/openapi/document.ts'
import { type Document, methods } from '../../server/http/openapi/openapi.ts'
import type { NodeEnv } from '../../server/transport/environment.ts'
import type { OperationGuard } from './operation-guard.ts'

export interface DataRoutesOptions {
  /** Returns the shared Dure client. This is a function so that the connection can be opened on the first request. */
  readonly dure: () => Promise<Dure>
  readonly capabilities: () => Capabilities
  readonly guard: OperationGuard
  readonly stopping: AbortSignal
}

const storeRoutes = [...keyRoutes, rangeRoute]
/** These need no connection, so the console loads even if the store is down. */
const serverRoutes = [documentRoute, capabilitiesRoute]

/**
 * The routes that need only a Dure client and no node: the API for queues and the other building blocks, keys, ranges,
 * contents lists, metrics, and their OpenAPI document. The dashboard and `adminApp` serve them.
 */
export function dataRoutes({ dure, capabilities, guard, stopping }: DataRoutesOptions): Hono<NodeEnv> {
  const guardRoute = (route: RouteDescription, defaults?: Readonly<Record<string, string>>) =>
    guard((c) => ({
      id: route.operationId,
      access: route.access,
      params: { ...defaults, ...(c.req.query() as Record<string, string>), ...paramsOf(route, c) },
    }))
  let json: string | undefined
  const server = { capabilities, document: (): string => (json ??= JSON.stringify(servedDocument())) }
  const listCache = createListCache()
  const routers = [
    routerOf(storeRoutes, {
      dependenciesOf: async () => keyDependenciesOf(await dure()),
      guard: (route) => guardRoute(route, { keyspace: 'default' }),
    }),
    routerOf([contentsRoute], {
      dependenciesOf: async () => {
        const { context, registry } = (await dure())[internal]
        return { store: context.store, registry: registry.context.store, listCache }
      },
      guard: ({ operationId }) =>
        guard((c) => operationOf(operationId, contentsAccess(c.req.query('kind')), c)),
    }),
    routerOf<typeof server>(serverRoutes, { dependenciesOf: () => server, guard: guardRoute }),
    routerOf([clientMetricsRoute], { dependenciesOf: dure, guard: guardRoute }),
    apiRouter({ dureFor: dure, stopping, guard: guardRoute }),
  ]
  const routes = new Hono<NodeEnv>()
  for (const router of routers) routes.route('/', router)
  return routes
}

function keyDependenciesOf({ store }: Dure): KeyDependencies {
  const refuse = (): never => {
    throw new DureError(
      'unsupported',
      `this needs a Dure cluster, but the store is ${store.guarantees.engine}`,
    )
  }
  const { manualLeases = { grant: refuse, keepAlive: refuse, release: refuse, named: refuse } } = store as {
    readonly manualLeases?: ServedLeases
  }
  return { store, leases: manualLeases }
}

/** Returns the OpenAPI document of a Dure node, reduced to the routes that are served here. */
function servedDocument(): Document {
  const whole = openApiDocument(DURE_VERSION)
  const served = [...apiRoutes, ...storeRoutes, contentsRoute, clientMetricsRoute, ...serverRoutes]
  const paths = Object.entries(whole.paths).filter(([path]) => served.some((route) => route.path === path))
  const tags = paths.flatMap(([, item]) => methods.flatMap((method) => item[method]?.tags ?? []))
  return {
    ...whole,
    info: {
      ...whole.info,
      summary: 'The HTTP API of the blocks of Dure.',
      description:
        'Every error response is a `Problem`, whose `outcome` says whether the request was certainly not applied (`failed`) or may have been (`unknown`). Unknown parameters are rejected. Cross-site requests get 403.',
    },
    // A relative URL stays right under any mount path, and behind a proxy that rewrites paths.
    servers: [{ url: '..', description: 'The server of this document, relative to /v1/openapi.json.' }],
    tags: whole.tags.filter(({ name }) => tags.includes(name)),
    paths: Object.fromEntries(paths),
  }
}
