import { type LockSummary, listLocks } from '../blocks/lock/inspect.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import type { Metric } from './metric.ts'

/** The read options for a metrics scrape. The row limit applies to locks and to elections separately. */
const READING = { consistency: 'eventual', timeoutMs: 1_000, limit: 10_000 } as const

const LOCKS = 'Lock holders and waiters. Every node reports the same value.'
const ELECTIONS = 'Election leaders and standby candidates. Every node reports the same value.'

/** Returns lock and election metrics from this node's replica of the store. Empty if the store cannot be read. */
export async function lockMetrics(store: KeyValueStore, nowMs: number): Promise<Metric[]> {
  try {
    const [locks, elections] = await Promise.all([
      listLocks(store, 'lock', READING),
      listLocks(store, 'election', READING),
    ])
    const waitingMs = locks.flatMap(({ waiters }) => waiters).map(({ since }) => nowMs - since)
    return [
      ...counts('dure_locks', LOCKS, locks),
      {
        name: 'dure_lock_longest_wait_seconds',
        help: 'The longest time that any current waiter has waited for a lock.',
        kind: 'gauge',
        value: Math.max(0, ...waitingMs) / 1_000,
      },
      ...counts('dure_elections', ELECTIONS, elections),
    ]
  } catch {
    return []
  }
}

const counts = (name: string, help: string, locks: readonly LockSummary[]): Metric[] =>
  (['holds', 'waits'] as const).map((state) => ({
    name,
    help,
    kind: 'gauge',
    value: locks.reduce((sum, lock) => sum + (state === 'holds' ? lock.holders : lock.waiters).length, 0),
    labels: { state },
  }))
