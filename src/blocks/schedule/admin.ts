import { utf8 } from '../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore, Operation } from '../../ports/key-value/key-value-store.ts'
import { checkLockName } from '../lock/lock-name.ts'
import { RUNS_KEPT, rowKey } from './schedule-rows.ts'

/**
 * How long the tombstone of a removed schedule is kept. Processes that run the schedule normally see it within seconds,
 * but one behind a network partition may see it much later.
 */
const TOMBSTONE_MS = 7 * 24 * 60 * 60_000

export const checkScheduleName = (name: string): void => checkLockName('schedule', name)

/**
 * Deletes the state and the history of a schedule, and writes a tombstone that stops the processes which run it.
 * Returns false if the schedule had no state.
 */
export async function removeSchedule(
  store: KeyValueStore,
  name: string,
  options?: CallOptions,
): Promise<boolean> {
  const runs = Array.from({ length: RUNS_KEPT }, (_, slot) => rowKey(name, 'run', String(slot)))
  const operations: Operation[] = [
    ...[rowKey(name, 'next'), ...runs].map((key) => ({ kind: 'delete' as const, key })),
    { kind: 'put', key: rowKey(name, 'removed'), value: utf8('{}'), ttlMs: TOMBSTONE_MS },
  ]
  const result = await store.commit({ operations }, options)
  return result.committed && result.existed[0] === true
}
