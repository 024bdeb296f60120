import type { AwaitOptions } from '../../../blocks/core/rows/await-row.ts'
import { DureError, type ErrorCode } from '../../../foundation/errors.ts'

const STATE_CODES: readonly ErrorCode[] = [
  'not-acquired',
  'job-failed',
  'job-cancelled',
  'job-expired',
  'stopped',
  'undone',
  // The result was lost, or is not kept.
  'invalid',
]

/** Waits at most `waitMs` for a job or saga to finish, successfully or not. */
export async function waitForEnd(
  handle: { result(options: AwaitOptions): Promise<unknown> },
  waitMs: number,
  signal: AbortSignal,
): Promise<void> {
  try {
    await handle.result({ waitMs, signal })
  } catch (error) {
    // Ignore errors that only describe the state of the job or the saga, because the caller reads that state next.
    if (!(error instanceof DureError && STATE_CODES.includes(error.code))) throw error
  }
}
