import type { ServerResponse } from 'node:http'
import type { Dure } from '../app/dure.ts'
import type { Limiter } from '../blocks/limiter/limiter.ts'
import type { Holder } from '../blocks/reservation/hold-handler.ts'
import { statusOf } from '../blocks/service/incoming/buffered-response.ts'
import type { IdempotentOptions } from '../blocks/service/incoming/idempotent-options.ts'
import { incomingBody } from '../blocks/service/incoming/incoming-body.ts'
import type { StoredResponse } from '../blocks/service/incoming/response-store.ts'
import { withResolvers } from '../foundation/with-resolvers.ts'
import type { SqlSession } from '../sql/replicas/sql-sessions.ts'
import { componentsOf } from './components-of.ts'
import { participantEndpoint } from './participant-endpoint.ts'
import { type RateLimitOptions, rateLimitCheck } from './rate-limit.ts'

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
  send(payload: unknown): Reply
}

/** The members of a Fastify instance that the plugins use. They are declared here so that any version of Fastify fits. */
interface Application {
  addHook(
    name: 'preHandler',
    hook: (request: FastifyRequest, reply: Reply, done: (error?: Error) => void) => void,
  ): unknown
  addHook(
    name: 'onSend',
    hook: (request: FastifyRequest, reply: Reply, payload: unknown) => Promise<unknown>,
  ): unknown
}

/** A plugin for Fastify's `register`. */
export type FastifyPlugin = (application: object, options: object, done: (error?: Error) => void) => void

/** A request whose response will be stored. */
interface InFlightRequest {
  /** Receives the response of the handler. */
  readonly onResponse: (response: StoredResponse) => void
  /** The response is not sent before this settles. */
  readonly stored: Promise<unknown>
}

/**
 * The `idempotent` middleware of `dure/hono`, as a Fastify plugin.
 *
 * ```ts
 * import { idempotent } from 'dure/fastify'
 * await app.register(idempotent(dure))
 * ```
 */
export function idempotent(dure: Dure, options: IdempotentOptions<FastifyRequest> = {}): FastifyPlugin {
  const requests = componentsOf(dure, 'idempotent').incomingRequests()
  const { callerOf, rerunAfterCrash } = options
  const plugin: FastifyPlugin = (application, _, done) => {
    const inFlight = new WeakMap<FastifyRequest, InFlightRequest>()
    const hooks = application as Application
    hooks.addHook('preHandler', (request, reply, next) => {
      const response = withResolvers<StoredResponse>()
      const incoming = {
        caller: callerOf?.(request),
        rerunAfterCrash,
        method: request.method,
        path: request.url,
        header: (name: string) => request.headers[name]?.toString(),
        body: async () => incomingBody(request.body),
      }
      const run = (willBeStored: boolean): unknown => {
        if (willBeStored) inFlight.set(request, { onResponse: response.resolve, stored })
        next()
        return willBeStored ? response.promise : undefined
      }
      const stored: Promise<StoredResponse | undefined> = requests.handle(incoming, {
        run,
        status: () => statusOf(reply.raw),
        response: () => response.promise,
      })
      stored.then(
        (replacement) => {
          if (replacement === undefined) return
          reply.code(replacement.status)
          for (const [name, value] of replacement.headers) reply.header(name, value)
          reply.send(Buffer.from(replacement.body))
        },
        (error: Error) => next(error),
      )
    })
    hooks.addHook('onSend', async (request, reply, payload) => {
      const pending = inFlight.get(request)
      if (pending === undefined) return payload
      // If the stream fails, Fastify sends an error response, which passes through this hook again. So the entry is deleted only afterwards.
      const body = await bufferPayload(payload)
      inFlight.delete(request)
      const headers = Object.entries(reply.getHeaders()).flatMap(([name, value]) =>
        [value ?? []].flat().map((each) => [name, String(each)] as const),
      )
      pending.onResponse({ status: reply.statusCode, headers, body: incomingBody(body) })
      await pending.stored
      return body
    })
    done()
  }
  // Without this flag, Fastify applies the hooks only to routes that are registered inside the plugin.
  return Object.assign(plugin, { [Symbol.for('skip-override')]: true })
}

/**
 * The `sessions` middleware of `dure/hono`, as a Fastify plugin.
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

/** Reads a payload into memory. A stream can be read only once, so the same bytes are both stored and sent. */
async function bufferPayload(payload: unknown): Promise<unknown> {
  const isStream = typeof (payload as { readonly pipe?: unknown } | null)?.pipe === 'function'
  // The handler may reuse its buffer while the response is being stored.
  if (payload instanceof Uint8Array) return Buffer.from(payload)
  if (!isStream) return payload ?? ''
  const chunks: Uint8Array[] = []
  for await (const chunk of payload as AsyncIterable<Uint8Array | string>) chunks.push(Buffer.from(chunk))
  return Buffer.concat(chunks)
}

/**
 * The `participant` handler of `dure/hono`, for Fastify.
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
    const { status, text } = await respond((name) => request.headers[name]?.toString(), request.body as Body)
    reply.code(status)
    return text
  }
}

/**
 * The `rateLimit` middleware of `dure/hono`, as a Fastify plugin. It limits the routes of the instance that registers it, in their
 * `preHandler` stage, so `key` sees what authentication hooks have set.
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
    hooks.addHook('preHandler', (request, reply, next) => {
      check(request as Request).then((refusal) => {
        if (refusal === undefined) return next()
        for (const [name, value] of Object.entries(refusal.headers)) reply.header(name, value)
        reply.code(refusal.status).send(refusal.text)
      }, next)
    })
    done()
  }
  return Object.assign(plugin, { [Symbol.for('skip-override')]: true })
}
