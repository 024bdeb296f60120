import type { ServerResponse } from 'node:http'
import type { Dure } from '../app/dure.ts'
import type { Holder } from '../blocks/reservation/holds.ts'
import { statusOf } from '../blocks/service/incoming/held-response.ts'
import type { IdempotentOptions } from '../blocks/service/incoming/idempotent-options.ts'
import { incomingBody } from '../blocks/service/incoming/incoming-body.ts'
import type { KeptAnswer } from '../blocks/service/incoming/kept-answers.ts'
import { internal } from '../foundation/internal.ts'
import { withResolvers } from '../foundation/with-resolvers.ts'
import type { SqlSession } from '../sql/replicas/sql-sessions.ts'
import { participantEndpoint } from './participant-endpoint.ts'

/** What is used of a request of Fastify. */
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

/** What is used of an instance of Fastify, so that any release of it fits. */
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

/** What `register` of Fastify takes. */
export type FastifyPlugin = (application: object, options: object, done: (error?: Error) => void) => void

interface UnderWay {
  readonly made: (answer: KeptAnswer) => void
  readonly kept: Promise<unknown>
}

/**
 * As `idempotent` of `dure/hono`, for Fastify.
 *
 * ```ts
 * import { idempotent } from 'dure/fastify'
 * await app.register(idempotent(dure))
 * ```
 */
export function idempotent(dure: Dure, given: IdempotentOptions<FastifyRequest> = {}): FastifyPlugin {
  const requests = dure[internal].incomingRequests()
  const { callerOf, rerunAfterCrash } = given
  const plugin: FastifyPlugin = (application, _, done) => {
    const underWay = new WeakMap<FastifyRequest, UnderWay>()
    const hooks = application as Application
    hooks.addHook('preHandler', (request, reply, next) => {
      const made = withResolvers<KeptAnswer>()
      const incoming = {
        caller: callerOf?.(request),
        rerunAfterCrash,
        method: request.method,
        path: request.url,
        header: (name: string) => request.headers[name]?.toString(),
        body: async () => incomingBody(request.body),
      }
      const run = (isToBeKept: boolean): unknown => {
        if (isToBeKept) underWay.set(request, { made: made.resolve, kept })
        next()
        return isToBeKept ? made.promise : undefined
      }
      const kept: Promise<KeptAnswer | undefined> = requests.answer(incoming, {
        run,
        status: () => statusOf(reply.raw),
        answer: () => made.promise,
      })
      kept.then(
        (instead) => {
          if (instead === undefined) return
          reply.code(instead.status)
          for (const [name, value] of instead.headers) reply.header(name, value)
          reply.send(Buffer.from(instead.body))
        },
        (error: Error) => next(error),
      )
    })
    hooks.addHook('onSend', async (request, reply, payload) => {
      const waiting = underWay.get(request)
      if (waiting === undefined) return payload
      // A stream that breaks becomes an answer of its own, which comes here again.
      const body = await wholeOf(payload)
      underWay.delete(request)
      const headers = Object.entries(reply.getHeaders()).flatMap(([name, value]) =>
        [value ?? []].flat().map((each) => [name, String(each)] as const),
      )
      waiting.made({ status: reply.statusCode, headers, body: incomingBody(body) })
      await waiting.kept
      return body
    })
    done()
  }
  // Else Fastify would keep the hooks to routes that are registered in here.
  return Object.assign(plugin, { [Symbol.for('skip-override')]: true })
}

/**
 * As `sessions` of `dure/hono`, for Fastify.
 *
 * ```ts
 * import { sessions } from 'dure/fastify'
 * await app.register(sessions(dure))
 * ```
 */
export function sessions(dure: Dure): FastifyPlugin {
  const sessions = dure[internal].databases.sessions
  const plugin: FastifyPlugin = (application, _, done) => {
    const underWay = new WeakMap<FastifyRequest, SqlSession>()
    const hooks = application as Application
    hooks.addHook('preHandler', (request, _reply, next) => {
      const session = sessions.of((name) => request.headers[name]?.toString())
      underWay.set(request, session)
      sessions.run(session, next)
    })
    hooks.addHook('onSend', async (request, reply, payload) => {
      const session = underWay.get(request)
      // A second cookie of Fastify stands beside the first one.
      if (session !== undefined) {
        for (const [name, value] of sessions.headersFor(session)) reply.header(name, value)
      }
      return payload
    })
    done()
  }
  return Object.assign(plugin, { [Symbol.for('skip-override')]: true })
}

/** A stream can be read once, so what is kept of it is what is sent. */
async function wholeOf(payload: unknown): Promise<unknown> {
  const isStream = typeof (payload as { readonly pipe?: unknown } | null)?.pipe === 'function'
  // The handler may reuse its buffer while the response is being stored.
  if (payload instanceof Uint8Array) return Buffer.from(payload)
  if (!isStream) return payload ?? ''
  const chunks: Uint8Array[] = []
  for await (const chunk of payload as AsyncIterable<Uint8Array | string>) chunks.push(Buffer.from(chunk))
  return Buffer.concat(chunks)
}

/**
 * As `participant` of `dure/hono`, for Fastify.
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
