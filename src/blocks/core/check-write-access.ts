import { DureError } from '../../foundation/errors.ts'
import type { BlockContext } from './block-context.ts'
import { hasCode, isTransient } from './classify-error.ts'

/** Starting a worker must not wait long for a store that is down. */
const PROBE_TIMEOUT_MS = 1_000

/**
 * Lets the call that starts a worker reject with a permanent error, such as a missing role. It sends a commit that
 * deletes `keys`, which must be keys in the worker's ranges that never exist.
 */
export async function checkWriteAccess({ store }: BlockContext, keys: readonly Uint8Array[]): Promise<void> {
  const operations = keys.map((key) => ({ kind: 'delete' as const, key }))
  try {
    await store.commit({ operations }, { timeoutMs: PROBE_TIMEOUT_MS })
  } catch (error) {
    // A worker may start during an outage. Its loop reports the outage, and retries.
    if (error instanceof DureError && !isTransient(error) && !hasCode(error, 'closed')) throw error
  }
}
