import { afterChange } from '../foundation/after-change.ts'
import { DureError } from '../foundation/errors.ts'

/**
 * Awaits a change that takes several commits. An outage may interrupt it between any two, so the failed request's
 * "nothing was changed" does not hold for the command. A refusal passes unchanged.
 */
export async function inSteps<Result>(change: Promise<Result>): Promise<Result> {
  try {
    return await change
  } catch (error) {
    if (!(error instanceof DureError && (error.retryable || error.code === 'timeout'))) throw error
    throw afterChange(
      error,
      (reason) => `${reason}. A part of the change may be done: repeat the command to finish it`,
    )
  }
}
