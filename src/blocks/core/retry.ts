import { type BlockRuntime, pause } from './block-context.ts'
import { hasCode } from './classify-error.ts'

interface RetryOptions {
  /** Returns the delay before the next attempt, or throws to give up. `attempt` counts from 1. */
  readonly onFailure: (error: unknown, attempt: number) => number | Promise<number>
  readonly onSuccess?: () => void
  /**
   * Cuts the backoff delay short. It does not stop the retries, so the operation or `onFailure` must check the signal
   * too.
   */
  readonly signal?: AbortSignal | undefined
}

/** The retry loop of the blocks: calls `operation` until it succeeds, or until `onFailure` throws. */
export async function retry<Result>(
  runtime: Pick<BlockRuntime, 'timer'>,
  operation: (attempt: number) => Result | Promise<Result>,
  { onFailure, onSuccess, signal }: RetryOptions,
): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      const result = await operation(attempt)
      onSuccess?.()
      return result
    } catch (error) {
      await pause(runtime, await onFailure(error, attempt), signal)
    }
  }
}

/** Like `retry`, but resolves to undefined once the signal has fired or the store is closed. */
export async function retryUntilStopped<Result>(
  runtime: BlockRuntime,
  operation: () => Promise<Result>,
  { onFailure, ...options }: RetryOptions & { readonly signal: AbortSignal },
): Promise<Result | undefined> {
  const { signal } = options
  const isStopped = (error: unknown): boolean => signal.aborted || hasCode(error, 'closed')
  try {
    return await retry(runtime, () => (signal.aborted ? Promise.reject(signal.reason) : operation()), {
      ...options,
      onFailure(error, attempt) {
        if (isStopped(error)) throw error
        return onFailure(error, attempt)
      },
    })
  } catch (error) {
    if (isStopped(error)) return undefined
    throw error
  }
}
