import { availableParallelism } from 'node:os'
import { extname } from 'node:path'
import type { SeedReport } from '../../proof/simulation/run-seed.ts'
import type { ScenarioOptions } from '../../proof/simulation/scenario-options.ts'
import { runOnThreads } from '../../proof/threads/run-on-threads.ts'
import type { SeedJob } from './seed-worker.ts'

/** The worker is a `.ts` file in the repository, and a `.js` file in the published package. */
const worker = new URL(`./seed-worker${extname(import.meta.url)}`, import.meta.url)

/**
 * Runs seeds on all cores, and reports each as it finishes, in any order. Seeds are independent, so the number of
 * threads does not affect the results.
 */
export function runSeeds(
  seeds: Iterable<number>,
  options: ScenarioOptions,
  {
    jobs = availableParallelism(),
    signal,
    onReport,
  }: {
    readonly jobs?: number
    readonly signal?: AbortSignal
    readonly onReport: (report: SeedReport) => void
  },
): Promise<void> {
  const waiting = seeds[Symbol.iterator]()
  return runOnThreads<SeedJob, SeedReport>(worker, {
    threads: jobs,
    next: () => {
      const { done, value: seed } = waiting.next()
      return done ? undefined : { seed, options }
    },
    onAnswer: (report) => {
      onReport(report)
      return true
    },
    signal,
  })
}
