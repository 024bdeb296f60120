import { pause } from '../../src/proof/clusters/wait-for.ts'
import { connectJobQueues } from '../contenders/connect-job-queues.ts'
import type { JobQueues, JobTarget, Tuning } from '../contenders/job-queues.ts'
import { treeCpuTimeMs } from '../measurement/cpu-time.ts'
import { median } from '../measurement/median.ts'
import { residentBytes } from '../measurement/memory.ts'
import { machineTimeMs } from './counting-worker.ts'
import { LoadGenerator } from './load-generator.ts'

const JOBS_PER_CALL = 2_000
const CALLS_IN_FLIGHT = 4
/** A drain that takes longer is stopped, and measured by the jobs that were handled until then. */
const DRAIN_MS_MAX = 15_000
/** Long enough that answering costs the workers little. */
const PROGRESS_INTERVAL_MS = 50

/** A job library, and the running servers behind it. */
export interface JobSystem {
  readonly target: JobTarget
  readonly serverPids: readonly number[]
  /** Called between filling a queue and draining it. */
  readonly afterFill?: () => Promise<void>
}

export interface DrainLoad {
  readonly processes: number
  readonly tuning: Tuning
  readonly backlog: number
  /** Stops after about this many jobs. By default the whole backlog is drained. */
  readonly jobs?: number
  /** The number of distinct keys, which only Dure uses. By default jobs have none. */
  readonly keys?: number
  /** Jobs without a delay that each process handles, on average, before the measurement. */
  readonly warmUpJobs: number
  readonly rounds: number
}

/** Each figure is the median over the rounds. */
export interface Drained {
  /** From the start of the workers until they have stopped, which includes storing all completions. */
  readonly jobsPerSecond: number
  /** Counts the CPU time of the workers and the servers during that time. */
  readonly jobsPerCpuSecond: number
  readonly workerCpuUsPerJob: number
  readonly serverCpuUsPerJob: number
  /** The resident set of the largest worker process after the drain. */
  readonly workerMebibytes: number
}

let queueCount = 0

/** Starts worker processes, warms them up, and lets them drain a new queue in each round. */
export async function drainBacklog(system: JobSystem, load: DrainLoad): Promise<Drained> {
  await using cleanup = new AsyncDisposableStack()
  const producer = cleanup.use(await connectJobQueues(system.target))
  const workers: LoadGenerator[] = []
  for (let i = 0; i < load.processes; i++)
    workers.push(cleanup.use(await LoadGenerator.startJobs(system.target)))
  const round = async (each: DrainLoad): Promise<Drained> => {
    const queue = await fill(producer, each)
    await system.afterFill?.()
    return drain(system, workers, queue, each)
  }
  const warmUpJobs = load.warmUpJobs * load.processes
  const tuning =
    typeof load.tuning === 'string' || load.tuning.jobMs === undefined
      ? load.tuning
      : { ...load.tuning, jobMs: 0 }
  await round({ ...load, tuning, backlog: warmUpJobs, jobs: warmUpJobs })
  const rounds: Drained[] = []
  while (rounds.length < load.rounds) rounds.push(await round(load))
  const medianOf = (name: keyof Drained): number => median(rounds.map((figures) => figures[name]))
  return {
    jobsPerSecond: medianOf('jobsPerSecond'),
    jobsPerCpuSecond: medianOf('jobsPerCpuSecond'),
    workerCpuUsPerJob: medianOf('workerCpuUsPerJob'),
    serverCpuUsPerJob: medianOf('serverCpuUsPerJob'),
    workerMebibytes: medianOf('workerMebibytes'),
  }
}

/** Creates a queue with the backlog, and returns its name. */
async function fill(producer: JobQueues, { backlog, keys, tuning }: DrainLoad): Promise<string> {
  const queue = `backlog-${++queueCount}`
  await producer.create(queue, tuning)
  const jobOf = (n: number) => ({
    to: `user${n}@example.com`,
    template: 'welcome',
    ...(keys !== undefined && { tenant: `tenant-${n % keys}` }),
  })
  let added = 0
  const addRest = async (): Promise<void> => {
    while (added < backlog) {
      const jobs = Array.from({ length: Math.min(JOBS_PER_CALL, backlog - added) }, () => jobOf(added++))
      await producer.addMany(queue, jobs)
    }
  }
  await Promise.all(Array.from({ length: CALLS_IN_FLIGHT }, addRest))
  return queue
}

async function drain(
  { serverPids }: JobSystem,
  workers: readonly LoadGenerator[],
  queue: string,
  { tuning, backlog, jobs = backlog }: DrainLoad,
): Promise<Drained> {
  const workerPids = workers.map(({ pid }) => pid)
  const progress = async () => {
    const all = await Promise.all(workers.map((worker) => worker.jobProgress()))
    return {
      count: all.reduce((sum, { count }) => sum + count, 0),
      lastMs: Math.max(...all.map(({ lastMs }) => lastMs)),
    }
  }
  const [workersBeforeMs, serversBeforeMs] = [cpuMsOf(workerPids), cpuMsOf(serverPids)]
  const startMs = machineTimeMs()
  await Promise.all(workers.map((worker) => worker.startWorker([queue], tuning)))
  const deadlineMs = machineTimeMs() + DRAIN_MS_MAX
  // With slow jobs, polling for progress would cost as much as the jobs.
  if (typeof tuning !== 'string' && tuning.jobMs)
    await pause((jobs * tuning.jobMs) / (tuning.concurrency * workers.length))
  else
    while ((await progress()).count < jobs && machineTimeMs() < deadlineMs) await pause(PROGRESS_INTERVAL_MS)
  const workerBytes = Math.max(...workerPids.map((pid) => residentBytes([pid]) ?? Number.NaN))
  const stopMs = machineTimeMs()
  await Promise.all(workers.map((worker) => worker.stopWorker()))
  const stoppedMs = machineTimeMs()
  const [workersMs, serversMs] = [
    cpuMsOf(workerPids) - workersBeforeMs,
    cpuMsOf(serverPids) - serversBeforeMs,
  ]
  const { count, lastMs } = await progress()
  // Leaves out the time between the last job and the poll that noticed it.
  const elapsedMs = stoppedMs - startMs - Math.max(0, stopMs - lastMs)
  if (count === 0 || count > backlog)
    throw new Error(`a backlog of ${backlog} jobs led to ${count} handler calls`)
  return {
    jobsPerSecond: (1_000 * count) / elapsedMs,
    jobsPerCpuSecond: (1_000 * count) / (workersMs + serversMs),
    workerCpuUsPerJob: (1_000 * workersMs) / count,
    serverCpuUsPerJob: (1_000 * serversMs) / count,
    workerMebibytes: workerBytes / 2 ** 20,
  }
}

function cpuMsOf(pids: readonly number[]): number {
  let sumMs = 0
  for (const pid of pids) {
    const usedMs = treeCpuTimeMs(pid)
    if (usedMs === undefined) throw new Error(`process ${pid} ended during the measurement`)
    sumMs += usedMs
  }
  return sumMs
}
