import type { BlockContext } from '../blocks/core/block-context.ts'
import { type LockSummary, listLocks } from '../blocks/lock/inspect.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { gauge, type Metric } from './metric.ts'

const LOCKS = 'Lock holders and waiters.'
const ELECTIONS = 'Election leaders and standby candidates.'
const LONGEST = 'The longest time that any current waiter has waited for a lock.'

export async function lockMetrics({ store, runtime }: BlockContext, options: ReadOptions): Promise<Metric[]> {
  const [locks, elections] = await Promise.all([
    listLocks(store, 'lock', options),
    listLocks(store, 'election', options),
  ])
  const nowMs = runtime.clock.wallMs()
  const longestMs = locks
    .flatMap(({ waiters }) => waiters)
    .reduce((ms, { since }) => Math.max(ms, nowMs - since), 0)
  return [
    ...counts('dure_locks', LOCKS, locks),
    gauge('dure_lock_longest_wait_seconds', LONGEST, longestMs / 1_000),
    ...counts('dure_elections', ELECTIONS, elections),
  ]
}

const counts = (name: string, help: string, locks: readonly LockSummary[]): Metric[] =>
  (['holds', 'waits'] as const).map((state) => ({
    name,
    help,
    kind: 'gauge',
    value: locks.reduce((sum, lock) => sum + (state === 'holds' ? lock.holders : lock.waiters).length, 0),
    labels: { state },
  }))
