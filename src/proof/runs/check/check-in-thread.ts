import { statSync } from 'node:fs'
import { extname } from 'node:path'
import { DureError } from '../../../foundation/errors.ts'
import { callThread } from '../../threads/call-thread.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'
import type { CheckJob, CheckJobResult } from './check-job.ts'

/** The worker is a `.ts` file in the repository, and a `.js` file in the published package. */
const worker = new URL(`./check-worker${extname(import.meta.url)}`, import.meta.url)
const TIME_LIMIT_MS = 300_000
const MEMORY_BYTES = 1 << 30

/**
 * Checks a recorded history in a worker thread, so that Ctrl-C and timers keep working. The worker reads the history
 * from `path`, so that exactly the saved history is checked. Throws `invalid` if the file cannot be read, and `aborted`
 * if `signal` aborts.
 *
 * If the worker runs out of memory, the process survives, and the verdict is `unknown`.
 */
export async function checkInThread(
  path: string,
  workload: string,
  signal: AbortSignal,
): Promise<CheckResult> {
  const job: CheckJob = {
    path,
    workload,
    memoryBytes: MEMORY_BYTES,
    deadlineMs: Date.now() + TIME_LIMIT_MS,
  }
  const answer = await callThread<CheckJobResult>(
    {
      worker,
      job,
      limits: job,
      textBytes: sizeOf(path),
      spent: (result): CheckJobResult => ({ kind: 'judged', result }),
    },
    signal,
  )
  if (answer.kind === 'refused') throw new DureError(answer.code, answer.message)
  return answer.result
}

function sizeOf(path: string): number {
  try {
    return statSync(path).size
  } catch (cause) {
    const advice = 'name the directory of a run, for example store/latest'
    throw new DureError('invalid', `there is no history ${path}: ${advice}`, { cause })
  }
}
