import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { decisions } from '../../sql/two-phase/decision-rows.ts'
import type { Metric } from './metric.ts'

const ROWS_MAX = 1_000
const READING = { consistency: 'eventual', timeoutMs: 1_000 } as const
const OLDEST = `Age of the oldest transaction over several databases that the store knows as unfinished, among the first ${ROWS_MAX}. Every node tells the same.`

/** Nothing while no transaction is unfinished, or this node cannot read yet. */
export async function twoPhaseMetrics(store: KeyValueStore, nowMs: number): Promise<Metric[]> {
  const agesMs: number[] = []
  try {
    for await (const { decision } of decisions(store, READING)) {
      if (agesMs.push(nowMs - decision.atMs) === ROWS_MAX) break
    }
  } catch {
    return []
  }
  if (agesMs.length === 0) return []
  return [
    {
      name: 'dure_two_phase_oldest_seconds',
      help: OLDEST,
      kind: 'gauge',
      value: Math.max(0, ...agesMs) / 1_000,
    },
  ]
}
