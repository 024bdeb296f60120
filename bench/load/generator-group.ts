import type { Contender } from '../contenders/contender.ts'
import { Histogram } from '../measurement/histogram.ts'
import { median } from '../measurement/median.ts'
import type { Load, LoadResult, LoadRunner } from './load.ts'
import { LoadGenerator } from './load-generator.ts'

/** Several client processes that run one load together. They share its calls in flight and its limit of calls equally. */
export class GeneratorGroup implements LoadRunner {
  readonly #generators: readonly Pick<LoadGenerator, 'run'>[]

  constructor(generators: readonly Pick<LoadGenerator, 'run'>[]) {
    this.#generators = generators
  }

  /** Starts the processes, which `cleanup` stops. */
  static async start(
    contender: Contender,
    processes: number,
    cleanup: AsyncDisposableStack,
  ): Promise<GeneratorGroup> {
    const generators: LoadGenerator[] = []
    // One at a time, so that loading their code does not starve the servers into an election.
    while (generators.length < processes) generators.push(cleanup.use(await LoadGenerator.start(contender)))
    return new GeneratorGroup(generators)
  }

  /** Percentiles are those of all calls together, from the merged histograms of the processes. */
  async run(load: Load): Promise<LoadResult> {
    const count = this.#generators.length
    if (load.inFlight % count !== 0)
      throw new RangeError(`${load.inFlight} calls in flight cannot be shared equally by ${count} processes`)
    const share = {
      ...load,
      inFlight: load.inFlight / count,
      operationsMax: Math.ceil(load.operationsMax / count),
    }
    const latencies = new Histogram()
    // Each process has its own seed, because all would otherwise use the same keys in the same order.
    const results = await Promise.all(
      this.#generators.map((generator, i) =>
        generator.run({ ...share, seed: load.seed * count + i }, latencies),
      ),
    )
    const sum = (figure: (result: LoadResult) => number): number =>
      results.reduce((total, result) => total + figure(result), 0)
    const operationsPerSecond = sum((result) => result.operationsPerSecond)
    const microsecondsPerOperation = (cores: number): number =>
      operationsPerSecond === 0 ? 0 : (cores * 1e6) / operationsPerSecond
    const clientCores = sum((result) => result.clientCores)
    // Every process observes the same servers.
    const { serverCores } = results[0]!
    return {
      operations: sum((result) => result.operations),
      measuredMs: median(results.map((result) => result.measuredMs)),
      operationsPerSecond,
      p50Ms: latencies.percentile(50),
      p99Ms: latencies.percentile(99),
      maximumMs: latencies.maximumMs,
      clientCpuMicrosecondsPerOperation: microsecondsPerOperation(clientCores),
      serverCpuMicrosecondsPerOperation:
        serverCores === undefined ? undefined : microsecondsPerOperation(serverCores),
      clientCores,
      serverCores,
      errors: sum((result) => result.errors),
      firstError: results.find((result) => result.firstError !== undefined)?.firstError,
    }
  }
}
