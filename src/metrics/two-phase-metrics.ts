import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { oldestPendingAtMs } from '../sql/two-phase/inspect.ts'
import type { Metric } from './metric.ts'

const ROWS_MAX = 1_000
const READING = { consistency: 'eventual', timeoutMs: 1_000 } as const
const OLDEST = `Age of the oldest unfinished two-phase transaction in the store, among the first ${ROWS_MAX}. Every node reports the same value.`

/** Metrics of unfinished two-phase commits. Empty if there are none, or while this node cannot read the store. */
export async function twoPhaseMetrics(store: KeyValueStore, nowMs: number): Promise<Metric[]> {
  const oldestAtMs = await oldestPendingAtMs(store, ROWS_MAX, READING).catch(() => undefined)
  if (oldestAtMs === undefined) return []
  return [
    {
      name: 'dure_two_phase_oldest_seconds',
      help: OLDEST,
      kind: 'gauge',
      value: Math.max(0, nowMs - oldestAtMs) / 1_000,
    },
  ]
}
