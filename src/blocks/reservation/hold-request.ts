import { DureError } from '../../foundation/errors.ts'
import {
  injectTraceHeaders,
  recordStatus,
  requestSpan,
  suppressInstrumentation,
} from '../../tracing/http-spans.ts'
import { inSpan, type OptionalSpan } from '../../tracing/in-span.ts'
import type { BlockRuntime } from '../core/block-context.ts'
import { outsideCall } from '../service/call-context.ts'
import { networkErrorMessage, wasNotSent } from '../service/network-error.ts'
import { routeOf } from '../service/route.ts'
import type { Service } from '../service/service.ts'
import { withoutQuery } from '../service/service-rows.ts'
import { holdHeaders, type Phase } from './hold-handler.ts'
import { type Retention, retentionHeader } from './retention.ts'

/** These 4xx statuses mean that the participant is busy, not that it declines. */
const RETRYABLE_STATUSES: ReadonlySet<number> = new Set([408, 425, 429])
const REDIRECTS_MAX = 5
const ACKNOWLEDGEMENT = /^(tried|confirmed|cancelled)$/

export interface HoldRequest {
  readonly phase: Phase
  /** With `service`, only the path. */
  readonly url: string
  /** The request goes to any instance of this service. */
  readonly service: Service | undefined
  readonly body: unknown
  readonly key: string
  readonly retention: Retention | undefined
  readonly timeoutMs: number
  /** Called for a failure that proves that the request did not reach the participant's handler. */
  readonly onUnreached?: () => void
}

type Fetch = NonNullable<BlockRuntime['fetch']>

interface FinalResponse {
  readonly status: number
  readonly text: string
  /** The target of the last redirect. */
  readonly location: string | undefined
  readonly isPage: boolean
}

/** Sends one request to a participant. Throws `not-acquired` if it is refused, and `unavailable` if a retry may help. */
export async function requestHold({ fetch }: BlockRuntime, request: HoldRequest): Promise<void> {
  if (fetch === undefined) {
    throw new DureError('unsupported', 'this runtime cannot send HTTP requests: provide a `fetch` function')
  }
  const { service, body, onUnreached } = request
  const url = describeParticipant(request)
  // A call to a service records its own span.
  const sent = service ? post(fetch, request, undefined) : postInSpan(fetch, request)
  const { status, text, location, isPage } = await sent.catch((cause: unknown) => {
    const isOurs = cause instanceof DureError
    if (isOurs ? cause.outcome === 'failed' : wasNotSent(cause)) onUnreached?.()
    const reason = isOurs ? cause.message : networkErrorMessage(cause)
    throw new DureError('unavailable', `${url} did not respond: ${reason}`, { cause })
  })
  // A 200 may come from a catch-all route or a maintenance page, and after a redirect from a sign-in page.
  if (status < 300 && (location === undefined ? !isPage : ACKNOWLEDGEMENT.test(text))) return
  const found =
    status < 400 && location !== undefined
      ? `${url} redirects to ${withoutQuery(location)}: use the participant's own URL, and let it pass any sign-in check`
      : `${url} responded with ${status < 300 ? 'a web page, so check that it is a participant' : status}: ${text}`
  if (status >= 500 || RETRYABLE_STATUSES.has(status)) throw new DureError('unavailable', found)
  if (status !== 409) onUnreached?.()
  const mayBeStrict = status === 400 && typeof (body ?? null) !== 'object'
  const advice = mayBeStrict ? ' (express.json() accepts only an object or an array as the body)' : ''
  throw new DureError('not-acquired', found + advice)
}

export const describeParticipant = ({ url, service }: HoldRequest): string =>
  withoutQuery(url) + (service ? ` of the service ${service.name}` : '')

function postInSpan(fetch: Fetch, request: HoldRequest): Promise<FinalResponse> {
  const { hostname, pathname } = new URL(request.url)
  const descriptor = requestSpan('CLIENT', 'POST', routeOf('POST', pathname), { 'server.address': hostname })
  return inSpan({}, descriptor, (span) => post(fetch, request, span))
}

async function post(
  fetch: Fetch,
  { phase, url, service, body = null, key, retention, timeoutMs }: HoldRequest,
  span: OptionalSpan,
): Promise<FinalResponse> {
  // Express rejects the body `null`, and Fastify rejects a content type without a body.
  const headers = new Headers({
    ...(body !== null && { 'content-type': 'application/json' }),
    [holdHeaders.key]: encodeURIComponent(key),
    [holdHeaders.phase]: phase,
    ...(retention && { [holdHeaders.retention]: retentionHeader(retention) }),
  })
  injectTraceHeaders(span, headers)
  const json = body === null ? null : JSON.stringify(body)
  const init: RequestInit = {
    method: 'POST',
    redirect: 'manual',
    headers: Object.fromEntries(headers),
    body: json,
  }
  let location: string | undefined
  for (let redirects = 0; ; redirects++) {
    // An enclosing request must not lend its idempotency key: a replayed response would belong to another hold.
    const response = await (service && location === undefined
      ? outsideCall(() => service.fetch(url, { ...init, timeoutMs }))
      : suppressInstrumentation(span, () => fetch(location ?? url, init, timeoutMs)))
    const { status } = response
    const text = (await response.text()).slice(0, 500)
    const next = status >= 300 ? response.headers.get('location') : null
    if (next !== null) location = new URL(next, location ?? (service ? response.url : url)).href
    // Only these two redirects keep the method and the body.
    if ((status === 307 || status === 308) && redirects < REDIRECTS_MAX) continue
    recordStatus(span, status, 400)
    // The type alone proves nothing, because Express and Flask send every string as HTML.
    const isPage = /html/i.test(response.headers.get('content-type') ?? '') && /^\s*</.test(text)
    return { status, text, location, isPage }
  }
}
