import { env } from './connections.ts'

/** The provider has rejected the request itself, such as a declined card, so a retry cannot succeed. */
export class Declined extends Error {}

/** The `onError` of a worker that calls a provider. */
export const retryUnlessDeclined = (error: unknown): 'dead-letter' | 'retry' =>
  error instanceof Declined ? 'dead-letter' : 'retry'

/** Calls the mail, storage, search or payment provider. A real application uses their SDKs here. */
export async function callProvider(
  path: string,
  body: object,
  { signal, idempotencyKey }: { signal?: AbortSignal; idempotencyKey?: string } = {},
): Promise<unknown> {
  const response = await fetch(new URL(path, env.PROVIDERS_URL), {
    method: 'POST',
    headers: idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey },
    body: JSON.stringify(body),
    redirect: 'manual', // fetch would follow a 301 with a GET, and report its success
    signal,
  })
  if (response.ok) return response.json()
  await response.body?.cancel()
  const message = `the provider responded to ${path} with ${response.status}`
  throw [400, 402, 422].includes(response.status) ? new Declined(message) : new Error(message)
}
