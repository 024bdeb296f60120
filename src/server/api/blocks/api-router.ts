import type { Context, Hono, MiddlewareHandler } from 'hono'
import type { Dure } from '../../../app/dure.ts'
import type { NodeEnv } from '../../transport/environment.ts'
import { routerOf } from '../router.ts'
import type { Route } from './route.ts'
import { apiRoutes } from './routes.ts'

/** The server that the routes of the blocks run in: a node, the dashboard, or an application. */
export interface ApiHost {
  /** Returns the client that serves this request with the caller's permissions, or throws `forbidden`. */
  dureFor(route: Route, c: Context): Dure | Promise<Dure>
  /** Returns a client that can read every row, for the server's own checks when the caller's client is restricted. */
  overview?(): Dure
  /** Creates the middleware that authorizes and audits a route. It runs before the body is read. */
  guard?(route: Route): MiddlewareHandler | undefined
  /** Aborts when the server stops, to end long polls. */
  readonly stopping?: AbortSignal | undefined
}

/** Creates the router for queues, topics and the other building blocks. */
export function apiRouter({ dureFor, overview, guard, stopping }: ApiHost): Hono<NodeEnv> {
  const longPolls = { count: 0 }
  return routerOf(apiRoutes, {
    guard,
    async dependenciesOf(route, c) {
      const dure = await dureFor(route, c)
      return { dure, overview: overview?.() ?? dure, stopping, longPolls }
    },
  })
}
