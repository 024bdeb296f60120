import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Dure } from '../app/dure.ts'
import type { Limiter } from '../blocks/limiter/limiter.ts'
import type { Holder } from '../blocks/reservation/hold-handler.ts'
import { BufferedResponse, sendResponse, statusOf } from '../blocks/service/incoming/buffered-response.ts'
import {
  checkedIdempotentOptions,
  type IdempotentOptions,
} from '../blocks/service/incoming/idempotent-options.ts'
import { headerList } from '../blocks/service/incoming/stored-response.ts'
import type { AdminOptions } from '../dashboard/api/admin/admin-options.ts'
import type { AdminStores } from '../dashboard/api/admin/admin-stores.ts'
import { writeResponse } from '../dashboard/api/admin/node-response.ts'
import { adminHandler } from './admin/admin-handler.ts'
import { expressBody, nodeRequestParts } from './admin/node-admin-request.ts'
import { componentsOf } from './components-of.ts'
import { keepContext } from './keep-context.ts'
import { bodyLimitOf, jsonBody, nodeRequestBody } from './node-request-body.ts'
import { participantEndpoint } from './participant-endpoint.ts'
import { type RateLimitOptions, rateLimitCheck } from './rate-limit.ts'

/** A request after a body parser such as `express.json()` has run. */
export interface ParsedRequest extends IncomingMessage {
  readonly originalUrl?: string
  // biome-ignore lint/suspicious/noExplicitAny: Express infers the body type of a route's later handlers from this one.
  readonly body?: any
}

/**
 * Express or Connect middleware that handles each request with an `Idempotency-Key` header once, and replays the stored
 * response to retries. See `idempotent` in `dure/hono` for the guarantees. It can be mounted before or after the body
 * parser.
 *
 * ```ts
 * import { idempotent } from 'dure/express'
 * app.use(express.json(), idempotent(dure, { callerOf: (request: express.Request) => request.user?.id }))
 * ```
 */
export function idempotent<Request extends ParsedRequest = ParsedRequest>(
  dure: Dure,
  options: IdempotentOptions<Request>,
): (request: NoInfer<Request>, response: ServerResponse, next: (error?: unknown) => void) => void {
  const requests = componentsOf(dure, 'idempotent').incomingRequests()
  const settings = checkedIdempotentOptions(options, '(request: express.Request) => request.user?.id')
  const bodyBytesMax = bodyLimitOf(options)
  return (request, response, next) => {
    let buffered: BufferedResponse | undefined
    const incoming = {
      native: request,
      options: settings,
      method: request.method ?? 'GET',
      path: request.originalUrl ?? request.url ?? '/',
      header: (name: string) => request.headers[name]?.toString(),
      body: () => nodeRequestBody(request, request, bodyBytesMax),
    }
    const respond = {
      run: (willBeStored: boolean) => {
        if (willBeStored) buffered = new BufferedResponse(response)
        keepContext(request)
        next()
        return buffered?.outcome
      },
      response: () => buffered!.outcome,
      status: () => statusOf(response),
      hasEnded: () => response.writableEnded,
      earlierHeaders: () => headerList(response.getHeaders()),
    }
    requests
      .handle(incoming, respond)
      .finally(() => buffered?.send())
      .then((replacement) => replacement && sendResponse(response, replacement))
      .catch(next)
  }
}

/**
 * Express or Connect middleware that gives each visitor read-your-writes consistency on `dure.databases`. See
 * `sessions` in `dure/hono`.
 *
 * ```ts
 * import { sessions } from 'dure/express'
 * app.use(sessions(dure))
 * ```
 */
export function sessions(
  dure: Dure,
): (request: IncomingMessage, response: ServerResponse, next: () => void) => void {
  const sessions = componentsOf(dure, 'sessions').databases.sessions
  return (request, response, next) => {
    const session = sessions.of((name) => request.headers[name]?.toString())
    const writeHead = response.writeHead
    // Wrap `writeHead` to add the session's headers at the last moment. Node calls it before sending the first byte,
    // even if the handler does not.
    response.writeHead = (...head: unknown[]) => {
      for (const [name, value] of sessions.headersFor(session)) response.appendHeader(name, value)
      return Reflect.apply(writeHead, response, head)
    }
    sessions.run(session, () => {
      keepContext(request)
      next()
    })
  }
}

/**
 * An Express route handler through which a service takes part in `dure.reserve` (try-confirm-cancel). See `participant`
 * in `dure/hono`.
 *
 * ```ts
 * import { participant } from 'dure/express'
 * app.post('/hold', participant(dure, { try: hold, confirm: take, cancel: free }))
 * ```
 */
export function participant<Body = unknown>(
  dure: Dure,
  holder: Holder<Body>,
): (request: ParsedRequest, response: ServerResponse) => void {
  const respond = participantEndpoint(dure, holder)
  return (request, response) => {
    void respond(
      (name) => request.headers[name]?.toString(),
      () => jsonBody(request),
    ).then(({ status, text }) => {
      response.statusCode = status
      // The text may quote the request, so a browser must not take it for HTML.
      if (!response.headersSent) response.setHeader('content-type', 'text/plain; charset=utf-8')
      response.end(text)
    })
  }
}

/**
 * Express or Connect middleware that responds with 429 once a key exceeds its rate limit. See `rateLimit` in
 * `dure/hono`.
 *
 * ```ts
 * import { rateLimit } from 'dure/express'
 * app.use(rateLimit<Request>(dure.limiter('api', { count: 100, perMs: 60_000 }), { key: (request) => request.ip }))
 * ```
 */
export function rateLimit<Request extends IncomingMessage = ParsedRequest>(
  limiter: Limiter,
  options: RateLimitOptions<Request>,
): (request: Request, response: ServerResponse, next: (error?: unknown) => void) => void {
  const check = rateLimitCheck(limiter, options)
  return (request, response, next) => {
    check(request).then((refusal) => {
      if (refusal === undefined) next()
      // Other middleware, such as a timeout, may have responded meanwhile.
      else if (!response.headersSent) response.writeHead(refusal.status, refusal.headers).end(refusal.text)
    }, next)
  }
}

/**
 * Express middleware that serves the admin console and its HTTP API. See `adminApp` in `dure/hono`. It can be mounted
 * before or after the body parser.
 *
 * ```ts
 * import { adminApp } from 'dure/express'
 * app.use('/admin', adminApp<Request>(dure, { authorize: (request) => request.user?.isAdmin === true }))
 * ```
 */
export function adminApp<Request extends ParsedRequest = ParsedRequest>(
  dure: Dure | AdminStores,
  options: AdminOptions<Request>,
): (request: NoInfer<Request>, response: ServerResponse, next: (error?: unknown) => void) => void {
  const handle = adminHandler(dure, options)
  return (request, response, next) => {
    const parts = nodeRequestParts(request, response)
    const wasBodyRead = (): boolean => request.readableDidRead || request.readableEnded
    // Express has already removed the mount path from `url`.
    handle({
      ...parts,
      native: request,
      target: request.url ?? '/',
      body: () => expressBody(request),
      wasBodyRead,
    })
      .then((result) => writeResponse(result, response))
      // Wrap a thrown non-object in an Error, because Express treats `next(undefined)` and `next('route')` as requests
      // to continue.
      .catch((cause: unknown) =>
        next(typeof cause === 'object' && cause !== null ? cause : new Error(`authorize threw ${cause}`)),
      )
  }
}
