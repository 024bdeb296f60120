/** Webhooks that arrive in order for each tenant. One tenant's slow or broken endpoint does not delay the others. */
import { dure } from '../connections.ts'

const HOUR_MS = 3_600_000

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

export const workOnWebhooks = () =>
  webhooks.work(
    async ({ id, data, signal }) => {
      const response = await fetch(data.url, {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'webhook-id': id },
        body: JSON.stringify(data.event),
        signal,
      })
      await response.body?.cancel()
      if (!response.ok) throw new EndpointError(response)
    },
    {
      concurrency: 50,
      timeoutMs: 10_000,
      attempts: 20,
      backoffMs: (attempt) => Math.min(1_000 * 2 ** attempt, HOUR_MS),
      onError: (error) =>
        error instanceof EndpointError && error.retryAfterMs ? { retryInMs: error.retryAfterMs } : 'retry',
    },
  )
