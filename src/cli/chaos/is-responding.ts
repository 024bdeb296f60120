import { nodeFetch } from '../../runtime/node/node-fetch.ts'

const TIMEOUT_MS = 2_000

/**
 * Whether the URL returns any HTTP response in time. Connecting is not enough, because a paused process still accepts
 * connections.
 */
export async function isResponding(url: string, ended: AbortSignal): Promise<boolean> {
  try {
    const response = await nodeFetch(url, { signal: ended, redirect: 'manual' }, TIMEOUT_MS)
    await response.body?.cancel()
    return true
  } catch {
    return false
  }
}
