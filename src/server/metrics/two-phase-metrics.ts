import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { oldestPendingAtMs } from '../../sql/two-phase/inspect.ts'
import type { Metric } from './metric.ts'

const ROWS_MAX = 1_000
const READING = { consistency: 'eventual', timeoutMs: 1_000 } as const
const OLDEST = `Age of the oldest transaction over several databases that the store knows as unfinished, among the first ${ROWS_MAX}. Every node tells the same.`

/** Nothing while no transaction is unfinished, or this node cannot read yet. */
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
