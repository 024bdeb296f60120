import type { FaultKind } from '../chaos/nemesis/cluster-under-test.ts'
import type { EngineName } from '../clusters/engines/tested-engine.ts'
import type { Workload } from '../workloads/workload.ts'

/** The user's options for one run. */
export interface TestPlan {
  readonly name: string
  readonly workload: Workload
  readonly engine: EngineName
  readonly endpoints?: readonly string[]
  /** The directory with the certificates of nodes and clients. */
  readonly certificates?: string
  readonly nodes: number
  readonly workers: number
  /** The total calls per second of all workers. */
  readonly ratePerSecond: number
  readonly timeLimitMs: number
  /** The timeout of one call. */
  readonly timeoutMs: number
  readonly faultKinds: readonly FaultKind[]
  readonly faultIntervalMs: number
  readonly seed: number
  /** The directory in which runs are recorded. */
  readonly store: string
}

/** A command that repeats the run with the same load and faults, although the timing will differ. */
export function replayCommand(plan: TestPlan): string {
  const { workload, engine, endpoints, faultKinds, store } = plan
  const words: readonly (readonly [name: string, value: string | number, isUsual: boolean])[] = [
    ['--workload', workload.name, false],
    ['--engine', engine, engine === 'embedded'],
    ['--endpoints', endpoints?.join(',') ?? '', endpoints === undefined],
    ['--certificates', plan.certificates ?? '', plan.certificates === undefined],
    ['--nodes', plan.nodes, endpoints !== undefined],
    ['--time-limit', plan.timeLimitMs / 1_000, false],
    ['--rate', plan.ratePerSecond, plan.ratePerSecond === defaults.ratePerSecond],
    ['--concurrency', plan.workers, plan.workers === defaults.workers],
    ['--timeout-ms', plan.timeoutMs, plan.timeoutMs === defaults.timeoutMs],
    ['--nemesis', faultKinds.length === 0 ? 'none' : faultKinds.join(','), false],
    [
      '--nemesis-interval',
      plan.faultIntervalMs / 1_000,
      faultKinds.length === 0 || plan.faultIntervalMs === defaultFaultIntervalMs(plan.timeLimitMs),
    ],
    ['--seed', plan.seed, false],
    ['--name', plan.name, plan.name === defaultName(workload, engine)],
    ['--store', store, store === defaults.store],
  ]
  const said = words.flatMap(([name, value, isUsual]) => (isUsual ? [] : [`${name} ${value}`]))
  return `dure test ${said.join(' ')}`
}

export const defaultName = (workload: Workload, engine: EngineName): string => `${workload.name}-${engine}`

/**
 * The default fault interval, which sets both how long a fault lasts and the pause before the next one. Short runs get
 * a shorter interval, so that each kind of fault can begin and end within the run.
 */
export const defaultFaultIntervalMs = (timeLimitMs: number): number =>
  Math.min(defaults.faultIntervalMs, timeLimitMs / INTERVALS_PER_RUN)

const INTERVALS_PER_RUN = 5

export const defaults = {
  nodes: 5,
  workers: 10,
  ratePerSecond: 100,
  timeLimitMs: 60_000,
  timeoutMs: 5_000,
  faultKinds: ['kill', 'pause', 'partition'] as readonly FaultKind[],
  faultIntervalMs: 5_000,
  store: 'store',
} as const
