import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AdminRequest } from '../../dashboard/api/admin/admin-request.ts'
import { DureError } from '../../foundation/errors.ts'

/** The parts of an admin request that Express and Fastify both take from Node's request and response. */
export function nodeRequestParts(
  request: IncomingMessage,
  response: ServerResponse,
): Pick<AdminRequest<unknown>, 'method' | 'headers' | 'signal'> {
  const disconnected = new AbortController()
  if (response.destroyed) disconnected.abort()
  response.once('close', () => response.writableFinished || disconnected.abort())
  // On HTTP/2, the body of a cancelled request ends like a complete one.
  request.once('aborted', () => disconnected.abort())
  // Drop HTTP/2 pseudo-headers such as `:path`, but use `:authority` as the `host` header if there is none.
  const headers = Object.entries({ host: request.headers[':authority'], ...request.headers }).flatMap(
    ([name, value]) => (value === undefined || name.startsWith(':') ? [] : [[name, String(value)] as const]),
  )
  return { method: request.method ?? 'GET', headers, signal: disconnected.signal }
}

/**
 * Yields the body of an Express request. If a body parser has already consumed the stream, the bytes are rebuilt from
 * `rawBody` or `body`.
 */
export async function* expressBody(
  request: IncomingMessage & { readonly body?: unknown; readonly rawBody?: unknown },
): AsyncGenerator<Uint8Array> {
  const { body, rawBody, headers } = request
  if (!request.readableDidRead && !request.readableEnded) return yield* request
  if (!request.readableDidRead && !(Number(headers['content-length']) > 0)) return
  const type = headers['content-type'] ?? ''
  const isJson = /^[^;]*json\s*(;|$)/i.test(type)
  if (rawBody instanceof Uint8Array) yield rawBody
  else if (body instanceof Uint8Array) yield body
  else if (typeof body === 'string' && !isJson) yield Buffer.from(body)
  else if (body !== undefined && isJson) yield Buffer.from(serializeAgain(body))
  else {
    throw new DureError(
      'invalid',
      `a middleware has consumed this body of type ${JSON.stringify(type)}: send it as application/json or application/octet-stream, or mount adminApp before the body parsers`,
    )
  }
}

/**
 * JavaScript prints numbers of this magnitude or more in exponent notation. A number between `Number.MAX_SAFE_INTEGER`
 * and this limit is rejected, because it may be an ID that the body parser has rounded. Larger numbers are assumed not
 * to be IDs.
 */
const INTEGER_NOTATION_MAX = 1e21

function serializeAgain(body: unknown): string {
  const refuseRounded = (_name: string, value: unknown): unknown => {
    const size = typeof value === 'number' ? Math.abs(value) : 0
    if (size <= Number.MAX_SAFE_INTEGER || (size >= INTEGER_NOTATION_MAX && size !== Infinity)) return value
    throw new DureError(
      'invalid',
      `the number ${value} may have been rounded by the body parser: send it as a string`,
    )
  }
  try {
    return JSON.stringify(body, refuseRounded)
  } catch (cause) {
    if (cause instanceof DureError) throw cause
    throw new DureError(
      'invalid',
      `the parsed body is nested too deeply or is not JSON: ${(cause as Error).message}`,
      { cause },
    )
  }
}
