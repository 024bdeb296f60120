import { text } from '../../foundation/bytes.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { withoutRepeats } from '../core/rows/commit-size.ts'
import { findJob } from './find-job.ts'
import { withdraw } from './job-moves.ts'
import { completionOperations, expiredOutcome } from './job-outcome.ts'
import { decodeJobOrError, isExpired, kindOf, type QueueRef, rowKey } from './job-rows.ts'

/**
 * Returns the id of the pending job that has this unique key, or undefined if the key is free. It frees a key whose job
 * has expired or no longer exists.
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
    const ended = { ...job, progress: rows.checkpoint?.value, slot: undefined }
    const operations = withoutRepeats([
      ...completionOperations(ref, ended, expiredOutcome()),
      ...withdraw(runtime, queue, job),
    ])
    await store.commit({ comparisons: [{ key: job.key, version: job.version }], operations }, call)
  }
}
