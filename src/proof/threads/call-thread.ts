import { Worker } from 'node:worker_threads'
import { DureError } from '../../foundation/errors.ts'
import type { CheckResult } from '../verify/verdict/verdict.ts'

/**
 * The estimated heap use of a parsed history, in bytes per byte of its text. It is used to compute the worker's heap
 * limit, to which `OWN_BYTES` is added for Node.js itself.
 */
const BYTES_PER_TEXT_BYTE = 24
const OWN_BYTES = 256 << 20
const MIB = 1 << 20
/**
 * How long a worker may run past its deadline before it is terminated, so that a checker can still build its
 * counterexample.
 */
const GRACE_MS = 10_000

export interface ThreadRequest {
  /** The module that the thread runs. */
  readonly worker: URL
  readonly job: unknown
  /** The job's buffers that are transferred instead of copied. */
  readonly transfer?: readonly ArrayBuffer[]
  readonly limits: { readonly memoryBytes: number; readonly deadlineMs: number }
  /** The size of the history as text. */
  readonly textBytes: number
  /**
   * Called if the thread exceeds its memory or time limit. Converts the `unknown` check result to the response that the
   * caller expects.
   */
  readonly spent: (result: CheckResult, what: 'time' | 'memory') => unknown
  readonly graceMs?: number
}

/**
 * Runs one job on a history in a worker thread, so that Ctrl-C and timers keep working. Resolves with the thread's
 * first message. Throws `aborted` if `signal` aborts.
 *
 * Checkers normally enforce their own time and memory limits. If the thread nevertheless runs out of memory or far past
 * its deadline, only the thread is terminated. The promise then resolves with an `unknown` verdict, converted by
 * `question.spent`.
 */
export function callThread<Answer>(question: ThreadRequest, signal: AbortSignal): Promise<Answer> {
  const { worker, job, transfer = [], limits, textBytes, spent, graceMs = GRACE_MS } = question
  const heapBytes = OWN_BYTES + limits.memoryBytes + BYTES_PER_TEXT_BYTE * textBytes
  return new Promise((resolve, reject) => {
    if (signal.aborted) return reject(interrupted())
    const thread = new Worker(worker, {
      workerData: job,
      transferList: [...transfer],
      resourceLimits: { maxOldGenerationSizeMb: Math.ceil(heapBytes / MIB) },
    })
    const unknown = (what: 'time' | 'memory', summary: string, memoryBytes: number): void => {
      const result = { verdict: 'unknown', summary, anomalies: [], spent: { steps: 0, memoryBytes } } as const
      resolve(spent(result, what) as Answer)
    }
    const interrupt = (): void => {
      void thread.terminate()
      reject(interrupted())
    }
    const overdue = setTimeout(
      () => {
        void thread.terminate()
        unknown('time', 'The time budget ran out before the check had a result.', 0)
      },
      Math.max(0, limits.deadlineMs - Date.now()) + graceMs,
    )
    signal.addEventListener('abort', interrupt, { once: true })
    thread.on('message', resolve)
    thread.on('error', (error) => {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_WORKER_OUT_OF_MEMORY') return reject(error)
      const held = `the history and its check took more than ${Math.floor(heapBytes / MIB)} MiB`
      unknown('memory', `The memory budget ran out before the check had a result: ${held}.`, heapBytes)
    })
    thread.on('exit', () => {
      clearTimeout(overdue)
      signal.removeEventListener('abort', interrupt)
      reject(new Error('the checker thread exited without a result'))
    })
  })
}

const interrupted = (): DureError =>
  new DureError('aborted', 'interrupted: the history was not decided', { outcome: 'unknown' })
