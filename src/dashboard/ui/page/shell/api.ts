import type { Query } from '../../view/address.ts'
import { changes, refreshContents } from '../polling/changes.ts'
import { change, get, urlOf } from '../polling/server.ts'
import { type Polled, usePolled } from '../polling/use-polled.ts'

/** One page of an API list response. `next` is the cursor of the following page. */
export interface Page<Item> {
  readonly items: readonly Item[]
  readonly next?: string | null | undefined
}

/** Builds a path with escaped parameters: apiPath`/v1/queues/${queue}/jobs/${id}`. */
export const apiPath = (parts: TemplateStringsArray, ...parameters: readonly string[]): string =>
  String.raw({ raw: parts }, ...parameters.map(encodeURIComponent))

/** The timeout of an API request. The server's own timeout is shorter, so that its error message arrives first. */
const TIMEOUT_MS = 15_000

/** Reads a route once. */
export const load = <Result>(path: string, query: Query): Promise<Result> =>
  get<Result>(path, query, { cache: 'no-store', timeoutMs: TIMEOUT_MS })

/**
 * Polls a route while the tab is visible, and again after each change that the user makes. `Result` is a type from
 * `src/server/api`. Render the result with `Loaded`.
 */
export function useApi<Result>(path: string, query: Query = {}, intervalMs?: number): Polled<Result> {
  const url = urlOf(path, query)
  const polled = usePolled(url, () => load<Result>(path, query), { intervalMs, revision: changes.value })
  // Hide the result of the previous URL, so that its rows and their buttons do not appear under the new page's title.
  return polled.question === url ? polled : { found: undefined, error: undefined }
}

/**
 * Makes a change, and reloads what is shown. A `Blob` is sent as it is, and any other body as JSON. Rejects with a
 * `RequestError` that has the server's message.
 */
export async function send<Result = unknown>(
  method: 'POST' | 'PUT' | 'DELETE',
  path: string,
  body: unknown = {},
  headers: Readonly<Record<string, string>> = {},
): Promise<Result> {
  try {
    const response = await change(path, method, body instanceof Blob ? body : JSON.stringify(body), {
      'content-type': 'application/json',
      ...headers,
    })
    return await response.json()
  } finally {
    refreshContents()
  }
}
