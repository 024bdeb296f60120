import { countRange } from '../../../ports/key-value/count-rows.ts'
import type { ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { type FoundRun, newestRuns } from './find-runs.ts'
import { entryKey, positionOf } from './run-index.ts'

export type FailureQuery = ReadOptions & { readonly sinceMs: number }

/** Returns the runs that failed and were compensated, latest end first. Cancelled runs are left out. */
export async function findFailures(
  context: BlockContext,
  saga: string,
  { sinceMs, limit, ...call }: FailureQuery & { readonly limit: number },
): Promise<FoundRun[]> {
  const failures: FoundRun[] = []
  for await (const found of newestRuns(context, { saga, lists: ['failed'], limit, call })) {
    if (found.run.endedAt! < sinceMs) break
    if (failures.push(found) === limit) break
  }
  return failures
}

/** Counts the runs that `findFailures` returns. */
export async function countFailures(
  context: BlockContext,
  saga: string,
  { sinceMs, ...call }: FailureQuery,
): Promise<number> {
  const from = entryKey(saga, undefined, 'failed', positionOf(Math.max(0, sinceMs), ''))
  return countRange(context.store, { ...prefixRange(entryKey(saga, undefined, 'failed')), from }, call)
}

/** Whether a saga's ended runs are removed before `spanMs` has passed. Only its runs record its `keepMs`. */
export async function forgetsWithin(
  context: BlockContext,
  saga: string,
  spanMs: number,
  call: ReadOptions,
): Promise<boolean> {
  for (const list of ['failed', 'done'] as const)
    for await (const { run } of newestRuns(context, { saga, lists: [list], limit: 1, call })) {
      // A child is kept for as long as its parent.
      return run.parent === undefined && run.dueAt! - run.endedAt! < spanMs
    }
  return false
}
