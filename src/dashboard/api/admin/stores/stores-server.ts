import { type Context, Hono } from 'hono'
import { DureError } from '../../../../foundation/errors.ts'
import { PROMETHEUS_CONTENT_TYPE } from '../../../../metrics/prometheus.ts'
import type { Capabilities } from '../../../../server/api/console/capabilities-route.ts'
import type { NodeEnv } from '../../../../server/transport/environment.ts'
import { respondMethodNotAllowed } from '../../../../server/transport/error-responses.ts'
import type { OperationGuard } from '../../operation-guard.ts'
import type { AdminOptions } from '../admin-options.ts'
import { type AdminHandler, urlOfTarget } from '../admin-request.ts'
import { adminServer, guardedServer } from '../admin-server.ts'
import type { AdminStores } from '../admin-stores.ts'
import { observeStores } from './observe-stores.ts'

const STORE_PATH = /^\/stores\/(0|[1-9]\d*)(\/.*)?$/

/** Serves the overview of all stores at the root, and the console and the API of each store below `/stores/N`. */
export function storesServer<Native>(
  stores: AdminStores,
  options: AdminOptions<Native>,
): AdminHandler<Native> {
  const root = guardedServer(stores.all[0]!.dure, options, {
    store: 'all',
    routes: (guard, capabilities) => rootRoutes(stores, guard, capabilities),
    notFoundHint: `the API of each store is below /stores/0 to /stores/${stores.all.length - 1}`,
  })
  const consoles: AdminHandler<Native>[] = []
  return (request) => {
    const { pathname, search } = urlOfTarget(request.target)
    const { store, path } = locate(stores, pathname)
    if (store === 'all') return root(request)
    consoles[store] ??= adminServer(stores.all[store]!.dure, options, store)
    return consoles[store]({ ...request, target: path + search })
  }
}

/** Returns the store that a path belongs to, and the path within that store's console. */
export function locate(stores: AdminStores, pathname: string): { store: number | 'all'; path: string } {
  const [, digits, path = '/'] = STORE_PATH.exec(pathname) ?? []
  const store = Number(digits)
  return store < stores.all.length ? { store, path } : { store: 'all', path: pathname }
}

function rootRoutes(
  stores: AdminStores,
  guard: OperationGuard,
  capabilities: () => Capabilities,
): Hono<NodeEnv> {
  const routes = new Hono<NodeEnv>()
  const readOverview = observeStores(stores)
  const get = (path: string, id: string, respond: (c: Context) => Response | Promise<Response>): void => {
    // The query stays out of `params`, because `?store_number=3` must not make this look like a request for one store.
    routes.get(
      path,
      guard(() => ({ id, access: 'view', params: {} })),
      respond,
    )
    routes.all(path, (c) => respondMethodNotAllowed(c, 'GET, HEAD'))
  }
  get('/v1/console', 'getConsole', (c) => c.json(capabilities()))
  get('/v1/stores', 'listStores', async (c) => c.json(await readOverview()))
  get('/v1/store-of', 'findStore', (c) => {
    const key = c.req.query('key')
    if (!key) throw new DureError('invalid', 'the query has no key: add one, as in ?key=acme')
    return c.json({ number: stores.storeOf(key).number })
  })
  get('/metrics', 'getMetrics', async (c) =>
    c.body(await stores.metrics(), 200, { 'content-type': PROMETHEUS_CONTENT_TYPE }),
  )
  return routes
}
