import { env } from './connections.ts'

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
    signal,
  })
  if (!response.ok) throw new Error(`the provider responded to ${path} with ${response.status}`)
  return response.json()
}
