import { messageOf } from '../../foundation/error-details.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { scopedKey } from '../core/key-scope.ts'
import { type DeriveKey, keyOfContent, requestContent } from './derived-keys.ts'
import { headers } from './headers.ts'
import { idempotencyKeyAdvice, isIdempotencyKey } from './idempotency-key.ts'
import { describedUrl } from './service-rows.ts'

/** The options of `fetch`, plus a timeout and an idempotency key. */
export interface ServiceRequest extends RequestInit {
  /**
   * The timeout for all attempts and for reading the response body (default 5,000). Within an incoming request or a
   * guarded call, it is capped by the deadline of that call.
   */
  readonly timeoutMs?: number
  /**
   * Identifies the operation: use the same key whenever you send the same logical request. A service with the
   * `idempotent` middleware processes each key once, so the call is retried even if an attempt may have taken effect.
   */
  readonly idempotencyKey?: string
}

/** A request that can be sent to any instance. */
export interface OutgoingRequest {
  readonly method: string
  readonly path: string
  readonly init: RequestInit
  /** Whether the request may be sent again even if an earlier attempt was processed. */
  readonly isSafeToResend: boolean
  /** Whether the body can be sent twice. */
  readonly isRepeatable: boolean
}

const IDEMPOTENT_METHODS = new Set(['GET', 'HEAD', 'OPTIONS', 'PUT', 'DELETE'])
/** Async iterables that were given as a body. `fetch` refuses a used stream, but would send a used iterable as empty. */
const usedIterables = new WeakSet<object>()

/** Normalizes the arguments of `fetch`. `deriveKey` derives an idempotency key from the enclosing call. */
export async function readRequest(
  service: string,
  input: string | URL | Request,
  options: ServiceRequest,
  deriveKey: DeriveKey | undefined,
  onAmbiguous: () => void = () => {},
): Promise<OutgoingRequest> {
  const { timeoutMs, idempotencyKey, ...init } = options
  if (Number.isNaN(timeoutMs))
    refuseArgument(`timeoutMs is ${described(timeoutMs)}`, 'use a number of milliseconds')
  const isRequest = input instanceof Request
  const method = (init.method ?? (isRequest ? input.method : 'GET')).toUpperCase()
  const sentHeaders = copyHeaders(init.headers ?? (isRequest ? input.headers : undefined))
  const { path, authorization } = targetOf(service, input)
  if (authorization !== undefined && !sentHeaders.has('authorization'))
    sentHeaders.set('authorization', authorization)
  const body =
    copyBody(init.body) ??
    (isRequest && input.body !== null ? new Uint8Array(await input.arrayBuffer()) : undefined)
  if (body !== undefined && (method === 'GET' || method === 'HEAD'))
    refuseArgument(`a ${method} request has a body`, "pass a method such as 'POST'")
  if (isStream(body) && !('getReader' in body || 'pipe' in body)) {
    if (usedIterables.has(body))
      refuseArgument(
        'body is a generator or another async iterable that was already used',
        'create a new one for each call',
      )
    usedIterables.add(body)
  }
  const signal = init.signal ?? (isRequest ? input.signal : undefined)
  const key = scopedKey('service', idempotencyKey) ?? sentHeaders.get(headers.idempotencyKey) ?? undefined
  if (key !== undefined) {
    if (!isIdempotencyKey(key)) {
      refuseArgument(`idempotencyKey is ${described(key)}`, idempotencyKeyAdvice)
    }
    sentHeaders.set(headers.idempotencyKey, key)
  }
  const isIdempotent = IDEMPOTENT_METHODS.has(method) || key !== undefined
  // A derived key is no permission to resend: only the caller knows whether the service honours keys.
  if (!isIdempotent && deriveKey !== undefined) {
    const content = await requestContent(`${service} ${method} ${path}`, sentHeaders, body)
    // Headers are not hashed, because tokens and request ids differ on a retry.
    const omitted = [JSON.stringify([...sentHeaders]), isStream(body) && body]
    sentHeaders.set(headers.idempotencyKey, keyOfContent(deriveKey, content, omitted, onAmbiguous))
  }
  return {
    method,
    path,
    init: {
      ...(isRequest && settingsOf(input)),
      ...init,
      method,
      headers: sentHeaders,
      ...(body !== undefined && body !== null && { body }),
      ...(signal && { signal }),
    },
    isSafeToResend: isIdempotent && !isStream(body),
    isRepeatable: !isStream(body),
  }
}

/** Throws a `TypeError` as `fetch` does, but without quoting the value, which is often a token. */
function copyHeaders(given: RequestInit['headers']): Headers {
  try {
    return new Headers(given)
  } catch (error) {
    if (!messageOf(error).endsWith('is an invalid header value.')) throw error
    throw new TypeError('the value of a header contains a line break or a NUL character: remove it')
  }
}

/** Whether a body can be read only once: a web stream, a Node.js stream or another async iterable. */
export const isStream = (body: unknown): body is AsyncIterable<Uint8Array> =>
  Symbol.asyncIterator in Object(body)

function settingsOf({ cache, integrity, redirect, referrer, referrerPolicy }: Request): object {
  return { cache, integrity, redirect, referrer, referrerPolicy }
}

/**
 * Copies a mutable body. The request is sent after an `await` and again on each retry, and the caller may reuse the
 * body meanwhile, as it may with `fetch`.
 */
function copyBody(body: RequestInit['body']): RequestInit['body'] {
  if (body instanceof URLSearchParams) return new URLSearchParams(body)
  if (body instanceof ArrayBuffer) return new Uint8Array(body.slice(0))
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
      `${describedUrl(text)} is not a URL of the service ${service}`,
      `use a path such as "/charge", or http://${service}/charge`,
    )
  }
  const path = url.pathname + url.search
  if (url.username === '' && url.password === '') return { path }
  // `URL` percent-encodes the credentials. Decode them to a binary string (one character per byte), which `btoa`
  // expects.
  const bytes = `${url.username}:${url.password}`.replaceAll(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  )
  return { path, authorization: `Basic ${btoa(bytes)}` }
}
