import type { Tuning } from '../contenders/job-queues.ts'
import { type SteadySetup, SteadySystem } from '../load/steady-system.ts'
import { formatSteadyResults, type SteadyResult } from '../report/steady-results.ts'
import { formatNumber } from '../report/table.ts'
import { CannotRun, type Report, type Settings, type SteadyRow } from './benchmark.ts'

/** A warm-up outlasts Dure's `keepMs`, so that results expire throughout the measurement. */
const LENGTHS = {
  quick: { rounds: 1, seconds: 1, warmUpMs: 500, snapshotJobs: 1_000, keyedJobs: 1_000, keys: 100 },
  normal: { rounds: 3, seconds: 10, warmUpMs: 6_000, snapshotJobs: 60_000, keyedJobs: 20_000, keys: 1_000 },
  full: { rounds: 7, seconds: 20, warmUpMs: 10_000, snapshotJobs: 60_000, keyedJobs: 20_000, keys: 1_000 },
} as const
/** A drain of busy keys handles many more jobs a second, so it needs only this share of a round's length. */
const DRAIN_SHARE = 0.3
/** The same for a backlog without keys. */
const BACKLOG_SHARE = 0.2
const QUICK_BACKLOG_JOBS = 1_000

const SYSTEMS = {
  Dure: { library: 'Dure', processes: 4 },
  'Dure, 16 processes': { library: 'Dure', processes: 16 },
  'pg-boss': { library: 'pg-boss', processes: 4 },
  'pg-boss, tuned': { library: 'pg-boss', processes: 4 },
  'pg-boss, polling': { library: 'pg-boss', processes: 4 },
  'pg-boss, notified': { library: 'pg-boss', processes: 4, isNotified: true },
  'graphile-worker': { library: 'graphile-worker', processes: 4 },
  'graphile-worker, tuned': { library: 'graphile-worker', processes: 4 },
} as const satisfies Record<string, SteadySetup>
export type SteadySystemName = keyof typeof SYSTEMS

export const isTuned = (system: SteadySystemName): boolean => system.endsWith(', tuned')

/** Jobs without keys, which one worker process drains. */
interface Backlog {
  readonly jobs: number
  readonly usual: Tuning
  /** The settings of the systems that are called tuned. */
  readonly tuned: Tuning
}

interface SteadyLoad {
  readonly name: string
  /** The first is compared with the others. */
  readonly systems: readonly SteadySystemName[]
  /** Without a rate of arrivals, the load is a drain: of `backlog`, or else of jobs with keys. */
  readonly perSecond?: number
  readonly backlog?: Backlog
  readonly hasSnapshot?: boolean
  /** Whether the arrivals have keys, of which one job each runs at a time. */
  readonly hasKeys?: boolean
  /** Whether the backlog has many keys whose jobs are adjacent, instead of a few busy keys. */
  readonly isAdjacent?: boolean
}

const ALL = ['Dure', 'pg-boss, polling', 'pg-boss, notified', 'graphile-worker'] as const
const WITH_KEYS = ['Dure', 'pg-boss, polling', 'graphile-worker'] as const
const WITH_TUNED = ['Dure', 'pg-boss', 'graphile-worker', 'pg-boss, tuned', 'graphile-worker, tuned'] as const
const SHORT_JOBS = { concurrency: 10, jobMs: 1 }

export const STEADY_LOADS: Readonly<Record<SteadyRow, SteadyLoad>> = {
  arrivals: { name: '20 jobs/s', systems: ALL, perSecond: 20 },
  'keyed-arrivals': { name: '20 keyed jobs/s', systems: WITH_KEYS, perSecond: 20, hasKeys: true },
  'many-workers': { name: '20 jobs/s, 16 processes', systems: ['Dure, 16 processes', 'Dure'], perSecond: 20 },
  snapshot: { name: '20 jobs/s beside a snapshot', systems: ALL, perSecond: 20, hasSnapshot: true },
  'high-rate': { name: '200 jobs/s', systems: ALL, perSecond: 200 },
  'busy-keys': { name: 'drain ten busy keys', systems: WITH_KEYS },
  'adjacent-keys': { name: 'drain keys with adjacent jobs', systems: WITH_KEYS, isAdjacent: true },
  defaults: {
    name: 'drain with default settings',
    systems: WITH_TUNED,
    backlog: { jobs: 20_000, usual: 'defaults', tuned: 'throughput' },
  },
  'short-jobs': {
    name: 'drain jobs of 1 ms, concurrency 10',
    systems: WITH_TUNED,
    backlog: {
      jobs: 15_000,
      usual: { ...SHORT_JOBS, isBatched: false },
      tuned: { ...SHORT_JOBS, isBatched: true },
    },
  },
}

/** The load of most applications: a few jobs a second, and many workers that wait. */
export async function postgresSteady(settings: Settings): Promise<Report> {
  const results = await measureSteadyLoads(settings.steadyRows, settings)
  return { benchmark: 'postgres-steady', data: results, text: formatSteadyResults(results) }
}

export async function measureSteadyLoads(
  rows: readonly SteadyRow[],
  settings: Settings,
): Promise<SteadyResult[]> {
  if (process.platform !== 'linux')
    throw new CannotRun("the server's CPU time is read from /proc, which needs Linux")
  const results: SteadyResult[] = []
  for (const row of rows) results.push(...(await measureLoad(STEADY_LOADS[row], settings)))
  return results
}

async function measureLoad(load: SteadyLoad, settings: Settings): Promise<SteadyResult[]> {
  const { name, perSecond, backlog } = load
  const lengths = LENGTHS[settings.mode]
  const measureMs = 1_000 * (settings.seconds ?? lengths.seconds)
  const keys = load.hasKeys ? lengths.keys : undefined
  const drain = (system: SteadySystemName, running: SteadySystem): Promise<number> => {
    if (load.isAdjacent) return running.drainAdjacentKeys(lengths.keys, measureMs)
    if (backlog === undefined) return running.drainBusyKeys(lengths.keyedJobs, DRAIN_SHARE * measureMs)
    return running.drain(settings.mode === 'quick' ? QUICK_BACKLOG_JOBS : backlog.jobs, {
      tuning: isTuned(system) ? backlog.tuned : backlog.usual,
      drainMsMax: BACKLOG_SHARE * measureMs,
    })
  }
  const measure = async (system: SteadySystemName, running: SteadySystem, seed: number) =>
    perSecond === undefined
      ? { perSecond: await drain(system, running) }
      : running.measure({ perSecond, warmUpMs: lengths.warmUpMs, measureMs, seed, keys })

  await using cleanup = new AsyncDisposableStack()
  const sides = []
  for (const system of load.systems) {
    const running = await SteadySystem.start(
      { ...SYSTEMS[system], ...(backlog && { processes: 1 }) },
      cleanup,
    )
    if (load.hasSnapshot) await running.holdSnapshot(lengths.snapshotJobs, cleanup)
    // A drain has no warm-up of its own, so its first round is discarded.
    if (perSecond === undefined) await measure(system, running, 0)
    settings.progress(`${name}, ${system}: ready`)
    sides.push({ system, running, rounds: [] as SteadyResult['rounds'][number][] })
  }
  for (let round = 1; round <= (settings.rounds ?? lengths.rounds); round++) {
    // The order alternates, so that a drift in the machine's speed favours no system.
    for (const { system, running, rounds } of round % 2 === 1 ? sides : sides.toReversed()) {
      const figures = await measure(system, running, round)
      rounds.push(figures)
      const listed = Object.entries(figures).map(([figure, value]) => `${figure} ${formatNumber(value)}`)
      settings.progress(`${name}, round ${round}, ${system}: ${listed.join(', ')}`)
    }
  }
  return sides.map(({ system, rounds }) => ({ load: name, system, rounds }))
}
