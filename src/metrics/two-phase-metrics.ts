import type { BlockContext } from '../blocks/core/block-context.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { oldestPendingAtMs } from '../sql/two-phase/inspect.ts'
import { gauge, type Metric } from './metric.ts'

const OLDEST = 'Age of the oldest unfinished two-phase transaction in the store.'

/** Metrics of unfinished two-phase commits. Empty if there are none. */
export async function twoPhaseMetrics(
  { store, runtime }: BlockContext,
  options: ReadOptions,
): Promise<Metric[]> {
  const oldestAtMs = await oldestPendingAtMs(store, options)
  if (oldestAtMs === undefined) return []
  const ageMs = Math.max(0, runtime.clock.wallMs() - oldestAtMs)
  return [gauge('dure_two_phase_oldest_seconds', OLDEST, ageMs / 1_000)]
}
