import { setTimeout as sleep } from 'node:timers/promises'
import { DureError } from 'dure'

const RETRY_MS = 500

/** Repeats an idempotent call for as long as it fails with a transient error. */
export async function retryDuringOutage<Result>(
  call: () => Result | Promise<Result>,
  log: (line: string) => void = console.error,
): Promise<Result> {
  for (;;) {
    try {
      return await call()
    } catch (error) {
      if (!(error instanceof DureError && error.retryable)) throw error
      log(`retrying: ${error.message}`)
      await sleep(RETRY_MS)
    }
  }
}
