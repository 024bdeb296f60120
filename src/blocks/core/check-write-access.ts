import { DureError } from '../../foundation/errors.ts'
import type { BlockContext } from './block-context.ts'
import { hasCode, isTransient } from './classify-error.ts'

/**
 * The timeout of the write-access check. It is short so that starting a worker does not wait long for a store that is
 * down.
 */
const PROBE_TIMEOUT_MS = 1_000

/**
 * Checks that this client may write a worker's rows, so that the call that starts the worker can reject with a
 * permanent error, such as a missing role. It sends a commit that deletes `keys`, which must be keys in the worker's
 * ranges that never exist.
 */
export async function checkWriteAccess({ store }: BlockContext, keys: readonly Uint8Array[]): Promise<void> {
  const operations = keys.map((key) => ({ kind: 'delete' as const, key }))
  try {
    await store.commit({ operations }, { timeoutMs: PROBE_TIMEOUT_MS })
  } catch (error) {
    // Transient errors are ignored, because a worker may start during an outage: its loop reports that and retries.
    if (error instanceof DureError && !isTransient(error) && !hasCode(error, 'closed')) throw error
  }
}
