import { availableContenders } from '../contenders/available.ts'
import type { Contender } from '../contenders/contender.ts'
import type { Load, LoadResult, LoadRunner } from '../load/load.ts'
import { LoadGenerator } from '../load/load-generator.ts'
import { median } from '../measurement/median.ts'
import { type Comparison, formatComparison } from '../report/comparison.ts'
import { formatNumber } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

export const KEYS = { full: 100_000, normal: 100_000, quick: 5_000 } as const
const FILL_IN_FLIGHT = 256
const FILL_TIMEOUT_MS = 120_000
/** Before each round. */
const WARM_UP_MS = 1_000
/** JIT warm-up, once before the first round. */
const FIRST_WARM_UP_SECONDS = 10
const OPERATIONS_MAX = 2_000_000
const LENGTHS = {
  full: { rounds: 5, seconds: 5 },
  normal: { rounds: 3, seconds: 3 },
  quick: { rounds: 1, seconds: 1 },
} as const

/**
 * Measures writes and linearizable reads on etcd and Dure. Both keep running, and the load alternates between them at
 * each concurrency, so that a temporary slowdown of the machine affects both. Results are medians over the rounds.
 */
export async function speed(settings: Settings): Promise<Report> {
  const contenders = new Map(availableContenders(settings).map((contender) => [contender.name, contender]))
  const comparisons = await compareSpeed(contenders, settings)
  return { benchmark: 'speed', data: comparisons, text: formatComparison(comparisons) }
}

/** The same for any set of clusters, keyed by their names in the results. */
export async function compareSpeed(
  contenders: ReadonlyMap<string, Contender>,
  settings: Settings,
): Promise<readonly Comparison[]> {
  await using cleanup = new AsyncDisposableStack()
  for (const contender of contenders.values()) await startAndFill(contender, settings, cleanup)
  return await measureSpeed(contenders, settings)
}

/** Measures clusters that are running and filled, with one client process for each. */
export async function measureSpeed(
  contenders: ReadonlyMap<string, Contender>,
  settings: Settings,
): Promise<readonly Comparison[]> {
  await using cleanup = new AsyncDisposableStack()
  const generators = new Map<string, LoadGenerator>()
  for (const [name, contender] of contenders) {
    const generator = cleanup.use(await LoadGenerator.start(contender))
    generators.set(name, generator)
    if (settings.mode !== 'quick') await warmUp(generator, settings)
  }
  const comparisons: Comparison[] = []
  for (const operation of settings.operations) {
    for (const inFlight of settings.inFlight) {
      const results = await alternateRounds(generators, operation, inFlight, settings)
      comparisons.push({ operation, inFlight, results })
    }
  }
  return comparisons
}

/** Starts a cluster, which `cleanup` stops, and writes every key, so that all reads find a value. */
export async function startAndFill(
  contender: Contender,
  settings: Settings,
  cleanup: AsyncDisposableStack,
): Promise<void> {
  cleanup.defer(() => contender.stop())
  await contender.start()
  await using generator = await LoadGenerator.start(contender)
  const keys = KEYS[settings.mode]
  const load: Load = {
    operation: 'fill',
    inFlight: FILL_IN_FLIGHT,
    warmUpMs: 0,
    measureMs: FILL_TIMEOUT_MS,
    operationsMax: keys,
    keys,
    seed: 1,
  }
  const { operations, measuredMs, firstError } = await generator.run(load)
  if (operations < keys) {
    throw new Error(
      `${contender.name} took ${operations} of ${keys} keys in ${measuredMs} ms; first error: ${firstError}`,
    )
  }
  settings.progress(`${contender.name}: ${keys} keys in ${formatNumber(measuredMs / 1_000)} s`)
}

/** Runs each kind of call with many in flight, and then writes at the first measured load. */
async function warmUp(generator: LoadGenerator, settings: Settings): Promise<void> {
  const { operations, inFlight, warmUpSeconds = FIRST_WARM_UP_SECONDS } = settings
  const load = { warmUpMs: 0, operationsMax: OPERATIONS_MAX, keys: KEYS[settings.mode], seed: 0 }
  for (const operation of operations)
    await generator.run({ ...load, operation, inFlight: FILL_IN_FLIGHT, measureMs: WARM_UP_MS })
  await generator.run({ ...load, operation: 'put', inFlight: inFlight[0]!, measureMs: warmUpSeconds * 1_000 })
}

/** Runs one load on each cluster in turn, and returns the medians over the rounds. */
export async function alternateRounds(
  generators: ReadonlyMap<string, LoadRunner>,
  operation: 'put' | 'get',
  inFlight: number,
  settings: Settings,
): Promise<Comparison['results']> {
  const length = LENGTHS[settings.mode]
  const count = settings.rounds ?? length.rounds
  const collected = new Map<string, LoadResult[]>()
  for (let round = 0; round < count; round++) {
    for (const [name, generator] of generators) {
      const result = await generator.run({
        operation,
        inFlight,
        warmUpMs: WARM_UP_MS,
        measureMs: (settings.seconds ?? length.seconds) * 1_000,
        operationsMax: OPERATIONS_MAX,
        keys: KEYS[settings.mode],
        seed: round + 1,
      })
      settings.progress(describeRound(name, operation, inFlight, round, result))
      collected.set(name, [...(collected.get(name) ?? []), result])
    }
  }
  return Object.fromEntries([...collected].map(([name, results]) => [name, medians(results)]))
}

function describeRound(
  name: string,
  operation: string,
  inFlight: number,
  round: number,
  result: LoadResult,
): string {
  const errors = result.errors === 0 ? '' : `, ${result.errors} errors, the first: ${result.firstError}`
  return `${operation} × ${inFlight}, round ${round + 1}, ${name}: ${formatNumber(result.operationsPerSecond)}/s, p99 ${formatNumber(result.p99Ms)} ms${errors}`
}

/** Each figure's median over the rounds; errors are added up, so that none hides behind a median. */
function medians(results: readonly LoadResult[]): LoadResult {
  const of = (figure: (result: LoadResult) => number): number => median(results.map(figure))
  const ofKnown = (figure: (result: LoadResult) => number | undefined): number | undefined => {
    const known = results.map(figure).filter((value) => value !== undefined)
    return known.length === results.length ? median(known) : undefined
  }
  return {
    operations: of((result) => result.operations),
    measuredMs: of((result) => result.measuredMs),
    operationsPerSecond: of((result) => result.operationsPerSecond),
    p50Ms: of((result) => result.p50Ms),
    p99Ms: of((result) => result.p99Ms),
    maximumMs: of((result) => result.maximumMs),
    clientCpuMicrosecondsPerOperation: of((result) => result.clientCpuMicrosecondsPerOperation),
    serverCpuMicrosecondsPerOperation: ofKnown((result) => result.serverCpuMicrosecondsPerOperation),
    clientCores: of((result) => result.clientCores),
    serverCores: ofKnown((result) => result.serverCores),
    errors: results.reduce((sum, result) => sum + result.errors, 0),
    firstError: results.find((result) => result.firstError !== undefined)?.firstError,
  }
}
