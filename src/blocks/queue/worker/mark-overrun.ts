import type { BackgroundTask } from '../../core/background-task.ts'
import type { HandlerRun } from '../../core/handler-run.ts'
import { overrunMark } from '../aborted-handlers.ts'
import type { ClaimedJob } from '../claim/claim-writer.ts'
import type { QueueRef } from '../job-rows.ts'

/** Most handlers return sooner after their abort, and cost no write. The other marks cover this period. */
const MARK_AFTER_MS = 1_000
/** Removes the mark of a worker that has died. */
const MARK_TTL_MS = 24 * 60 * 60_000

interface AbortedAttempt {
  readonly claimed: ClaimedJob
  readonly run: Pick<HandlerRun, 'isRunning' | 'returned'>
  readonly task: BackgroundTask
  readonly closing: AbortSignal
}

/** Shows in the store that an aborted handler has not returned, so that an erasure waits for it. */
export async function markOverrun(
  { context: { store }, queue }: QueueRef,
  { claimed, run, task, closing }: AbortedAttempt,
): Promise<void> {
  await run.returned(MARK_AFTER_MS, closing)
  if (!run.isRunning || closing.aborted) return
  const { key, value } = overrunMark(queue, claimed)
  await task.retryUntilStopped(closing, () => store.put(key, value, { ttlMs: MARK_TTL_MS }))
  await run.returned(MARK_TTL_MS, closing)
  if (!closing.aborted) await task.retryUntilStopped(closing, () => store.delete(key))
}
