import { type Context, Hono, type MiddlewareHandler } from 'hono'
import { matchedRoutes } from 'hono/route'
import { DureError } from '../../foundation/errors.ts'
import type { NodeEnv } from '../transport/environment.ts'
import { respondMethodNotAllowed, respondNotFound, respondTooLarge } from '../transport/error-responses.ts'
import { keyInPath, parse, queryOf } from '../transport/parameters.ts'
import { BODY_BYTES_MAX, discardBody, parseBody, readLimited } from '../transport/request-body.ts'
import { NotFound, type RouteDefinition, type RouteDescription } from './definition.ts'

/** The server that routes run in: a node, the dashboard, or an application. */
export interface RouterHost<Dependencies> {
  /** Returns what a route's handler needs, or throws `forbidden`. It runs before the request is validated. */
  dependenciesOf(route: RouteDefinition<Dependencies>, c: Context): Dependencies | Promise<Dependencies>
  /** Creates the middleware that authorizes and audits a route. It runs before `dependenciesOf`. */
  guard?(route: RouteDefinition<Dependencies>): MiddlewareHandler | undefined
}

const KEY = '{key}'
const NO_BYTES = new Uint8Array()

/** Creates the router of some routes. The server that mounts it must convert thrown errors with `toProblem`. */
export function routerOf<Dependencies>(
  routes: readonly RouteDefinition<Dependencies>[],
  host: RouterHost<Dependencies>,
): Hono<NodeEnv> {
  const router = new Hono<NodeEnv>()
  const methodsByPath = new Map<string, string[]>()
  for (const route of routes) {
    const path = route.path.replace(KEY, '*').replace(/\{(\w+)\}/g, ':$1')
    if (route.rawBody?.isStreamed) router.on(route.method, path, discardRefusedBody)
    const guard = host.guard?.(route)
    if (guard !== undefined) router.on(route.method, path, guard)
    router.on(route.method, path, (c) => serve(c, route, host))
    const methods = route.method === 'GET' && !route.refusesHead ? ['GET', 'HEAD'] : [route.method]
    methodsByPath.getOrInsert(path, []).push(...methods)
  }
  for (const [path, methods] of methodsByPath)
    router.all(path, (c) => respondMethodNotAllowed(c, methods.join(', ')))
  return router
}

const discardRefusedBody: MiddlewareHandler = async (c, next) => {
  await next()
  if (c.res.status >= 400) await discardBody(c.req.raw)
}

/** Caches the conversion from Hono's notation, which every request needs. */
const routePaths = new Map<string, string>()

/** The path of the route that matches a request, such as `/v1/queues/{queue}`. */
export function routePathOf(c: Context): string | undefined {
  const path = matchedRoutes(c).find((route) => route.path !== '/*')?.path
  if (path === undefined) return undefined
  if (!routePaths.has(path)) routePaths.set(path, path.replace('*', KEY).replace(/:(\w+)/g, '{$1}'))
  return routePaths.get(path)
}

/** The parameters in the path of a request, not yet validated. */
export function paramsOf({ path }: { readonly path: string }, c: Context): Record<string, string> {
  const params: Record<string, string> = c.req.param()
  if (!path.endsWith(KEY)) return params
  const prefix = path
    .slice(0, -KEY.length)
    .replace(/\{(\w+)\}/g, (_, name) => encodeURIComponent(params[name]!))
  return { ...params, key: keyInPath(c, prefix) }
}

/** A route ignores a query or body that it does not declare, but must not delete anything if that asks for a dry run. */
async function refuseIgnoredDryRun(c: Context, { query, body, rawBody }: RouteDescription): Promise<void> {
  const ignoredQuery = query ? '' : new URL(c.req.url).search
  const ignoredBody = body || rawBody ? undefined : await readLimited(c.req.raw, BODY_BYTES_MAX)
  if (/dry[-_]?run(?!"?\s*[:=]\s*false)/i.test(ignoredQuery + new TextDecoder().decode(ignoredBody)))
    throw new DureError('invalid', 'this route has no dry run, so nothing was done: remove dry_run')
}

/** Validates a request, runs the route's handler, and builds the response. */
export async function serve<Dependencies>(
  c: Context<NodeEnv>,
  route: RouteDefinition<Dependencies>,
  host: RouterHost<Dependencies>,
): Promise<Response> {
  if (route.refusesHead && c.req.method === 'HEAD') return respondMethodNotAllowed(c, 'GET')
  const dependencies = await host.dependenciesOf(route, c)
  if (route.method === 'DELETE') await refuseIgnoredDryRun(c, route)
  const params = route.params ? parse(route.params, paramsOf(route, c), 'the path') : {}
  const query = route.query
    ? parse(route.query, route.takesFirstValue ? c.req.query() : queryOf(c), 'the query')
    : {}
  const { rawBody, bodyBytesMax = BODY_BYTES_MAX } = route
  const bytes =
    route.body || (rawBody && !rawBody.isStreamed) ? await readLimited(c.req.raw, bodyBytesMax) : NO_BYTES
  if (bytes === undefined) {
    const limit = bodyBytesMax < 1 << 20 ? `${bodyBytesMax >> 10} KiB` : `${bodyBytesMax >> 20} MiB`
    return respondTooLarge(
      c,
      `the body must be at most ${limit}${rawBody?.advice ? `: ${rawBody.advice}` : ''}`,
    )
  }
  if (route.body && route.requiresBody && bytes.length === 0)
    throw new DureError('invalid', 'the body is missing: send a JSON object')
  const body = route.body && parse(route.body, parseBody(bytes, c.req.header('content-type')), 'the body')
  try {
    const result = await route.handle({ c, params, query, body, bytes }, dependencies)
    return result instanceof Response ? result : c.json(result as object)
  } catch (error) {
    if (error instanceof NotFound) return respondNotFound(c, error.message)
    throw error
  }
}
