import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Dure } from '../app/dure.ts'
import type { Limiter } from '../blocks/limiter/limiter.ts'
import type { Holder } from '../blocks/reservation/hold-handler.ts'
import { BufferedResponse, sendResponse, statusOf } from '../blocks/service/incoming/buffered-response.ts'
import {
  checkedIdempotentOptions,
  type IdempotentOptions,
} from '../blocks/service/incoming/idempotent-options.ts'
import type { IncomingBody } from '../blocks/service/incoming/incoming-body.ts'
import { idempotencyKeyOf, type Replacement } from '../blocks/service/incoming/incoming-requests.ts'
import { headerList } from '../blocks/service/incoming/stored-response.ts'
import type { AdminOptions } from '../dashboard/api/admin/admin-options.ts'
import type { AdminStores } from '../dashboard/api/admin/admin-stores.ts'
import { nodeResponseBody } from '../dashboard/api/admin/node-response.ts'
import type { SqlSession } from '../sql/replicas/sql-sessions.ts'
import { adminHandler, targetBelow } from './admin/admin-handler.ts'
import { nodeRequestParts } from './admin/node-admin-request.ts'
import { componentsOf } from './components-of.ts'
import { lastPreHandler } from './fastify-last-hook.ts'
import { bodyLimitOf, nodeRequestBody } from './node-request-body.ts'
import { participantEndpoint } from './participant-endpoint.ts'
import { type RateLimitOptions, rateLimitCheck } from './rate-limit.ts'
import { readAhead } from './read-ahead.ts'

/** The members of a Fastify request that the middleware uses. */
export interface FastifyRequest {
  readonly method: string
  readonly url: string
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly body: unknown
}

interface Reply {
  readonly statusCode: number
  readonly raw: ServerResponse
  code(status: number): Reply
  header(name: string, value: string): Reply
  getHeaders(): Readonly<Record<string, number | string | string[] | undefined>>
  removeHeader(name: string): unknown
  send(payload: unknown): Reply
  hijack(): unknown
  readonly sent: boolean
  readonly request: { readonly raw: IncomingMessage }
}

type PreHandler = (request: FastifyRequest, reply: Reply, done: (error?: Error) => void) => void

/** The members of a Fastify instance that the plugins use. They are declared here so that any version of Fastify fits. */
interface Application {
  addHook(name: 'preHandler', hook: PreHandler): unknown
  addHook(
    name: 'onSend',
    hook: (
      request: FastifyRequest,
      reply: Reply,
      payload: unknown,
      done: (error: Error | null, payload?: unknown) => void,
    ) => unknown,
  ): unknown
}

/** A plugin for Fastify's `register`. */
export type FastifyPlugin = (application: object, options: object, done: (error?: Error) => void) => void

/**
 * A Fastify plugin that handles each request with an `Idempotency-Key` header once, and replays the stored response to
 * retries. See `idempotent` in `dure/hono` for the guarantees.
 *
 * The response is stored after all `onSend` hooks, so a replay does not pass through them again. The idempotency key is
 * looked up after all of the route's `preHandler` hooks, so authentication runs before `callerOf` and before a replay.
 *
 * ```ts
 * import { idempotent } from 'dure/fastify'
 * await app.register(idempotent(dure, { callerOf: (request: FastifyRequest) => request.user?.id }))
 * ```
 */
export function idempotent<Request extends FastifyRequest = FastifyRequest>(
  dure: Dure,
  options: IdempotentOptions<Request>,
): FastifyPlugin {
  const requests = componentsOf(dure, 'idempotent').incomingRequests()
  const settings = checkedIdempotentOptions(options, '(request: FastifyRequest) => request.user?.id')
  const bodyBytesMax = bodyLimitOf(options)
  const plugin: FastifyPlugin = (application, _, done) => {
    const inFlight = new WeakSet<FastifyRequest>()
    const hooks = application as Application
    const headOf = (request: FastifyRequest) => ({
      method: request.method,
      path: request.url,
      header: (name: string) => request.headers[name]?.toString(),
    })
    const bodies = new WeakMap<FastifyRequest, Promise<IncomingBody | 'too-large'>>()
    const handle: PreHandler = (request, reply, next) => {
      let buffered: BufferedResponse | undefined
      const incoming = {
        ...headOf(request),
        native: request as Request,
        options: settings,
        body: () => bodies.get(request)!,
      }
      const run = (willBeStored: boolean): unknown => {
        if (willBeStored) {
          inFlight.add(request)
          buffered = new BufferedResponse(reply.raw)
        }
        next()
        return buffered?.outcome
      }
      requests
        .handle(incoming, {
          run,
          status: () => statusOf(reply.raw),
          hasEnded: () => reply.raw.writableEnded,
          response: () => buffered!.outcome,
          earlierHeaders: () => headerList(reply.getHeaders()),
        })
        .finally(() => buffered?.send())
        .then((replacement) => replacement && sendReplacement(reply, replacement))
        .catch((error: Error) => (buffered === undefined ? next(error) : reply.send(error)))
    }
    const handleLast = lastPreHandler('idempotent', handle)
    hooks.addHook('preHandler', (request, reply, next) => {
      const head = headOf(request)
      if (idempotencyKeyOf(head) === undefined) return handle(request, reply, next)
      // Look up the idempotency key only after the route's other `preHandler` hooks. Any of those hooks may
      // authenticate the caller, which must happen before a stored response is replayed. Fingerprint the body now,
      // before the hooks can change it.
      handleLast(request)
      const body = nodeRequestBody(reply.request.raw, request, bodyBytesMax)
      bodies.set(request, body)
      const responder = { status: () => statusOf(reply.raw), hasEnded: () => reply.raw.writableEnded }
      body.then(() => requests.withDeadline(head, next, responder), next)
    })
    hooks.addHook('onSend', (request, reply, payload, next) => {
      if (!inFlight.has(request) || !reply.raw.destroyed) next(null, payload)
      else withoutStream(reply, payload).then((body) => next(null, body), next)
    })
    done()
  }
  // Without this flag, Fastify applies the hooks only to routes that are registered inside the plugin.
  return Object.assign(plugin, { [Symbol.for('skip-override')]: true })
}

/**
 * A Fastify plugin that gives each visitor read-your-writes consistency on `dure.databases`. See `sessions` in
 * `dure/hono`.
 *
 * ```ts
 * import { sessions } from 'dure/fastify'
 * await app.register(sessions(dure))
 * ```
 */
export function sessions(dure: Dure): FastifyPlugin {
  const sessions = componentsOf(dure, 'sessions').databases.sessions
  const plugin: FastifyPlugin = (application, _, done) => {
    const sessionByRequest = new WeakMap<FastifyRequest, SqlSession>()
    const hooks = application as Application
    hooks.addHook('preHandler', (request, _reply, next) => {
      const session = sessions.of((name) => request.headers[name]?.toString())
      sessionByRequest.set(request, session)
      sessions.run(session, next)
    })
    hooks.addHook('onSend', async (request, reply, payload) => {
      const session = sessionByRequest.get(request)
      // Fastify appends a `set-cookie` header, so the handler's cookies are kept.
      if (session !== undefined) {
        for (const [name, value] of sessions.headersFor(session)) reply.header(name, value)
      }
      return payload
    })
    done()
  }
  return Object.assign(plugin, { [Symbol.for('skip-override')]: true })
}

function sendReplacement(reply: Reply, replacement: Replacement): void {
  if (reply.sent) return
  if (replacement.isFinal) {
    reply.hijack()
    sendResponse(reply.raw, replacement)
    return
  }
  reply.code(replacement.status)
  for (const name of Object.keys(reply.getHeaders())) reply.removeHeader(name)
  for (const [name, value] of replacement.headers) reply.header(name, value)
  reply.send(Buffer.from(replacement.body))
}

/**
 * Reads a streamed response body into memory. Fastify would discard the stream if the client has disconnected, but the
 * content must be stored so that the client's retry can be answered with it.
 */
async function withoutStream(reply: Reply, payload: unknown): Promise<unknown> {
  if (Object.prototype.toString.call(payload) === '[object Response]') {
    const { status, headers, body } = payload as Response
    reply.code(status)
    for (const [name, value] of headers) reply.header(name, value)
    return withoutStream(reply, body)
  }
  if (typeof payload !== 'object' || payload === null || !(Symbol.asyncIterator in payload)) return payload
  const { bytes, rest } = await readAhead(payload as AsyncIterable<Uint8Array | string>)
  // If `rest` is set, the body is too large to store. Discard the unread part, because the client has disconnected and
  // cannot receive it either.
  await rest?.return?.()
  return bytes
}

/**
 * A Fastify route handler through which a service takes part in `dure.reserve` (try-confirm-cancel). See `participant`
 * in `dure/hono`.
 *
 * ```ts
 * import { participant } from 'dure/fastify'
 * app.post('/hold', participant(dure, { try: hold, confirm: take, cancel: free }))
 * ```
 */
export function participant<Body = unknown>(
  dure: Dure,
  holder: Holder<Body>,
): (
  request: {
    readonly headers: Readonly<Record<string, string | string[] | undefined>>
    readonly body: unknown
  },
  reply: { code(status: number): unknown },
) => Promise<string> {
  const respond = participantEndpoint(dure, holder)
  return async (request, reply) => {
    const { status, text } = await respond(
      (name) => request.headers[name]?.toString(),
      () => request.body,
    )
    reply.code(status)
    return text
  }
}

/**
 * A Fastify plugin that responds with 429 once a key exceeds its rate limit. See `rateLimit` in `dure/hono`.
 *
 * It applies to the routes of the instance that registers it. It runs as a `preHandler` hook, so the `key` callback
 * sees what earlier hooks have set. If `key` returns nothing, it is called again after the route's other `preHandler`
 * hooks, in case one of them authenticates the caller.
 *
 * ```ts
 * import { rateLimit } from 'dure/fastify'
 * await app.register(rateLimit(dure.limiter('api', { count: 100, perMs: 60_000 }), { key: (request: FastifyRequest) => request.ip }))
 * ```
 */
export function rateLimit<Request extends FastifyRequest = FastifyRequest>(
  limiter: Limiter,
  options: RateLimitOptions<Request>,
): FastifyPlugin {
  const check = rateLimitCheck(limiter, options)
  const plugin: FastifyPlugin = (application, _, done) => {
    const hooks = application as Application
    const limit =
      (onNoKey?: (request: Request) => void): PreHandler =>
      (request, reply, next) => {
        check(request as Request, onNoKey).then((refusal) => {
          if (refusal === undefined) return next()
          for (const [name, value] of Object.entries(refusal.headers)) reply.header(name, value)
          reply.code(refusal.status).send(refusal.text)
        }, next)
      }
    hooks.addHook('preHandler', limit(lastPreHandler('rateLimit', limit())))
    done()
  }
  return Object.assign(plugin, { [Symbol.for('skip-override')]: true })
}

/** The members of a Fastify instance that `adminApp` uses. */
interface RoutingApplication {
  readonly prefix: string
  removeAllContentTypeParsers(): void
  addContentTypeParser(
    type: string,
    parse: (request: unknown, payload: unknown, done: (error: null, body: unknown) => void) => void,
  ): void
  all(path: string, handler: (request: FastifyRequest, reply: Reply) => Promise<unknown>): unknown
}

/**
 * A Fastify plugin that serves the admin console and its HTTP API. See `adminApp` in `dure/hono`. `authorize` runs
 * after the application's hooks, so it sees what they have set.
 *
 * ```ts
 * import { adminApp } from 'dure/fastify'
 * await app.register(adminApp<FastifyRequest>(dure, { authorize: (request) => request.user?.isAdmin === true }), { prefix: '/admin' })
 * ```
 */
export function adminApp<Request extends FastifyRequest = FastifyRequest>(
  dure: Dure | AdminStores,
  options: AdminOptions<Request>,
): FastifyPlugin {
  const handle = adminHandler(dure, options)
  return (application, _, done) => {
    const routes = application as RoutingApplication
    // Turn off Fastify's body parsing, for this plugin's routes only. The admin API parses bodies itself, so it gets
    // the unread stream as `request.body`.
    routes.removeAllContentTypeParsers()
    routes.addContentTypeParser('*', (_request, payload, parsed) => parsed(null, payload))
    const serve = async (request: FastifyRequest, reply: Reply): Promise<unknown> => {
      const response = await handle({
        ...nodeRequestParts(reply.request.raw, reply.raw),
        native: request as Request,
        target: targetBelow(routes.prefix, request.url),
        async *body() {
          yield* (request.body ?? []) as AsyncIterable<Uint8Array>
        },
      })
      reply.code(response.status)
      for (const [name, value] of response.headers) reply.header(name, value)
      return reply.send(await nodeResponseBody(response))
    }
    // Under a prefix, Fastify matches `/` with and without the trailing slash.
    for (const path of ['/', '/*']) routes.all(path, serve)
    done()
  }
}
