import { type BlockContext, pause, pollTimers } from '../../core/block-context.ts'
import { unpackOverflows } from '../storage/repair-index.ts'
import type { SagaDefinition } from './saga-definition.ts'
import { SagaTask } from './saga-task.ts'

/** Lists are complete meanwhile, so the interval only bounds how many overflow rows they read. */
const POLL_INTERVAL_MS = 30_000

/** Moves the entries of the saga's overflow rows into its index, until `signal` fires. */
export function keepUnpackingOverflows(
  context: BlockContext,
  definition: SagaDefinition,
  signal: AbortSignal,
): Promise<void> {
  return new SagaTask(context, definition, 'index its runs').loop(signal, async () => {
    await pause(pollTimers(context.runtime), POLL_INTERVAL_MS, signal)
    if (!signal.aborted) await unpackOverflows(context.store, definition.name, { signal })
  })
}
