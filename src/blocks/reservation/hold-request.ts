import { DureError } from '../../foundation/errors.ts'
import type { BlockRuntime } from '../core/block-context.ts'
import { networkErrorMessage, wasNotSent } from '../service/network-error.ts'
import { holdHeaders, type Phase } from './hold-handler.ts'

/** These 4xx statuses mean that the participant is busy, not that it declines. */
const RETRYABLE_STATUSES: ReadonlySet<number> = new Set([408, 425, 429])
const REDIRECTS_MAX = 5
const ACKNOWLEDGEMENT = /^(tried|confirmed|cancelled)$/

export interface HoldRequest {
  readonly phase: Phase
  readonly url: string
  readonly body: unknown
  readonly key: string
  readonly timeoutMs: number
  /** Called for a failure that proves that the request did not reach the participant's handler. */
  readonly onUnreached?: () => void
}

/** Sends one request to a participant. Throws `not-acquired` if it is refused, and `unavailable` if a retry may help. */
export async function requestHold({ fetch }: BlockRuntime, request: HoldRequest): Promise<void> {
  if (fetch === undefined) {
    throw new DureError('unsupported', 'this runtime cannot send HTTP requests: provide a `fetch` function')
  }
  const { url, body, onUnreached } = request
  const { status, text, location } = await post(fetch, request).catch((cause: unknown) => {
    if (wasNotSent(cause)) onUnreached?.()
    throw new DureError('unavailable', `${url} did not respond: ${networkErrorMessage(cause)}`, { cause })
  })
  // After a redirect, a 200 may come from a sign-in page.
  if (status < 300 && (location === undefined || ACKNOWLEDGEMENT.test(text))) return
  const found =
    status < 400 && location !== undefined
      ? `${url} redirects to ${location}: use the participant's own URL, and let it pass any sign-in check`
      : `${url} responded with ${status}: ${text}`
  if (status >= 500 || RETRYABLE_STATUSES.has(status)) throw new DureError('unavailable', found)
  if (status !== 409) onUnreached?.()
  const mayBeStrict = status === 400 && typeof (body ?? null) !== 'object'
  const advice = mayBeStrict ? ' (express.json() accepts only an object or an array as the body)' : ''
  throw new DureError('not-acquired', found + advice)
}

async function post(
  fetch: NonNullable<BlockRuntime['fetch']>,
  { phase, url, body = null, key, timeoutMs }: HoldRequest,
): Promise<{ readonly status: number; readonly text: string; readonly location: string | undefined }> {
  // Express rejects the body `null`, and Fastify rejects a content type without a body.
  const headers = {
    ...(body !== null && { 'content-type': 'application/json' }),
    [holdHeaders.key]: encodeURIComponent(key),
    [holdHeaders.phase]: phase,
  }
  const json = body === null ? null : JSON.stringify(body)
  const init: RequestInit = { method: 'POST', redirect: 'manual', headers, body: json }
  let location: string | undefined
  for (let redirects = 0; ; redirects++) {
    const response = await fetch(location ?? url, init, timeoutMs)
    const { status } = response
    const text = (await response.text()).slice(0, 500)
    const next = status >= 300 ? response.headers.get('location') : null
    if (next !== null) location = new URL(next, location ?? url).href
    // Only these two redirects keep the method and the body.
    if ((status !== 307 && status !== 308) || redirects === REDIRECTS_MAX) return { status, text, location }
  }
}
