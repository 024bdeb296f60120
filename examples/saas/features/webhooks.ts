/** Webhooks that arrive in order for each tenant. One tenant's slow or broken endpoint does not delay the others. */
import { dure } from '../connections.ts'

const HOUR_MS = 3_600_000
const REDIRECTS_MAX = 5

export const webhooks = dure.queue<{ tenantId: string; url: string; event: object }>('webhooks', {
  key: (webhook) => webhook.tenantId, // workers serve the keys in round-robin order
  perKey: { concurrency: 1 }, // one at a time across all workers, also while it waits for a retry
})

class EndpointError extends Error {
  readonly retryAfterMs: number | undefined

  constructor({ status, headers }: Response) {
    super(`the endpoint responded with ${status}`)
    // Retry-After is either a number of seconds or a date.
    const header = headers.get('retry-after') ?? ''
    const delayMs = /^\d+$/.test(header) ? Number(header) * 1_000 : Date.parse(header) - Date.now()
    this.retryAfterMs = delayMs > 0 ? Math.min(delayMs, HOUR_MS) : undefined
  }
}

/**
 * Repeats the POST if the endpoint has moved. `fetch` would follow a 301 with a GET, which drops the event. A 302 or
 * 303 is returned as a failure, because it often leads to a login page that responds with 200.
 */
async function post(url: URL, init: RequestInit, redirects = 0): Promise<Response> {
  const response = await fetch(url, { ...init, method: 'POST', redirect: 'manual' })
  await response.body?.cancel()
  const location = response.headers.get('location')
  if (![301, 307, 308].includes(response.status) || location === null) return response
  const next = new URL(location, url)
  if (next.protocol !== url.protocol && next.protocol !== 'https:')
    throw new Error(`the endpoint redirects from ${url.protocol} to ${next.protocol}, which is not secure`)
  if (redirects === REDIRECTS_MAX) throw new Error(`the endpoint redirects more than ${REDIRECTS_MAX} times`)
  return post(next, init, redirects + 1)
}

export const workOnWebhooks = () =>
  webhooks.work(
    async ({ id, data, signal }) => {
      const response = await post(new URL(data.url), {
        headers: { 'content-type': 'application/json', 'webhook-id': id },
        body: JSON.stringify(data.event),
        signal,
      })
      if (!response.ok) throw new EndpointError(response)
    },
    {
      concurrency: 50,
      timeoutMs: 10_000, // a customer's endpoint may never respond
      onError: (error) =>
        error instanceof EndpointError && error.retryAfterMs ? { retryInMs: error.retryAfterMs } : 'retry',
    },
  )
