import type { Context, Handler, MiddlewareHandler } from 'hono'
import type { Dure } from '../app/dure.ts'
import type { Limiter } from '../blocks/limiter/limiter.ts'
import type { Holder } from '../blocks/reservation/hold-handler.ts'
import {
  checkedIdempotentOptions,
  type IdempotentOptions,
} from '../blocks/service/incoming/idempotent-options.ts'
import { type IncomingBody, rawDigest } from '../blocks/service/incoming/incoming-body.ts'
import {
  type HandlerResponse,
  type HeaderList,
  unreplayableBecause,
} from '../blocks/service/incoming/stored-response.ts'
import type { AdminOptions } from '../dashboard/api/admin/admin-options.ts'
import type { AdminStores } from '../dashboard/api/admin/admin-stores.ts'
import { DureError } from '../foundation/errors.ts'
import { adminHandler, targetBelow } from './admin/admin-handler.ts'
import { componentsOf } from './components-of.ts'
import { bodyCopy, readableBody } from './hono-body.ts'
import { routePattern } from './hono-route-pattern.ts'
import { participantEndpoint } from './participant-endpoint.ts'
import { type RateLimitOptions, rateLimitCheck } from './rate-limit.ts'
import { readAhead, resumedStream } from './read-ahead.ts'

/**
 * Middleware that handles each request with an `Idempotency-Key` header once, and replays the stored response to retries. It also propagates
 * the caller's deadline: calls that the handler makes end when that deadline passes.
 *
 * ```ts
 * import { idempotent } from 'dure/hono'
 * app.use(idempotent(dure, { callerOf: (c) => c.get('userId') }))
 * ```
 *
 * Guarantee: the handler starts once per caller and key, across all processes that share the store.
 * - A duplicate gets 409 while the first request is in flight, and permanently if its process died (see `rerunAfterCrash`).
 * - It gets 422 if it is a different request.
 * - It gets 409 if `callerOf` does not identify its caller. Mount authentication first, because a replay skips later middleware.
 * - It gets 409 if no exact copy of the response could be stored, for example because it exceeds 1 MiB.
 * - Responses are stored for a day. Those with status 429 or 503 are not stored, so the request can be retried.
 *
 * If the store fails, the error is logged and the caller gets a plain 503, or a plain 500 for a permanent error such as a missing role.
 *
 * Errors: `invalid` if `callerOf` is missing.
 */
export function idempotent(dure: Dure, options: IdempotentOptions<Context>): MiddlewareHandler {
  const requests = componentsOf(dure, 'idempotent').incomingRequests()
  const settings = checkedIdempotentOptions(options, "(c) => c.get('userId')")
  return async (c, next) => {
    const { pathname, search } = new URL(c.req.url)
    const request = {
      native: c,
      options: settings,
      method: c.req.method,
      path: pathname + search,
      header: (name: string) => c.req.header(name),
      body: () => requestBody(c),
    }
    const replacement = await requests.handle(request, {
      run: () => next(),
      status: () => c.res.status,
      hasEnded: () => c.finalized,
      response: () => bufferResponse(c),
      // Create a temporary response to read the headers set by earlier middleware. Reading `c.res` instead would change
      // how Hono merges those headers with the handler's.
      earlierHeaders: () => [...c.newResponse(null).headers],
    })
    if (replacement === undefined) return undefined
    return setResponse(c, replacement.body, replacement)
  }
}

async function requestBody({ req }: Context): Promise<IncomingBody> {
  const body = await bodyCopy(req)
  if (body === undefined) return { digest: undefined }
  const bytes = new Uint8Array(await body.arrayBuffer())
  return { digest: rawDigest(bytes, req.header('content-type')) }
}

/** Reads the response into memory, and replaces it with one that sends the same bytes. */
async function bufferResponse(c: Context): Promise<HandlerResponse> {
  if (!c.finalized) return { status: 500, reason: unreplayableBecause.missing }
  const { status, statusText } = c.res
  // In @hono/node-server, this header means that the handler wrote its response directly to `c.env.outgoing`.
  if (status < 200 || c.res.headers.has('x-hono-already-sent'))
    return { status, reason: unreplayableBecause.bypassed }
  const { body } = c.res
  const headers = [...c.res.headers]
  if (body === null) return { status, headers, body: new Uint8Array(0) }
  const { bytes, rest } = await readAhead(body)
  setResponse(c, rest === undefined ? bytes : resumedStream(bytes, rest), { status, statusText, headers })
  return rest === undefined
    ? { status, headers, body: bytes }
    : { status, reason: unreplayableBecause.tooLarge }
}

function setResponse(
  c: Context,
  body: Uint8Array | ReadableStream<Uint8Array>,
  head: { readonly status: number; readonly statusText?: string; readonly headers: HeaderList },
): Response {
  const content = body instanceof Uint8Array ? (body.length === 0 ? null : new Uint8Array(body)) : body
  // Clear `c.res` first. Otherwise Hono would overwrite the new response's headers with those of the previous one.
  c.res = undefined
  c.res = new Response(content, {
    status: head.status,
    statusText: head.statusText ?? '',
    headers: new Headers(head.headers.map(([name, value]): [string, string] => [name, value])),
  })
  return c.res
}

/**
 * Middleware that gives each visitor read-your-writes consistency on `dure.databases`, whichever process and database server handles their
 * next request.
 *
 * ```ts
 * import { sessions } from 'dure/hono'
 * app.use(sessions(dure))
 * ```
 *
 * The response to a request that wrote something sets the cookie `dure-session`, and a header of the same name for clients without cookies.
 */
export function sessions(dure: Dure): MiddlewareHandler {
  const sessions = componentsOf(dure, 'sessions').databases.sessions
  return async (c, next) => {
    const session = sessions.of((name) => c.req.header(name))
    await sessions.run(session, next)
    for (const [name, value] of sessions.headersFor(session)) c.header(name, value, { append: true })
  }
}

/**
 * A route handler through which a service takes part in `dure.reserve`: `try` reserves something, and later `confirm` consumes it or `cancel`
 * releases it.
 *
 * ```ts
 * import { participant } from 'dure/hono'
 * app.post('/hold', participant(dure, { try: hold, confirm: take, cancel: free })) // each receives (tx, body, key)
 * ```
 *
 * Guarantee: each of the three takes effect at most once per reservation, in a transaction of this store, even if requests are duplicated,
 * delayed or reordered.
 */
export function participant<Body = unknown>(dure: Dure, holder: Holder<Body>): Handler {
  const respond = participantEndpoint(dure, holder)
  return async (c) => {
    const readBody = async (): Promise<unknown> => {
      const { req } = c
      if (req.header('content-length') === '0') return null
      const body = await (await readableBody(req)).text()
      return body === '' ? null : JSON.parse(body)
    }
    const { status, text } = await respond((name) => c.req.header(name), readBody)
    return new Response(text, { status })
  }
}

/**
 * Middleware that answers 429 with `Retry-After` once a key has used up its allowance, across all processes that share the store.
 *
 * ```ts
 * import { rateLimit } from 'dure/hono'
 * app.use('/api/*', rateLimit(dure.limiter('api', { count: 100, perMs: 60_000 }), { key: (c) => c.get('userId') }))
 * ```
 *
 * If the store fails, the error is logged and the caller gets a plain 503 (see `failOpen`), or a plain 500 for a permanent error such as a
 * missing role.
 */
export function rateLimit(limiter: Limiter, options: RateLimitOptions<Context>): MiddlewareHandler {
  const check = rateLimitCheck(limiter, options)
  return async (c, next) => {
    const refusal = await check(c)
    return refusal === undefined ? next() : c.body(refusal.text, refusal.status, refusal.headers)
  }
}

/**
 * Serves the admin console, the HTTP API of the blocks and its OpenAPI document under a path of the application.
 *
 * ```ts
 * import { adminApp } from 'dure/hono'
 * app.use('/admin/*', adminApp(dure, { authorize: (c) => c.get('user')?.isAdmin === true }))
 * ```
 *
 * `authorize` decides on every request. Cross-site requests are refused, and changes are audited.
 *
 * With the result of `openStores`, it serves an overview of all stores, and each store's console and API below `stores/N/`.
 *
 * Errors: `invalid` if `authorize` is missing.
 */
export function adminApp(dure: Dure | AdminStores, options: AdminOptions<Context>): MiddlewareHandler {
  const handle = adminHandler(dure, options)
  return async (c) => {
    const { raw } = c.req
    const routePath = routePattern(c.req)
    if (!routePath.endsWith('*')) {
      const message = `adminApp is mounted at ${routePath}, which does not match the paths below it: mount it at a pattern such as /admin/*`
      throw new DureError('invalid', message)
    }
    const { host, pathname, search } = new URL(raw.url)
    const response = await handle({
      native: c,
      method: raw.method,
      target: targetBelow(routePath.slice(0, -1), pathname + search),
      headers: raw.headers.has('host') ? raw.headers : [['host', host], ...raw.headers],
      signal: raw.signal,
      wasBodyRead: () => raw.bodyUsed,
      async *body() {
        if (raw.bodyUsed) yield new Uint8Array(await (await readableBody(c.req)).arrayBuffer())
        else if (raw.body !== null) yield* raw.body
      },
    })
    // Build the response through the context, which keeps the headers that earlier middleware has set, such as a
    // renewed session cookie.
    return c.newResponse(response.body, response)
  }
}
