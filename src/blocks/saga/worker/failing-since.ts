import type { BlockContext } from '../../core/block-context.ts'
import { FailurePolicy } from '../../core/failure-policy.ts'
import type { ClaimedSaga } from '../storage/claimed-saga.ts'

/**
 * Returns the time from which the retries of a run's function or replay count. As for a step, it excludes a pause between
 * `dueAt` and the current attempt.
 */
export function failingSinceMs(
  context: BlockContext,
  { saga, id }: ClaimedSaga,
  { sinceMs, dueAt }: { readonly sinceMs: number; readonly dueAt?: number | undefined },
): number {
  const nowMs = context.runtime.clock.wallMs()
  const policy = new FailurePolicy(context, { kind: 'step', where: `saga ${saga}/${id}` }, {})
  return policy.afterWait({ failedAt: sinceMs }, dueAt ?? nowMs, nowMs).failedAt
}
