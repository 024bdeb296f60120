import { utf8 } from '../../../foundation/bytes.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { enqueue } from '../../queue/job-moves.ts'
import { usedIdQueueOf } from './saga-queues.ts'
import { type RunRecord, rowKey } from './saga-rows.ts'

// The idempotency records of a run's steps can outlive the run. For that long, a marker tells the next run with this
// id to scope its keys (`attempt/step-keys.ts`).

/** The retention of idempotency records, except for the ids of jobs and sagas, and the keys of messages. */
export const DAY_MS = 24 * 60 * 60_000
const TARGETS_MAX = 100

/** Adds the targets to which steps have passed their keys during the current claim. */
export function withKeyTargets(run: RunRecord, targets: ReadonlySet<string>): RunRecord {
  if (targets.size === 0) return run
  return { ...run, keyTargets: [...new Set([...(run.keyTargets ?? []), ...targets])].slice(-TARGETS_MAX) }
}

/** Returns the writes that mark the id of a removed run as used, if its keys may still be stored. */
export async function markUsedId(
  context: BlockContext,
  saga: string,
  id: string,
  run: RunRecord,
): Promise<Operation[]> {
  if (run.isIdReused || run.keyTargets === undefined) return []
  const marker = { kind: 'put', key: rowKey(saga, 'used', id), value: utf8('{}') } as const
  const check = await nextCheck(context, saga, id, run.keyTargets)
  if (check !== undefined) return [marker, ...check]
  // The second day allows for clock skew.
  return context.runtime.clock.wallMs() < run.endedAt! + 2 * DAY_MS ? [{ ...marker, ttlMs: DAY_MS }] : []
}

/** While a job or saga has one of the run's keys, returns the writes that schedule another check in a day. */
export async function nextCheck(
  { store, runtime }: BlockContext,
  saga: string,
  id: string,
  keyTargets: readonly string[],
): Promise<Operation[] | undefined> {
  for (const prefix of keyTargets.filter((target) => target.startsWith('+'))) {
    for await (const _ of store.range(prefixRange(utf8(prefix)), { limit: 1, valueBytesMax: 0 })) {
      const addedAt = Math.ceil(runtime.clock.wallMs())
      const data = utf8(JSON.stringify(keyTargets))
      return enqueue(usedIdQueueOf(saga), {
        id,
        addedAt,
        dueAt: addedAt + DAY_MS,
        begun: 0,
        priority: 0,
        data,
      })
    }
  }
  return undefined
}
