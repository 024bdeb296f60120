import { setMaxListeners } from 'node:events'
import { type Context, Hono, type MiddlewareHandler } from 'hono'
import * as z from 'zod'
import type { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import { respondMethodNotAllowed, respondNotFound, respondTooLarge } from '../http/error-responses.ts'
import { callQuery, parse } from '../http/parameters.ts'
import { idempotencyKeyOf } from './idempotency.ts'
import { noteBody, userOf } from './operation.ts'
import { BODY_BYTES_MAX, parseBody, readLimited } from './request-body.ts'
import { NotFound, type Route } from './route.ts'
import { apiRoutes } from './routes.ts'

/** The server that the API runs in: a node, the dashboard, or an application. */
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

/**
 * The maximum number of concurrent long polls per router. A node has one router for each user. Each long poll holds a
 * connection, and a watch or a timer.
 */
export const LONG_POLLS_MAX = 512

/** The state that the requests of one router share. */
interface Served {
  readonly host: ApiHost
  longPolls: number
}

/**
 * Creates the HTTP router for queues, topics and the other building blocks. The server that mounts it must convert
 * thrown errors to responses with `toProblem`.
 */
export function apiRouter(host: ApiHost): Hono {
  const router = new Hono()
  const served: Served = { host, longPolls: 0 }
  // Remove the listener limit, because every request in flight listens to this signal.
  if (host.stopping !== undefined) setMaxListeners(0, host.stopping)
  const methodsByPath = new Map<string, string[]>()
  for (const route of apiRoutes) {
    const path = route.path.replace(/\{(\w+)\}/g, ':$1')
    const query = z.strictObject({ ...route.query?.shape, ...callQuery.shape })
    const guard = host.guard?.(route)
    if (guard !== undefined) router.on(route.method, path, guard)
    router.on(route.method, path, (c) => serve(c, served, route, query))
    const methods = route.method === 'GET' ? ['GET', 'HEAD'] : [route.method]
    methodsByPath.set(path, [...(methodsByPath.get(path) ?? []), ...methods])
  }
  for (const [path, methods] of methodsByPath)
    router.all(path, (c) => respondMethodNotAllowed(c, methods.join(', ')))
  return router
}

const NOTHING = z.strictObject({})

async function serve(c: Context, served: Served, route: Route, querySchema: z.ZodObject): Promise<Response> {
  const { host } = served
  const dure = await host.dureFor(route, c)
  const params = parse(route.params ?? NOTHING, c.req.param(), 'the path')
  const { timeout_ms, ...query } = parse(querySchema, queryOf(c), 'the query')
  const idempotencyKey = idempotencyKeyOf(c, route)
  const bytes = route.method === 'GET' ? new Uint8Array() : await readLimited(c.req.raw)
  if (bytes === undefined) return respondTooLarge(c, `the body must be at most ${BODY_BYTES_MAX >> 20} MiB`)
  const body = parse(route.body ?? NOTHING, parseBody(bytes, c.req.header('content-type')), 'the body')
  if (route.access === 'operate') noteBody(c, body)
  const isLongPoll = waits(query) || waits(body)
  if (isLongPoll && served.longPolls >= LONG_POLLS_MAX) {
    const message = `${LONG_POLLS_MAX} long polls are already waiting: retry later, or request more items with fewer polls`
    throw new DureError('overloaded', message, { retryable: true })
  }
  if (isLongPoll) served.longPolls++
  // Combine the signals by hand: `AbortSignal.any` would keep every request's signal alive as long as the server runs.
  const ended = new AbortController()
  const sources = [c.req.raw.signal, ...(host.stopping === undefined ? [] : [host.stopping])]
  const abort = (): void => ended.abort(sources.find(({ aborted }) => aborted)?.reason)
  for (const source of sources) source.addEventListener('abort', abort)
  if (sources.some(({ aborted }) => aborted)) abort()
  try {
    const overview = host.overview?.() ?? dure
    const call = { signal: ended.signal, timeoutMs: timeout_ms as number | undefined }
    return c.json(
      (await route.handle({
        dure,
        overview,
        params,
        query,
        body,
        call,
        idempotencyKey,
        user: userOf(c),
      })) as object,
    )
  } catch (error) {
    if (error instanceof NotFound) return respondNotFound(c, error.message)
    // If the request was aborted because the server is stopping, throw the stop reason instead. It tells the client
    // that it can retry on another server.
    const isAborted = error instanceof DureError && error.code === 'aborted' && error.outcome === 'failed'
    throw isAborted && host.stopping?.aborted ? host.stopping.reason : error
  } finally {
    if (isLongPoll) served.longPolls--
    for (const source of sources) source.removeEventListener('abort', abort)
  }
}

const waits = (input: unknown): boolean => ((input as { wait_ms?: number } | null)?.wait_ms ?? 0) > 0

function queryOf(c: Context): Record<string, string> {
  const repeated = Object.entries(c.req.queries()).find(([, values]) => values.length > 1)?.[0]
  if (repeated === undefined) return c.req.query()
  throw new DureError('invalid', `the query has ${repeated} more than once: give it once`)
}
