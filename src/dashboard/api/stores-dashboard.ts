import { type Context, Hono } from 'hono'
import { createLog } from '../../server/log/log.ts'
import { refuseCrossSiteRequests } from '../../server/transport/cross-site-requests.ts'
import type { NodeEnv } from '../../server/transport/environment.ts'
import type { AdminStores } from './admin/admin-stores.ts'
import { locate, storesServer } from './admin/stores/stores-server.ts'
import { consolePage } from './page-html.ts'
import { requireAccessToken } from './require-access-token.ts'
import { type RunningDashboard, serveOnLoopback } from './serve-on-loopback.ts'
import { auditTo } from './start-dashboard.ts'

interface StoresDashboardOptions {
  /** The dashboard closes them. */
  readonly stores: AdminStores & { close(): Promise<void> }
  readonly port: number
  readonly tokens: readonly string[]
  readonly readOnly?: boolean | undefined
}

/** Serves the console of all stores on loopback. */
export async function startStoresDashboard({
  stores,
  port,
  tokens,
  readOnly,
}: StoresDashboardOptions): Promise<RunningDashboard> {
  const handle = storesServer<Context>(stores, {
    // `requireAccessToken` has already refused everyone else.
    authorize: () => true,
    readOnly,
    onAudit: auditTo(createLog()),
  })
  const application = new Hono<NodeEnv>()
  application.use(refuseCrossSiteRequests([]))
  // A browser cannot send the token before it has the page, so anyone gets the pages, which contain no data.
  application.get('*', async (c, next) => {
    const { store, path } = locate(stores, c.req.path)
    if (path !== '/') return next()
    c.header('cache-control', 'no-store')
    return consolePage({ store, needsToken: true, referrerPolicy: 'same-origin' })(c)
  })
  application.use(requireAccessToken(tokens))
  application.all('*', (c) => {
    const { url, method, headers, signal } = c.req.raw
    const { pathname, search } = new URL(url)
    return handle({
      native: c,
      method,
      target: pathname + search,
      headers,
      signal,
      body: () => c.env.incoming,
    })
  })
  const server = await serveOnLoopback(application, port)
  return {
    port: server.port,
    // Closing the stores ends the long polls, which the server then has time to respond to.
    close: async () => void (await Promise.all([stores.close(), server.close()])),
  }
}
