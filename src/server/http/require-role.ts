import type { MiddlewareHandler } from 'hono'
import type { ClusterOperation } from '../../ports/access/role.ts'
import type { NodeEnv, UserDependencies } from './environment.ts'
import { respondMethodNotAllowed } from './error-responses.ts'
import { apiPatternOf, routeOf } from './route-names.ts'

type ByMethod = Readonly<Record<string, ClusterOperation>>

const VIEW: ByMethod = { GET: 'view', HEAD: 'view' }

/**
 * The permission that each route requires. Data routes are not listed, because the store checks their permissions
 * itself.
 */
const OPERATIONS: Readonly<Record<string, ByMethod>> = {
  '/': VIEW,
  '/metrics': VIEW,
  '/v1/backup': { GET: 'backup' },
  '/v1/cluster': VIEW,
  '/v1/console': VIEW,
  '/v1/contents': VIEW,
  '/v1/dashboard': VIEW,
  '/v1/dashboard/copies': VIEW,
  '/v1/dashboard/list': VIEW,
  '/v1/dashboard/placement': VIEW,
  '/v1/dashboard/service-graph': VIEW,
  '/v1/dashboard/traces': VIEW,
  '/v1/dashboard/traces/{id}': VIEW,
  '/v1/faults': { GET: 'faults', HEAD: 'faults', POST: 'faults', DELETE: 'faults' },
  '/v1/service-graph': VIEW,
  '/v1/timeline': VIEW,
  '/v1/traces': { ...VIEW, POST: 'traces' },
  '/v1/traces/{id}': VIEW,
}

/**
 * Whether `requireRole` lets a path pass without a check: either the user's store authorizes the request itself, or the
 * route is open to every user.
 */
export const isForUsers = (path: string): boolean =>
  /^\/(healthz|readyz|status|v1\/(keys\/.*|range|watch|(leases|members)(\/.*)?|openapi\.json))$/s.test(
    path,
  ) || apiPatternOf(path) !== undefined

/**
 * Middleware that refuses a user who lacks the role for a route. It denies by default: a route that this file does not
 * list gets 404, and an unlisted method gets 405.
 */
export function requireRole(refusal: UserDependencies['refusal']): MiddlewareHandler<NodeEnv> {
  return async (c, next) => {
    if (isForUsers(c.req.path)) return next()
    const methods = OPERATIONS[routeOf(c.req.path)]
    if (methods === undefined) return c.notFound()
    const operation = methods[c.req.method]
    if (operation === undefined) return respondMethodNotAllowed(c, Object.keys(methods).join(', '))
    const reason = refusal(operation)
    if (reason !== undefined) throw reason
    return next()
  }
}
