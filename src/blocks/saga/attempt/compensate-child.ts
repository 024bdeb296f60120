import type { BlockContext } from '../../core/block-context.ts'
import { rangeOfRow } from '../../core/rows/await-row.ts'
import { waitForChange } from '../../core/rows/wait-for-change.ts'
import { cancelSaga } from '../storage/cancel-run.ts'
import { readRun } from '../storage/decode-rows.ts'
import type { Journal } from '../storage/journal.ts'
import { NEVER, rowKey } from '../storage/saga-rows.ts'
import { findChild, hasChildEnded } from './find-child.ts'

/**
 * How long a parent saga waits in its worker for a cancelled child to finish compensating. The wait is short because it
 * occupies a concurrency slot. After it, the parent is suspended and checks again with backoff.
 */
const WAIT_MS = 500

/**
 * Thrown by the compensation of `steps.call` while the child saga has not finished compensating, so that the parent
 * retries. It is not logged, because the child reports its own failures.
 */
export class ChildNotCompensated extends Error {
  readonly #brand = true
  /** Whether the child no longer exists, so that no retry can succeed. */
  isRemoved = false
  /** Whether the child continues without an operator, so that its parent may wait for any length of time. */
  willContinue = false

  /** Tests whether a thrown value is this error. Unlike `instanceof`, it does not throw for a revoked proxy. */
  static is(thrown: unknown): thrown is ChildNotCompensated {
    return typeof thrown === 'object' && thrown !== null && #brand in thrown
  }
}

/**
 * Cancels a child saga, and waits briefly for its compensation. Throws `ChildNotCompensated` if that has not finished,
 * so that the caller retries later.
 */
export async function compensateChild(
  context: BlockContext,
  journal: Journal,
  { saga, step }: { readonly saga: string; readonly step: string },
): Promise<void> {
  const { store, runtime } = context
  const { id, exists } = await findChild(store, journal, { saga, step })
  const name = `the saga ${saga}/${id}`
  if (!exists) {
    if (!hasChildEnded(journal, step) || 'failed' in (journal.steps.get(step)!.end ?? {})) return
    const message = `${name} was removed after it had ended: compensate it by hand, then skip the step ${step}`
    throw Object.assign(new ChildNotCompensated(message), { isRemoved: true })
  }
  const key = rowKey(saga, 'run', id)
  const cancelledAt = journal.run.phase === 'undoing' ? journal.run.stoppedAt : undefined
  const isNew = await cancelSaga(context, saga, id, 'its parent saga is being compensated', { cancelledAt })
  const untilMs = runtime.clock.monotonicMs() + (isNew ? WAIT_MS : 0)
  for (;;) {
    const from = await store.cursor()
    const stored = await store.get(key)
    if (!stored.exists) return
    const { phase, dueAt, stuck, parent } = readRun(stored, name)
    // Before a step is repeated, its child must have reported its end, or that would pass for the end of the next one.
    if (phase === 'undone' && (parent === undefined || journal.run.phase === 'undoing')) return
    const isSuspended = dueAt > runtime.clock.wallMs() + WAIT_MS
    if (isSuspended || runtime.clock.monotonicMs() >= untilMs) {
      const message = `${name} is not compensated yet: it is ${phase}${stuck ? ` (${stuck.reason})` : ''}`
      const willContinue = phase !== 'stuck' || dueAt !== NEVER
      throw Object.assign(new ChildNotCompensated(message), { willContinue })
    }
    const waitMs = untilMs - runtime.clock.monotonicMs()
    await waitForChange(context, rangeOfRow(key), { from, waitMs, signal: new AbortController().signal })
  }
}
