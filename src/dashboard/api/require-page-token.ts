import type { MiddlewareHandler } from 'hono'
import type { NodeEnv } from '../../server/transport/environment.ts'
import { respondForbidden } from '../../server/transport/error-responses.ts'
import { isSameSecret } from './is-same-secret.ts'

const TOKEN_HEADER = 'x-dure-token'

/**
 * CSRF protection: only the page that this server rendered may make changes. `refuseCrossSiteRequests` has already
 * checked the origin.
 */
export function requirePageToken(token: string): MiddlewareHandler<NodeEnv> {
  return async (c, next) => {
    if (c.req.method === 'GET' || c.req.method === 'HEAD') return next()
    const isOurs = isSameSecret(c.req.header(TOKEN_HEADER) ?? '', token)
    if (isOurs && c.req.header('origin') !== undefined) return next()
    return respondForbidden(
      c,
      'only the dashboard of this server may use this route: reload it, or use the routes in /v1/openapi.json',
    )
  }
}
