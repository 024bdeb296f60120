import { apiRoutes } from '../api/routes.ts'

export const PATHS = [
  '/',
  '/status',
  '/healthz',
  '/readyz',
  '/metrics',
  '/v1/cluster',
  '/v1/console',
  '/v1/contents',
  '/v1/dashboard',
  '/v1/dashboard/copies',
  '/v1/dashboard/list',
  '/v1/dashboard/placement',
  '/v1/dashboard/service-graph',
  '/v1/dashboard/traces',
  '/v1/faults',
  '/v1/members',
  '/v1/range',
  '/v1/watch',
  '/v1/leases',
  '/v1/backup',
  '/v1/openapi.json',
  '/v1/service-graph',
  '/v1/timeline',
  '/v1/traces',
]

const API_PATTERNS = [...new Set(apiRoutes.map(({ path }) => path))].map((pattern) => ({
  pattern,
  matcher: new RegExp(`^${pattern.replace(/\{\w+\}/g, '[^/]+')}$`),
}))

/**
 * Returns the route pattern, such as `/v1/queues/{queue}`, if the path belongs to the API for queues, topics and the
 * other building blocks.
 */
export const apiPatternOf = (path: string): string | undefined =>
  API_PATTERNS.find(({ matcher }) => matcher.test(path))?.pattern

/** Maps a path to its route pattern, which keeps the cardinality of metrics low. */
export function routeOf(path: string): string {
  if (path.startsWith('/v1/keys/')) return '/v1/keys/{key}'
  if (path.startsWith('/v1/traces/')) return '/v1/traces/{id}'
  if (path.startsWith('/v1/dashboard/traces/')) return '/v1/dashboard/traces/{id}'
  if (path.startsWith('/v1/leases/')) {
    return path.endsWith('/keep-alive') ? '/v1/leases/{id}/keep-alive' : '/v1/leases/{id}'
  }
  return PATHS.includes(path) ? path : (apiPatternOf(path) ?? 'other')
}
