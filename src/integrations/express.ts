import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Dure } from '../app/dure.ts'
import type { Holder } from '../blocks/reservation/holds.ts'
import { HeldResponse, statusOf } from '../blocks/service/incoming/held-response.ts'
import type { IdempotentOptions } from '../blocks/service/incoming/idempotent-options.ts'
import { incomingBody } from '../blocks/service/incoming/incoming-body.ts'
import { internal } from '../foundation/internal.ts'
import { participantEndpoint } from './participant-endpoint.ts'

/** What `express.json()` and its like have left of a request. */
export interface ParsedRequest extends IncomingMessage {
  readonly originalUrl?: string
  readonly body?: unknown
}

/**
 * As `idempotent` of `dure/hono`, for Express and whatever calls functions as it does. It stands behind the parser of bodies, so that it can tell requests apart.
 *
 * ```ts
 * import { idempotent } from 'dure/express'
 * app.use(express.json(), idempotent(dure))
 * ```
 */
export function idempotent(
  dure: Dure,
  options: IdempotentOptions<ParsedRequest> = {},
): (request: ParsedRequest, response: ServerResponse, next: (error?: unknown) => void) => void {
  const requests = dure[internal].incomingRequests()
  const { callerOf, rerunAfterCrash } = options
  return (request, response, next) => {
    let held: HeldResponse | undefined
    const incoming = {
      caller: callerOf?.(request),
      rerunAfterCrash,
      method: request.method ?? 'GET',
      path: request.originalUrl ?? request.url ?? '/',
      header: (name: string) => request.headers[name]?.toString(),
      body: async () => incomingBody(request.body),
    }
    const respond = {
      run: (isToBeKept: boolean) => {
        if (isToBeKept) held = new HeldResponse(response)
        next()
        return held?.ended
      },
      answer: () => held!.answer,
      status: () => statusOf(response),
    }
    requests.answer(incoming, respond).then(
      (instead) => {
        if (held !== undefined) held.send(instead)
        else if (instead !== undefined) new HeldResponse(response).send(instead)
      },
      (error: unknown) => {
        held?.release()
        next(error)
      },
    )
  }
}

/**
 * As `sessions` of `dure/hono`, for Express and whatever calls functions as it does.
 *
 * ```ts
 * import { sessions } from 'dure/express'
 * app.use(sessions(dure))
 * ```
 */
export function sessions(
  dure: Dure,
): (request: IncomingMessage, response: ServerResponse, next: () => void) => void {
  const sessions = dure[internal].databases.sessions
  return (request, response, next) => {
    const session = sessions.of((name) => request.headers[name]?.toString())
    const writeHead = response.writeHead
    // Called before the first byte is sent, also when nobody calls it.
    response.writeHead = (...head: unknown[]) => {
      for (const [name, value] of sessions.headersFor(session)) response.appendHeader(name, value)
      return Reflect.apply(writeHead, response, head)
    }
    sessions.run(session, next)
  }
}

/**
 * As `participant` of `dure/hono`, for Express. It stands behind the parser of bodies.
 *
 * ```ts
 * import { participant } from 'dure/express'
 * app.post('/hold', express.json(), participant(dure, { try: hold, confirm: take, cancel: free }))
 * ```
 */
export function participant<Body = unknown>(
  dure: Dure,
  holder: Holder<Body>,
): (request: ParsedRequest, response: ServerResponse) => void {
  const respond = participantEndpoint(dure, holder)
  return (request, response) => {
    void respond((name) => request.headers[name]?.toString(), request.body as Body).then(
      ({ status, text }) => {
        response.statusCode = status
        response.end(text)
      },
    )
  }
}
