import { described } from '../../foundation/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { headers } from './headers.ts'
import { idempotencyKeyAdvice, isIdempotencyKey } from './idempotency-key.ts'
import { describedUrl } from './service-rows.ts'

/** What `fetch` takes, and two settings of a call to a service. */
export interface ServiceRequest extends RequestInit {
  /** For all tries and the body of the answer; 5,000 by default, and never more than the request has left that is being answered. */
  readonly timeoutMs?: number
  /**
   * The same for every request that means the same thing. A service that is `idempotent` has its effect once for each, so the call is tried again
   * also when it may have happened.
   */
  readonly idempotencyKey?: string
}

/** A request that can be sent to any instance. */
export interface Outgoing {
  readonly method: string
  readonly path: string
  readonly init: RequestInit
  readonly idempotencyKey: string | undefined
  /** Whether the body can be sent twice. */
  readonly isRepeatable: boolean
}

const IDEMPOTENT_METHODS = new Set(['GET', 'HEAD', 'OPTIONS', 'PUT', 'DELETE'])

/** `derivedKey`: of the request inside which this one is made. */
export async function readRequest(
  service: string,
  input: string | URL | Request,
  given: ServiceRequest,
  derivedKey: () => string | undefined,
): Promise<Outgoing> {
  const { timeoutMs: _, idempotencyKey, ...init } = given
  const isRequest = input instanceof Request
  const method = (init.method ?? (isRequest ? input.method : 'GET')).toUpperCase()
  const sent = new Headers(init.headers ?? (isRequest ? input.headers : undefined))
  const { path, authorization } = targetOf(service, input)
  if (authorization !== undefined && !sent.has('authorization')) sent.set('authorization', authorization)
  const body =
    captured(init.body) ?? (isRequest && input.body !== null ? await input.arrayBuffer() : undefined)
  const signal = init.signal ?? (isRequest ? input.signal : undefined)
  const key =
    idempotencyKey ??
    sent.get(headers.idempotencyKey) ??
    (IDEMPOTENT_METHODS.has(method) ? undefined : derivedKey())
  if (key !== undefined) {
    if (!isIdempotencyKey(key)) {
      refuseArgument(`idempotencyKey is ${described(key)}`, idempotencyKeyAdvice)
    }
    sent.set(headers.idempotencyKey, key)
  }
  return {
    method,
    path,
    init: {
      ...init,
      method,
      headers: sent,
      ...(body !== undefined && body !== null && { body }),
      ...(signal && { signal }),
    },
    idempotencyKey: key,
    isRepeatable: !(body instanceof ReadableStream),
  }
}

/** Whether a request may be sent again although it may have been answered already. */
export const isHarmlessTwice = ({ method, idempotencyKey }: Outgoing): boolean =>
  IDEMPOTENT_METHODS.has(method) || idempotencyKey !== undefined

/** A request is sent after an `await`, and again on each retry. The caller may reuse its body meanwhile, as it may with `fetch`. */
function captured(body: RequestInit['body']): RequestInit['body'] {
  if (body instanceof URLSearchParams) return new URLSearchParams(body)
  if (body instanceof ArrayBuffer) return body.slice(0)
  if (ArrayBuffer.isView(body)) return new Uint8Array(body.buffer, body.byteOffset, body.byteLength).slice()
  if (!(body instanceof FormData)) return body
  const form = new FormData()
  for (const [name, value] of body) form.append(name, value)
  return form
}

function targetOf(
  service: string,
  input: string | URL | Request,
): { readonly path: string; readonly authorization?: string } {
  const text = input instanceof Request ? input.url : String(input)
  if (text.startsWith('/') && !text.startsWith('//')) return { path: text }
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url?.hostname !== service) {
    refuseArgument(
      `asked ${service} for ${describedUrl(text)}`,
      `give a path such as "/charge", or http://${service}/charge`,
    )
  }
  const path = url.pathname + url.search
  if (url.username === '' && url.password === '') return { path }
  // `URL` percent-encodes credentials, and `btoa` takes one character for each byte.
  const bytes = `${url.username}:${url.password}`.replaceAll(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  )
  return { path, authorization: `Basic ${btoa(bytes)}` }
}
