import { DureError, type Outcome } from '../../foundation/errors.ts'
import type { BlockRuntime } from '../core/block-context.ts'
import type { CallContext } from './call-context.ts'

/**
 * Returns the result of `work`, unless the deadline of the call passes first. Then it aborts the call, and rejects with
 * a `timeout` error whose message starts with `what`.
 */
export function withDeadline<Value>(
  runtime: BlockRuntime,
  context: CallContext,
  what: string,
  work: Promise<Value>,
  outcome: Outcome = 'unknown',
): Promise<Value> {
  return new Promise((resolve, reject) => {
    const timer = runtime.timer(context.leftMs, () => {
      const error = new DureError('timeout', `${what} in time`, { outcome, retryable: true })
      context.abort(error)
      reject(error)
    })
    work.then(
      (value) => {
        timer.cancel()
        resolve(value)
      },
      (error: unknown) => {
        timer.cancel()
        reject(error)
      },
    )
  })
}

export const noTimeLeft = (name: string): DureError =>
  new DureError('timeout', `${name} was not called, because the caller's deadline had already passed`, {
    retryable: true,
  })
