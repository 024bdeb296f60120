import { availableContenders } from '../contenders/available.ts'
import type { Contender } from '../contenders/contender.ts'
import { GeneratorGroup } from '../load/generator-group.ts'
import { type Comparison, formatComparison, type Goals } from '../report/comparison.ts'
import { formatNumber } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'
import { alternateRounds, KEYS, startAndFill } from './speed.ts'

export const PROCESSES = 16
export const PROCESS_GOALS: Goals = { put: new Map([[PROCESSES, 3]]), get: new Map([[PROCESSES, 5]]) }

/**
 * Each process compiles its own code, and V8 optimizes a function only after thousands of calls. With one call in flight
 * that would take minutes, so each process first makes this many calls of each kind with several in flight.
 */
const WARM_UP_CALLS = { quick: 100, normal: 8_000, full: 20_000 } as const
const WARM_UP_IN_FLIGHT = 8
const WARM_UP_MS_MAX = 180_000
/** The warm-up at the measured load, for each kind of call. */
const WARM_UP_SECONDS = { quick: 1, normal: 10, full: 20 } as const

/** Measures writes and linearizable reads from 16 client processes with one call in flight each, on etcd and Dure. */
export async function processes(settings: Settings): Promise<Report> {
  await using cleanup = new AsyncDisposableStack()
  const contenders = availableContenders(settings)
  for (const contender of contenders) await startAndFill(contender, settings, cleanup)
  const comparisons = await measureProcesses(contenders, settings)
  return { benchmark: 'processes', data: comparisons, text: formatComparison(comparisons, PROCESS_GOALS) }
}

/** Measures clusters that are running and filled. Both get the same warm-up, and the rounds alternate between them. */
export async function measureProcesses(
  contenders: readonly Contender[],
  settings: Settings,
): Promise<Comparison[]> {
  await using cleanup = new AsyncDisposableStack()
  const { mode, operations, warmUpSeconds = WARM_UP_SECONDS[mode] } = settings
  const load = { warmUpMs: 0, keys: KEYS[mode], seed: 0 }
  const groups = new Map<string, GeneratorGroup>()
  for (const contender of contenders) {
    const group = await GeneratorGroup.start(contender, PROCESSES, cleanup)
    groups.set(contender.name, group)
    for (const operation of operations) {
      const { operations: calls, measuredMs } = await group.run({
        ...load,
        operation,
        inFlight: PROCESSES * WARM_UP_IN_FLIGHT,
        measureMs: WARM_UP_MS_MAX,
        operationsMax: PROCESSES * WARM_UP_CALLS[mode],
      })
      settings.progress(
        `${operation}, warming up, ${contender.name}: ${formatNumber(calls)} calls in ${formatNumber(measuredMs / 1_000)} s`,
      )
    }
  }
  const comparisons: Comparison[] = []
  for (const operation of operations) {
    const steady = {
      ...load,
      operation,
      inFlight: PROCESSES,
      measureMs: warmUpSeconds * 1_000,
      operationsMax: Number.MAX_SAFE_INTEGER,
    }
    for (const group of groups.values()) await group.run(steady)
    const results = await alternateRounds(groups, operation, PROCESSES, settings)
    comparisons.push({ operation, inFlight: PROCESSES, results })
  }
  return comparisons
}
