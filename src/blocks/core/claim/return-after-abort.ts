import type { BlockContext } from '../block-context.ts'
import { logOf } from '../monitor.ts'

/**
 * Decides whether to store the result of a handler that has seen its claim lost and has returned, and logs the decision.
 * Such a handler may have stopped early.
 *
 * Recovery waits for a handler on the assumption that it will finish its work, so a handler that has delayed recovery
 * forfeits its result. Other results are stored: a handler that blocks the event loop loses its lease in every attempt,
 * and could otherwise never finish.
 */
export function acceptsReturnAfterAbort(
  context: BlockContext,
  { hasDelayedRecovery = false }: { readonly hasDelayedRecovery?: boolean },
  work: { readonly where: string } & ({ readonly job: string } | { readonly step: string }),
): boolean {
  const name = 'job' in work ? `job ${work.job}` : `the step ${work.step}`
  const effect = hasDelayedRecovery
    ? 'Its result is discarded, because it may have stopped early'
    : 'It counts as finished if its result can still be stored, so check its work'
  logOf(context).warn(
    { event: 'returned-after-abort', ...work },
    `${work.where}: the handler of ${name} returned after a lost lease had aborted its signal. ${effect}. To stop early, call signal.throwIfAborted() instead of returning`,
  )
  return !hasDelayedRecovery
}
