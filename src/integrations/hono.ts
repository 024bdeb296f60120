import type { Context, Handler, MiddlewareHandler } from 'hono'
import type { Dure } from '../app/dure.ts'
import type { Limiter } from '../blocks/limiter/limiter.ts'
import type { Holder } from '../blocks/reservation/hold-handler.ts'
import type { IdempotentOptions } from '../blocks/service/incoming/idempotent-options.ts'
import { componentsOf } from './components-of.ts'
import { participantEndpoint } from './participant-endpoint.ts'
import { type RateLimitOptions, rateLimitCheck } from './rate-limit.ts'

/**
 * Middleware that handles each request with an `Idempotency-Key` header once, and replays the stored response to retries. It also propagates
 * the caller's deadline: calls that the handler makes end when that deadline passes.
 *
 * ```ts
 * import { idempotent } from 'dure/hono'
 * app.use(idempotent(dure))
 * ```
 *
 * Guarantee: the handler starts once per key, across all processes that share the store.
 * - A duplicate gets 409 while the first request is in flight, and permanently if its process died (see `rerunAfterCrash`).
 * - It gets 422 if it is a different request, or comes from a different caller. Callers are identified by `callerOf`, or else by the
 *   `authorization` header.
 * - Responses are stored for a day. Those with status 429 or 503 are not stored, so the request can be retried.
 *
 * If the store fails, the error is logged and the caller gets a plain 503, or a plain 500 for a permanent error such as a missing role.
 */
export function idempotent(dure: Dure, options: IdempotentOptions<Context> = {}): MiddlewareHandler {
  const requests = componentsOf(dure, 'idempotent').incomingRequests()
  const { callerOf, rerunAfterCrash } = options
  return async (c, next) => {
    const { pathname, search } = new URL(c.req.url)
    const request = {
      caller: callerOf?.(c),
      rerunAfterCrash,
      method: c.req.method,
      path: pathname + search,
      header: (name: string) => c.req.header(name),
      body: async () => new Uint8Array(await c.req.arrayBuffer()),
    }
    const replacement = await requests.handle(request, {
      run: () => next(),
      status: () => c.res.status,
      response: async () => ({
        status: c.res.status,
        headers: [...c.res.headers],
        body: new Uint8Array(await c.res.clone().arrayBuffer()),
      }),
    })
    if (replacement === undefined) return undefined
    const { status, headers, body } = replacement
    return new Response(body.length === 0 ? null : new Uint8Array(body), {
      status,
      headers: headers.map(([name, value]): [string, string] => [name, value]),
    })
  }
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
    // A request without a JSON body is valid: the holder receives null.
    const body = (await c.req.json().catch(() => null)) as Body
    const { status, text } = await respond((name) => c.req.header(name), body)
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
