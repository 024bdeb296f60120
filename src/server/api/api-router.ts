import { type Context, Hono } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import * as z from 'zod'
import type { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import { respondMethodNotAllowed, respondNotFound, respondTooLarge } from '../http/error-responses.ts'
import { callQuery, parse } from '../http/parameters.ts'
import { BODY_BYTES_MAX, parseBody } from './request-body.ts'
import { NotFound, type Route } from './route.ts'
import { apiRoutes } from './routes.ts'

/** The server that the API runs in: a node, the dashboard, or an application. */
export interface ApiHost {
  /** Returns the client that serves this request with the caller's permissions, or throws `forbidden`. */
  dureFor(route: Route, c: Context): Dure | Promise<Dure>
  /** Aborts when the server stops, to end long polls. */
  readonly stopping?: AbortSignal | undefined
}

/** Creates the router for the routes of the blocks. The host converts errors with `toProblem`. */
export function apiRouter(host: ApiHost): Hono {
  const router = new Hono()
  const limit = bodyLimit({
    maxSize: BODY_BYTES_MAX,
    onError: (c) => respondTooLarge(c, `the body must be at most ${BODY_BYTES_MAX >> 20} MiB`),
  })
  const methodsByPath = new Map<string, string[]>()
  for (const route of apiRoutes) {
    const path = route.path.replace(/\{(\w+)\}/g, ':$1')
    const query = z.strictObject({ ...route.query?.shape, ...callQuery.shape })
    router.on(route.method, path, limit, (c) => serve(c, host, route, query))
    methodsByPath.set(path, [...(methodsByPath.get(path) ?? []), route.method])
  }
  for (const [path, methods] of methodsByPath)
    router.all(path, (c) => respondMethodNotAllowed(c, methods.join(', ')))
  return router
}

const NOTHING = z.strictObject({})

async function serve(c: Context, host: ApiHost, route: Route, querySchema: z.ZodObject): Promise<Response> {
  const dure = await host.dureFor(route, c)
  const params = parse(route.params ?? NOTHING, c.req.param(), 'the path')
  const { timeout_ms, ...query } = parse(querySchema, queryOf(c), 'the query')
  const idempotencyKey = idempotencyKeyOf(c, route)
  const bytes = new Uint8Array(route.method === 'GET' ? [] : await c.req.arrayBuffer())
  const body = parse(route.body ?? NOTHING, parseBody(bytes, c.req.header('content-type')), 'the body')
  // `AbortSignal.any` would keep every request's signal alive for as long as the server runs.
  const ended = new AbortController()
  const sources = [c.req.raw.signal, ...(host.stopping === undefined ? [] : [host.stopping])]
  const abort = (): void => ended.abort(sources.find(({ aborted }) => aborted)?.reason)
  for (const source of sources) source.addEventListener('abort', abort)
  if (sources.some(({ aborted }) => aborted)) abort()
  try {
    const call = { signal: ended.signal, timeoutMs: timeout_ms as number | undefined }
    return c.json((await route.handle({ dure, params, query, body, call, idempotencyKey })) as object)
  } catch (error) {
    if (error instanceof NotFound) return respondNotFound(c, error.message)
    throw error
  } finally {
    for (const source of sources) source.removeEventListener('abort', abort)
  }
}

function queryOf(c: Context): Record<string, string> {
  const repeated = Object.entries(c.req.queries()).find(([, values]) => values.length > 1)?.[0]
  if (repeated === undefined) return c.req.query()
  throw new DureError('invalid', `the query has ${repeated} more than once: give it once`)
}

function idempotencyKeyOf(c: Context, route: Route): string | undefined {
  const key = c.req.header('idempotency-key')
  if (key === undefined || route.acceptsIdempotencyKey) return key
  throw new DureError('invalid', `${route.method} ${route.path} has no Idempotency-Key: remove the header`)
}
