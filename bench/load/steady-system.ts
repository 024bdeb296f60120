import pg from 'pg'
import { pause } from '../../src/proof/clusters/wait-for.ts'
import { connectJobQueues } from '../contenders/connect-job-queues.ts'
import { type FixedTuning, JOB, type JobTarget } from '../contenders/job-queues.ts'
import { execute } from '../contenders/postgres/execute.ts'
import { postmasterPid, startPostgres } from '../contenders/postgres/start-postgres.ts'
import { treeCpuTimeMs } from '../measurement/cpu-time.ts'
import { Histogram } from '../measurement/histogram.ts'
import { machineTimeMs } from './counting-worker.ts'
import { type BacklogOptions, JOBS_PER_KEY, JobLoads } from './job-loads.ts'
import { LoadGenerator } from './load-generator.ts'

const QUEUES = Array.from({ length: 10 }, (_, n) => `steady${n}`)
/** Dure's results expire as fast as they arrive after `keepMs`, as they do after an hour by default. */
const STEADY: FixedTuning = { concurrency: 5, jobMs: 50, keepMs: 5_000 }
const AGEING: FixedTuning = { concurrency: 50, keepMs: STEADY.keepMs }
const BUSY_KEYS = 10
/**
 * The keys limit every library to ten claimed jobs. graphile-worker gets fewer slots, because each idle one would poll
 * the backlog.
 */
const KEYED_CONCURRENCY = { Dure: 20, 'pg-boss': 20, 'graphile-worker': 5 }
/** If all processes loaded their library at once, they could exceed the timeout of an order. */
const STARTS_IN_FLIGHT = 3
const START_MS_MAX = 300_000
const PROGRESS_INTERVAL_MS = 100

export interface SteadySetup {
  readonly library: 'Dure' | 'pg-boss' | 'graphile-worker'
  readonly processes: number
  /** Whether pg-boss waits for notifications instead of polling. The other libraries always do. */
  readonly isNotified?: boolean
}

type SteadyTarget = JobTarget & Pick<SteadySetup, 'library'>

export interface SteadyRound {
  readonly perSecond: number
  readonly warmUpMs: number
  readonly measureMs: number
  /** Systems that get the same seed get the same arrivals. */
  readonly seed: number
  /** If set, each job has one of this many keys, and one job of each key runs at a time. */
  readonly keys?: number | undefined
}

/** The costs of one job, and the time from the call that adds a job to its handler's call. */
export interface SteadyFigures {
  readonly statements: number
  readonly databaseCpuMs: number
  readonly p50Ms: number
  readonly p99Ms: number
}

/** One job library with a PostgreSQL server, a producer process and worker processes of its own. Needs `/proc`. */
export class SteadySystem {
  readonly #target: SteadyTarget
  readonly #tuning: FixedTuning
  readonly #serverPid: number
  readonly #producer: LoadGenerator
  readonly #workers: readonly LoadGenerator[]
  #drainCount = 0

  /** `cleanup` stops the server and the processes. */
  static async start(setup: SteadySetup, cleanup: AsyncDisposableStack): Promise<SteadySystem> {
    const url = cleanup.use(await startPostgres()).urls[0]!
    const target = { library: setup.library, url }
    const tuning = { ...STEADY, isNotified: setup.isNotified }
    {
      await using queues = await connectJobQueues(target)
      for (const queue of QUEUES) await queues.create(queue, tuning)
    }
    const processes: LoadGenerator[] = []
    const startProcess = async () => processes.push(cleanup.use(await LoadGenerator.startJobs(target)))
    for (let left = 1 + setup.processes; left > 0; left -= STARTS_IN_FLIGHT)
      await Promise.all(Array.from({ length: Math.min(left, STARTS_IN_FLIGHT) }, startProcess))
    return new SteadySystem(target, tuning, await postmasterPid(url), processes)
  }

  private constructor(
    target: SteadyTarget,
    tuning: FixedTuning,
    serverPid: number,
    [producer, ...workers]: readonly LoadGenerator[],
  ) {
    this.#target = target
    this.#tuning = tuning
    this.#serverPid = serverPid
    this.#producer = producer!
    this.#workers = workers
  }

  /** Workers run only during a round, so that they do not disturb the rounds of other systems. */
  async measure({ perSecond, warmUpMs, measureMs, seed, keys }: SteadyRound): Promise<SteadyFigures> {
    const produce = async (durationMs: number, isMeasured: boolean): Promise<number> => {
      const jobs = Math.round((perSecond * durationMs) / 1_000)
      const load = { queues: QUEUES, keys, jobs, durationMs, isMeasured, seed: isMeasured ? seed : -seed }
      await this.#producer.addArrivals(load)
      return jobs
    }
    await this.#startWorkers({ ...this.#tuning, isOrdered: keys !== undefined })
    const warmUpJobs = await produce(warmUpMs, false)
    const before = await this.#usage()
    const measuredJobs = await produce(measureMs, true)
    const after = await this.#usage()
    await this.#stopWorkersAfter(warmUpJobs + measuredJobs)

    const latencies = new Histogram()
    for (const { latenciesMs } of await this.#progress()) for (const ms of latenciesMs) latencies.record(ms)
    // The costs are divided by the jobs that started, so a library that falls behind does not look cheap.
    const jobs = after.jobs - before.jobs
    if (jobs === 0) throw new Error(`${this.#target.library} started no job in ${measureMs} ms`)
    return {
      statements: (after.statements - before.statements) / jobs,
      databaseCpuMs: (after.databaseCpuMs - before.databaseCpuMs) / jobs,
      p50Ms: latencies.percentile(50),
      p99Ms: latencies.percentile(99),
    }
  }

  /**
   * Opens a snapshot, as a report or a dump does, and runs `jobs` empty jobs beside it. Vacuum cannot remove their
   * rows until `cleanup` ends the snapshot.
   */
  async holdSnapshot(jobs: number, cleanup: AsyncDisposableStack): Promise<void> {
    const { url } = this.#target
    const client = new pg.Client(url)
    await client.connect()
    cleanup.defer(() => client.end())
    await client.query('begin isolation level repeatable read; select count(*) from pg_class')
    const batch = new Array<object>(Math.ceil(jobs / QUEUES.length)).fill(JOB)
    {
      await using queues = await connectJobQueues(this.#target)
      for (const queue of QUEUES) await queues.addMany(queue, batch)
    }
    await execute(url, 'analyze')
    await this.#startWorkers(AGEING)
    await this.#stopWorkersAfter(QUEUES.length * batch.length)
    await execute(url, 'vacuum analyze')
  }

  /** Drains a backlog of ten keys of limit 1 for at most `drainMsMax`, and returns the jobs per second. */
  drainBusyKeys(jobs: number, drainMsMax: number): Promise<number> {
    const tuning = { concurrency: KEYED_CONCURRENCY[this.#target.library], isOrdered: true }
    return this.drain(jobs, { keys: BUSY_KEYS, tuning, drainMsMax })
  }

  /** Like `drainBusyKeys`, for a backlog in which the few jobs of each key are adjacent. */
  drainAdjacentKeys(keys: number, drainMsMax: number): Promise<number> {
    return this.drain(JOBS_PER_KEY * keys, { keys, adjacentJobs: JOBS_PER_KEY, drainMsMax })
  }

  /** Fills a new queue, drains it, and returns the jobs per second. */
  async drain(jobs: number, options: BacklogOptions): Promise<number> {
    const { library, url } = this.#target
    await using queues = await connectJobQueues(this.#target)
    const loads = new JobLoads(queues, url, `drain${this.#drainCount++}_`)
    const { drainedPerSecond } = await loads.backlog(jobs, this.#workers, options)
    // All its queues share one index, so the rest of this backlog would slow its next round.
    if (library === 'graphile-worker') await execute(url, 'delete from graphile_worker._private_jobs')
    return drainedPerSecond
  }

  async #startWorkers(tuning: FixedTuning): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.startWorker(QUEUES, tuning)))
  }

  async #stopWorkersAfter(jobs: number): Promise<void> {
    const deadlineMs = machineTimeMs() + START_MS_MAX
    for (let started = 0; started < jobs; started = sum(await this.#progress(), 'count')) {
      if (machineTimeMs() > deadlineMs)
        throw new Error(`${this.#target.library} started ${started} of ${jobs} jobs in ${START_MS_MAX} ms`)
      await pause(PROGRESS_INTERVAL_MS)
    }
    await Promise.all(this.#workers.map((worker) => worker.stopWorker()))
  }

  #progress() {
    return Promise.all(this.#workers.map((worker) => worker.jobProgress()))
  }

  async #usage() {
    const all = await Promise.all([this.#producer, ...this.#workers].map((one) => one.jobProgress()))
    const databaseCpuMs = treeCpuTimeMs(this.#serverPid)
    if (databaseCpuMs === undefined) throw new Error(`the server of ${this.#target.library} has exited`)
    return { jobs: sum(all, 'count'), statements: sum(all, 'statements'), databaseCpuMs }
  }
}

const sum = <Name extends string>(all: readonly Readonly<Record<Name, number>>[], name: Name): number =>
  all.reduce((total, one) => total + one[name], 0)
