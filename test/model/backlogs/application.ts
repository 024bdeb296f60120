import { pause } from '../../../src/blocks/core/block-context.ts'
import { isClaimedAhead } from '../../../src/blocks/queue/ahead-claims.ts'
import type { Job } from '../../../src/blocks/queue/job-handler.ts'
import { partRange, positionOf, withoutLabel } from '../../../src/blocks/queue/job-rows.ts'
import type { Queue } from '../../../src/blocks/queue/queue.ts'
import { verify } from '../../support/guarantee.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { never } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import { LEAD_JOBS, type Operation, operation, type Setup, SPECIAL, setup } from './generator.ts'
import { guarantees, RECOUNT_MS, timedGuarantees } from './guarantees.ts'
import type { BacklogJob, History, Start } from './history.ts'

const QUEUE = 'backlog'
/** Bounds the cost of a scenario. */
const BURSTS_MAX = 3
const TAIL_JOBS = 70
/** The jobs that an incident concerns are this far behind the middle one. */
const BEHIND = 12
const LARGE_JOBS = 12
const LARGE_BYTES = 500_000
const PAUSE_MS = 1_000
/** Lets the scenario end if such a job is never dead-lettered. */
const KILLS_MAX = 8

type Data = readonly [number: number, padding: string]
type Plan = Pick<BacklogJob, 'special' | 'isKiller' | 'onStart'> & { readonly sizeBytes?: number }

interface Worker {
  readonly process: Process
  handle?: Awaited<ReturnType<Queue<Data>['work']>>
  concurrency: number
  /** The previous concurrency, for the jobs that had their slot when it changed. */
  before?: { readonly concurrency: number; readonly untilMs: number }
  runningCount: number
}

/** Runs bursts of short jobs, and disturbs each in its middle. A watch of the `run` rows shows which claims were made ahead. */
class BacklogsApplication implements Application<Operation> {
  readonly #world: World
  readonly #history: History
  readonly #queue: Queue<Data>
  readonly #workers: Worker[] = []
  readonly #ended = new AbortController()
  readonly #incidents: unknown[] = []
  #operator: Promise<Process> | undefined
  #burstCount = 0
  #stallsUntilMs = 0
  #isPaused = false

  constructor(world: World, drawn: Setup) {
    this.#world = world
    this.#history = { world, setup: drawn, jobs: [], starts: [], claims: new Map(), pauses: [], reports: [] }
    this.#queue = world.observer.queue(QUEUE)
  }

  async start(process: Process): Promise<void> {
    await (this.#operator ??= this.#spawnOperator())
    const index = this.#world.workers.indexOf(process)
    const { work } = this.#history.setup
    const worker: Worker = { process, concurrency: work.concurrency ?? 1, runningCount: 0 }
    this.#workers[index] = worker
    worker.handle = await process.dure
      .queue<Data>(QUEUE)
      .work((job) => this.#handle(worker, index, job), work)
  }

  async apply(burst: Operation): Promise<void> {
    if (this.#burstCount++ >= BURSTS_MAX) return
    const middle = LEAD_JOBS * this.#workers.length
    const jobs: BacklogJob[] = []
    for (let at = 0; at < middle + TAIL_JOBS * this.#workers.length; at++)
      jobs.push(
        this.#newJob(
          burst.durationMs,
          this.#planOf(burst, at - middle, () => jobs[middle + BEHIND]!),
        ),
      )
    const special = jobs.findIndex((job) => job.special !== undefined)
    // The workers start only when all jobs are there.
    if (!this.#isPaused) await this.#queue.pause()
    for (const some of special === -1
      ? [jobs]
      : [jobs.slice(0, special), [jobs[special]!], jobs.slice(special + 1)])
      await this.#add(some)
    if (!this.#isPaused) await this.#queue.resume()
    await this.#sleep(burst.waitMs)
  }

  async finish(): Promise<readonly string[]> {
    const { waiting, delayed, running } = await this.#queue.count()
    return waiting + delayed + running > 0 ? [`${waiting + delayed + running} jobs`] : []
  }

  async check(): Promise<void> {
    await Promise.all(this.#incidents)
    this.#ended.abort()
    for (const job of this.#history.jobs)
      if (job.isKiller || job.starts.length === 0) job.state = await this.#queue.get(job.id!).state()
    verify(guarantees, this.#history)
    if (this.#world.environment.isVirtual) verify(timedGuarantees, this.#history)
  }

  async cleanUp(): Promise<void> {
    await this.#queue.discardDeadLetters()
  }

  async #spawnOperator(): Promise<Process> {
    const operator = await this.#world.spawn('operator')
    void this.#recordClaims(operator, await operator.dure.store.cursor()).catch((error: unknown) => {
      if (!this.#ended.signal.aborted && operator.state !== 'gone')
        this.#world.log(`the watch fails: ${error}`)
    })
    return operator
  }

  async #recordClaims(
    { dure }: Process,
    from: Awaited<ReturnType<Process['dure']['store']['cursor']>>,
  ): Promise<void> {
    const { claims } = this.#history
    const { signal } = this.#ended
    for await (const change of dure.store.watch(partRange(QUEUE, 'run'), { from, signal })) {
      if (change.kind !== 'put' && change.kind !== 'delete') continue
      const own = claims.getOrInsert(positionOf(change.key)!.id, [])
      const open = own.find(({ endMs }) => endMs === Infinity)
      if (change.kind === 'delete') {
        if (open !== undefined) open.endMs = Date.now()
        continue
      }
      // A recovered job gets a new token before it starts, which is no further claim.
      if (open !== undefined) own.pop()
      const { holder } = withoutLabel(change)
      const { session } = holder
      own.push({
        token: change.version,
        isAhead: isClaimedAhead(holder),
        session,
        atMs: Date.now(),
        endMs: Infinity,
      })
    }
  }

  /** `offset` is the job's distance from the middle of its burst. */
  #planOf({ incident, stallMs }: Operation, offset: number, behind: () => BacklogJob): Plan {
    const crash = (index: number): void => this.#world.crash(this.#workers[index]!.process)
    if (offset === 0)
      return {
        onStart: (index) => {
          this.#stallsUntilMs = Date.now() + stallMs
          const crashes =
            incident.kind === 'crash' || ('crashes' in incident && incident.crashes === 'before')
          return crashes ? crash(index) : this.#cause(incident, index, behind())
        },
      }
    if (incident.kind === 'large jobs' && offset > 0 && offset <= LARGE_JOBS)
      return { sizeBytes: LARGE_BYTES }
    if (offset !== BEHIND) return {}
    if (incident.kind !== 'special job') return { isKiller: incident.kind === 'job kills its workers' }
    return { special: incident.special, onStart: incident.crashes === 'during' ? crash : undefined }
  }

  async #cause(incident: Operation['incident'], index: number, behind: BacklogJob): Promise<void> {
    const worker = this.#workers[index]!
    switch (incident.kind) {
      case 'count':
        return this.#report()
      case 'pause':
        return this.#pause()
      case 'cancel':
        return this.#cancel(behind)
      case 'urgent job': {
        const job = this.#newJob(0, { special: incident.hasOneAttempt ? 'one attempt' : undefined })
        await this.#add([job], 1)
        job.urgentSinceMs = Date.now()
        return
      }
      case 'set concurrency':
        worker.before = {
          concurrency: worker.concurrency,
          untilMs: Date.now() + (this.#world.environment.isVirtual ? 0 : 2_000),
        }
        worker.concurrency = incident.concurrency
        return worker.handle?.setConcurrency(incident.concurrency)
      case 'restart worker':
        // A crash leaves this call pending.
        void worker.handle
          ?.close()
          .then(() => (worker.process.state === 'up' ? this.start(worker.process) : undefined))
        return
      default:
        return
    }
  }

  async #report(): Promise<void> {
    const slots = this.#workers.reduce((sum, { concurrency }) => sum + concurrency, 0)
    const { running } = await this.#queue.count()
    const listed = await Array.fromAsync(this.#queue.list({ state: 'running' }))
    this.#history.reports.push({ running: Math.max(running, listed.length), slots, atMs: Date.now() })
  }

  async #cancel(job: BacklogJob): Promise<void> {
    const handle = this.#queue.get(job.id!)
    if (!(await handle.cancel())) return
    job.cancelledAtMs = Date.now()
    await this.#sleep(RECOUNT_MS)
    job.cancelledState = await handle.state()
  }

  async #pause(): Promise<void> {
    if (this.#isPaused) return
    this.#isPaused = true
    await this.#queue.pause()
    const fromMs = Date.now()
    await this.#sleep(PAUSE_MS)
    this.#history.pauses.push({ fromMs, toMs: Date.now() })
    this.#isPaused = false
    await this.#queue.resume()
  }

  #newJob(durationMs: number, plan: Plan): BacklogJob {
    const { jobs } = this.#history
    const job = { number: jobs.length, durationMs, sizeBytes: 0, starts: [], ...plan }
    jobs.push(job)
    return job
  }

  /** A special job must be added alone. */
  async #add(jobs: readonly BacklogJob[], priority = 0): Promise<void> {
    const data = jobs.map(({ number, sizeBytes }): Data => [number, 'x'.repeat(sizeBytes)])
    const { special, number } = jobs[0]!
    const added = special
      ? [await this.#queue.add(data[0]!, { ...SPECIAL[special](String(number)), priority })]
      : await this.#queue.addMany(data, { priority })
    for (const [at, job] of jobs.entries()) job.id = added[at]!.id
  }

  async #handle(worker: Worker, index: number, { data, token, attempt }: Job<Data>): Promise<void> {
    const { process, before } = worker
    const concurrency = Math.max(
      worker.concurrency,
      before && Date.now() <= before.untilMs ? before.concurrency : 0,
    )
    if (process.state === 'gone') return never()
    const job = this.#history.jobs[data[0]]!
    const start: Start = {
      job,
      token,
      attempt,
      atMs: Date.now(),
      isCalm: this.#world.crashes.length === 0 && this.#world.skewMs === 0,
      runningCount: ++worker.runningCount,
      concurrency,
    }
    this.#history.starts.push(start)
    job.starts.push(start)
    if (job.onStart || job.isKiller) this.#world.log(`job ${job.number} starts on ${process.name}`)
    if (job.starts.length === 1) this.#incidents.push(job.onStart?.(index))
    if (job.isKiller && job.starts.length <= KILLS_MAX) this.#world.crash(process, `job ${job.number}`)
    if (worker.process.state === 'gone') return never()
    const durationMs = Math.max(job.durationMs, this.#stallsUntilMs - Date.now())
    if (durationMs > 0) await pause(process.connection.runtime, durationMs)
    worker.runningCount--
  }

  async #sleep(durationMs: number): Promise<void> {
    await pause((await this.#operator!).connection.runtime, durationMs)
  }
}

export const backlogs: Feature<Setup, Operation> = {
  setup,
  operation,
  checksOutages: true,
  permanentRows: /^\+queue\/backlog\/consumer\b/,
  create: (world, drawn) => new BacklogsApplication(world, drawn),
}
