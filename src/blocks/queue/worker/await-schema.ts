import { awaitDecoding, type Interruptible } from '../../core/await-decoding.ts'
import { DEFAULT_GRACE_MS } from '../../core/handler-run.ts'
import { whenAborted } from '../../core/when-aborted.ts'
import type { WorkOptions } from '../job-handler.ts'
import type { QueueRef } from '../job-rows.ts'
import type { Attempt } from './handler-job.ts'

interface WorkerDefinition extends QueueRef {
  readonly options: Pick<WorkOptions<unknown>, 'timeoutMs' | 'graceMs'>
}

/** Awaits the asynchronous validation of a job's data, and rejects with `timeout` if it hangs. */
export function awaitSchema<Data>(
  { context, options }: WorkerDefinition,
  { claimed, run }: Attempt,
  validating: Promise<Data>,
): Promise<Data> {
  const running = new Set<Interruptible>()
  const validated = awaitDecoding(context.runtime, validating, {
    timeoutMs: claimed.handlerTimeoutMs ?? options.timeoutMs,
    // Another worker may make the retry, and cannot use a late result. So a short `graceMs` must not fail a slow schema.
    graceMs: Math.max(options.graceMs ?? 0, DEFAULT_GRACE_MS),
    running,
  })
  // After a cancellation or a shutdown, the timer would keep the process alive.
  whenAborted(run.signal, () => {
    if (run.interruption !== undefined) for (const each of running) each.interrupt(run.interruption)
  })
  return validated
}
