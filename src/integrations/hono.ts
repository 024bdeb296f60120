import type { Context, Handler, MiddlewareHandler } from 'hono'
import type { Dure } from '../app/dure.ts'
import type { Holder } from '../blocks/reservation/holds.ts'
import type { IdempotentOptions } from '../blocks/service/incoming/idempotent-options.ts'
import { internal } from '../foundation/internal.ts'
import { participantEndpoint } from './participant-endpoint.ts'

/**
 * Answers each request that has an `Idempotency-Key` once: who sends it again gets the answer that was given. Calls that are made while a request is
 * answered end when nobody waits for its answer any more.
 *
 * ```ts
 * import { idempotent } from 'dure/hono'
 * app.use(idempotent(dure))
 * ```
 *
 * Guarantee: the handler begins once for each key, on all processes of the store. A second request gets 409 while the first one is under way, and for ever if
 * its process died (see `rerunAfterCrash`); 422 if it is another request, or somebody else's: who has another `authorization`, or is another one by `callerOf`. Answers are kept for a day; those with 429 and 503 are not, so the request may come again.
 *
 * If the store fails, the error is logged and the caller gets a plain 503, or a plain 500 for a permanent error such as a missing role.
 */
export function idempotent(dure: Dure, options: IdempotentOptions<Context> = {}): MiddlewareHandler {
  const requests = dure[internal].incomingRequests()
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
    const instead = await requests.answer(request, {
      run: () => next(),
      status: () => c.res.status,
      answer: async () => ({
        status: c.res.status,
        headers: [...c.res.headers],
        body: new Uint8Array(await c.res.clone().arrayBuffer()),
      }),
    })
    if (instead === undefined) return undefined
    const { status, headers, body } = instead
    return new Response(body.length === 0 ? null : new Uint8Array(body), {
      status,
      headers: headers.map(([name, value]): [string, string] => [name, value]),
    })
  }
}

/**
 * Lets each visitor see what they have written through `dure.databases`, whichever process and server answers them next.
 *
 * ```ts
 * import { sessions } from 'dure/hono'
 * app.use(sessions(dure))
 * ```
 *
 * An answer to a request that wrote something has a cookie, `dure-session`, and a header of the same name for callers that keep no cookies.
 */
export function sessions(dure: Dure): MiddlewareHandler {
  const sessions = dure[internal].databases.sessions
  return async (c, next) => {
    const session = sessions.of((name) => c.req.header(name))
    await sessions.run(session, next)
    for (const [name, value] of sessions.headersFor(session)) c.header(name, value, { append: true })
  }
}

/**
 * Lets a service take part in `dure.reserve`: it sets something aside, and takes it or gives it back later.
 *
 * ```ts
 * import { participant } from 'dure/hono'
 * app.post('/hold', participant(dure, { try: hold, confirm: take, cancel: free })) // each is given (tx, body, key)
 * ```
 *
 * Guarantee: each of the three happens once, in a transaction of this store, whatever is sent twice, late or in another order.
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
