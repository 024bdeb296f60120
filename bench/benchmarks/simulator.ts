import { runSeed, type SeedReport } from '../../src/proof/simulation/run-seed.ts'
import { scenarioDefaults } from '../../src/proof/simulation/scenario-options.ts'
import { median } from '../measurement/median.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const SEEDS = { full: 500, normal: 100, quick: 10 } as const
/** The time limit for all seeds together. Fewer seeds run if it is reached. */
const SECONDS = { full: 300, normal: 60, quick: 10 } as const
/** Run before the clock starts, so that the compiler has seen the code. */
const WARM_UP_SEEDS = 3

interface Simulator {
  readonly nodes: number
  readonly operationsPerVirtualSecond: number
  readonly seeds: number
  readonly virtualSeconds: number
  readonly seconds: number
  /** The CPU time of the simulator's thread; less than `seconds` when the machine was busy with something else. */
  readonly cpuSeconds: number
  /** Virtual seconds per second of CPU time, which is the speed on an idle core. The goal is 100, and the stretch goal 500. */
  readonly timesRealTime: number
  /** The same for the median seed. */
  readonly medianTimesRealTime: number
  /** Per second of CPU time. */
  readonly eventsPerSecond: number
  /** Depends only on the code and the seeds, so it can be compared between machines. */
  readonly eventsPerVirtualSecond: number
  readonly operations: number
  /** Seeds that were not `valid`, so that a bug found by the benchmark is reported. */
  readonly notValid: readonly { readonly seed: number; readonly failure: string }[]
}

/**
 * Runs complete seeds of the standard scenario sequentially in one thread: five nodes, 100 operations per virtual
 * second, all faults and invariants enabled, and a final history check.
 */
export async function simulator(settings: Settings): Promise<Report> {
  for (let seed = 1; seed <= WARM_UP_SEEDS; seed++) runSeed(seed)
  const reports: SeedReport[] = []
  const ratios: number[] = []
  const beganMs = performance.now()
  const beganCpuMs = threadCpuMs()
  const deadlineMs = beganMs + (settings.seconds ?? SECONDS[settings.mode]) * 1_000
  const seeds = settings.rounds ?? SEEDS[settings.mode]
  for (let seed = 1; seed <= seeds && performance.now() < deadlineMs; seed++) {
    const seedBeganCpuMs = threadCpuMs()
    const report = runSeed(seed)
    ratios.push(report.virtualMs / (threadCpuMs() - seedBeganCpuMs))
    reports.push(report)
  }
  const cpuSeconds = (threadCpuMs() - beganCpuMs) / 1_000
  const found = summarize(reports, ratios, (performance.now() - beganMs) / 1_000, cpuSeconds)
  for (const { seed, failure } of found.notValid)
    settings.progress(`seed ${seed} is not valid: ${failure.split('\n', 1)[0]}`)
  return { benchmark: 'simulator', data: found, text: format(found) }
}

function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1_000
}

function summarize(
  reports: readonly SeedReport[],
  ratios: readonly number[],
  seconds: number,
  cpuSeconds: number,
): Simulator {
  const sum = (figure: (report: SeedReport) => number): number =>
    reports.reduce((total, report) => total + figure(report), 0)
  const virtualSeconds = sum(({ virtualMs }) => virtualMs) / 1_000
  return {
    nodes: scenarioDefaults.nodeCount,
    operationsPerVirtualSecond: scenarioDefaults.operationsPerSecond,
    seeds: reports.length,
    virtualSeconds,
    seconds,
    cpuSeconds,
    timesRealTime: virtualSeconds / cpuSeconds,
    medianTimesRealTime: median(ratios),
    eventsPerSecond: sum(({ events }) => events) / cpuSeconds,
    eventsPerVirtualSecond: sum(({ events }) => events) / virtualSeconds,
    operations: sum(({ operations }) => operations),
    notValid: reports
      .filter(({ verdict }) => verdict !== 'valid')
      .map(({ seed, verdict, failure }) => ({ seed, failure: failure ?? verdict })),
  }
}

const format = (found: Simulator): string =>
  formatTable(
    [
      { title: 'nodes', align: 'right' },
      { title: 'seeds', align: 'right' },
      { title: 'virtual s', align: 'right' },
      { title: 'real s', align: 'right' },
      { title: 'CPU s', align: 'right' },
      { title: '× real time', align: 'right' },
      { title: 'median seed', align: 'right' },
      { title: 'events per second', align: 'right' },
      { title: 'events per virtual s', align: 'right' },
      { title: 'calls per virtual s', align: 'right' },
      { title: 'not valid', align: 'right' },
    ],
    [
      [
        found.nodes,
        found.seeds,
        found.virtualSeconds,
        found.seconds,
        found.cpuSeconds,
        found.timesRealTime,
        found.medianTimesRealTime,
        found.eventsPerSecond,
        found.eventsPerVirtualSecond,
        found.operations / found.virtualSeconds,
        found.notValid.length,
      ].map(formatNumber),
    ],
  )
