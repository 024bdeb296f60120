import { errorDetails } from '../../../foundation/error-details.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import type { ClaimedSaga } from './claimed-saga.ts'
import { readRun } from './decode-rows.ts'
import { foundRun } from './find-runs.ts'
import { entriesOf, putEntry, putRun } from './run-index.ts'
import { enqueueSaga } from './saga-queues.ts'
import { NEVER, type RunRecord, rowKey } from './saga-rows.ts'

/**
 * Marks a saga as stuck without relying on its journal, which may be malformed. `run.retry()` resumes it once its rows
 * are repaired.
 */
export async function markStuck(
  { store, runtime }: BlockContext,
  { saga, id, claim, leave }: ClaimedSaga,
  error: unknown,
): Promise<void> {
  const key = rowKey(saga, 'run', id)
  const stored = await store.get(key)
  const position = { version: 0, phase: 'stuck', dueAt: NEVER } as const
  const operations: Operation[] = [...leave(), ...enqueueSaga(saga, id, position, runtime.clock.wallMs())]
  const run = stored.exists ? readableRun(stored) : undefined
  if (run !== undefined) {
    const phase = run.phase === 'undoing' ? 'undoing' : 'running'
    const stuck = { phase, reason: errorText(error), errorDetails: errorDetails(error, runtime) } as const
    const next: RunRecord = { ...run, phase: 'stuck', dueAt: NEVER, stuck }
    operations.push(...putRun(saga, id, next, run))
  } else if (stored.exists)
    operations.push(...entriesOf(saga, id, foundRun(saga, id, stored).run).map(putEntry))
  await store.commit({ comparisons: [claim], operations })
}

function readableRun(stored: { readonly value: Uint8Array }): RunRecord | undefined {
  try {
    return readRun(stored, 'the saga')
  } catch {
    // The error is not rethrown, because the caller already reports it. The malformed row is left unchanged, so that an
    // operator can repair it.
    return undefined
  }
}
