import { text } from '../../../foundation/bytes.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { findJob } from '../find-job.ts'
import { decodeJobOrError, isExpired, kindOf, type QueueRef, rowKey } from '../job-rows.ts'
import { cancellationOf } from './end-job.ts'

/**
 * Returns the id of the pending job that has this unique key, or undefined if the key is free. It frees a key whose job
 * has expired, or has ended without deleting the key's row, as with a worker of 0.4.
 */
export async function findKeyOwner(
  ref: QueueRef,
  uniqueKey: string,
  call?: CallOptions,
): Promise<string | undefined> {
  const { context, queue } = ref
  const { store, runtime } = context
  const key = rowKey(queue, 'unique', uniqueKey)
  for (;;) {
    const { value, version } = await store.get(key, call)
    if (value === undefined) return undefined
    const id = text(value)
    const rows = await findJob(context, queue, id, call)
    if (rows.live === undefined) {
      await store.commit({ comparisons: [{ key, version }], operations: [{ kind: 'delete', key }] }, call)
      continue
    }
    if (kindOf(rows.live.key) === 'run') return id
    const job = decodeJobOrError(rows.live)
    if (job instanceof Error || !isExpired(job, runtime.clock.wallMs())) return id
    const { comparisons, operations } = await cancellationOf(ref, rows, 'it expired', call)
    await store.commit({ comparisons, operations }, call)
  }
}
