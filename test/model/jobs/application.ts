import type { Dure } from '../../../src/app/dure.ts'
import type { AddedJob } from '../../../src/blocks/queue/added-job.ts'
import { decodeLive, hasEnded, type JobState } from '../../../src/blocks/queue/handle/job-state.ts'
import type { Job as ClaimedJob, QueueWorker } from '../../../src/blocks/queue/job-handler.ts'
import type { JobOptions } from '../../../src/blocks/queue/job-options.ts'
import { partRange } from '../../../src/blocks/queue/job-rows.ts'
import type { Queue } from '../../../src/blocks/queue/queue.ts'
import type { QueueOptions } from '../../../src/blocks/queue/queue-options.ts'
import { Guarantee, Violation, verify } from '../../support/guarantee.ts'
import { pick } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { follow, isPending, readEffects } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import { type Add, optionsAt, optionsOfMany, validOptions } from './add-options.ts'
import { attemptGuarantees, timedAttemptGuarantees } from './attempt-guarantees.ts'
import { ClaimTimes } from './claim-times.ts'
import { type Operation, operation, recent, type Setup, setup } from './generator.ts'
import { guarantees, timedGuarantees } from './guarantees.ts'
import { handleJob } from './handle-job.ts'
import { concurrencyAt, type History, type Job, type Observation, resultOf } from './history.ts'
import { keyGuarantees, timedKeyGuarantees } from './key-guarantees.ts'
import { laterAddGuarantees, recordReplacement, recordSuccessors } from './later-adds.ts'
import { laws } from './laws.ts'
import { checkPagedJobs } from './outcome-pages.ts'

const KEEPS_RECORD = new Guarantee('jobs', 'with history, an ended job keeps its record')
const PURGES_OWN_JOBS = new Guarantee('jobs', 'a purge deletes the ended jobs of its key, and no others')
const KEEPS_DATA = new Guarantee('jobs', 'a job keeps its data')

export const jobs: Feature<Setup, Operation> = {
  setup,
  operation,
  recent,
  prefersDefaults: true,
  checksOutages: true,
  permanentRows: /^\+queue\/jobs\/(limits|gate|consumer)\b/,
  create: (world, drawn) => new JobsApplication(world, drawn),
}

/** The jobs, with a further check of their history. */
export const jobsWith = (check: (history: History) => void): Feature<Setup, Operation> => ({
  ...jobs,
  create: (world, drawn) => new JobsApplication(world, drawn, check),
})

const holderOf = ({ options: { uniqueKey } }: Job, pending: readonly Job[]): Job | undefined =>
  uniqueKey === undefined ? undefined : pending.find(({ options }) => options.uniqueKey === uniqueKey)

/** Uses one queue, and records its history. The changed release raises `perKey.concurrency`. */
class JobsApplication implements Application<Operation> {
  readonly #world: World
  readonly #history: History
  readonly #queue: Queue<number, string>
  readonly #workers = new Map<Process, QueueWorker>()
  readonly #checkFurther: ((history: History) => void) | undefined
  readonly #checkedPages = new Set<number>()
  #open: Observation['open'] = new Map()
  #claimed: readonly Job[] = []
  #isPaused = false
  #keyLimit = Infinity

  constructor(world: World, setup: Setup, checkFurther?: (history: History) => void) {
    this.#world = world
    this.#checkFurther = checkFurther
    this.#history = {
      world,
      setup,
      jobs: [],
      calls: [],
      observations: [],
      claims: new ClaimTimes(),
      listings: [],
      runCounts: [],
      refusals: [],
      resizes: [],
      limitRaised: Infinity,
      deadLetters: [],
      effects: new Map(),
    }
    this.#queue = this.#queueOf(world.observer)
    if (setup.quota) void this.#history.claims.record(world.observer.store, 'jobs')
  }

  async start(process: Process): Promise<void> {
    const history = this.#history
    const { work, batch, quota } = history.setup
    const perKey = { ...history.setup.perKey }
    if (process.release === 'changed' && perKey.concurrency !== undefined) {
      perKey.concurrency++
      history.limitRaised = Math.min(history.limitRaised, this.#world.log('perKey.concurrency is raised'))
    }
    this.#keyLimit = perKey.concurrency ?? Infinity
    const queue = this.#queueOf(process.dure, { perKey })
    const limiter =
      quota &&
      process.dure.limiter('quota', { ...quota.limiter, perMs: this.#world.shortened(quota.limiter.perMs) })
    const worker = await (batch === undefined
      ? queue.work((job) => this.#handle(process, [job])[0]!, { ...work, limiter, cost: quota?.cost })
      : queue.workMany((all) => Promise.allSettled(this.#handle(process, all)), {
          ...work,
          size: 3,
          ...batch,
        }))
    this.#workers.set(process, worker)
  }

  async apply(operation: Operation): Promise<unknown> {
    const { jobs, deadLetters } = this.#history
    switch (operation.kind) {
      case 'add':
        return this.#add({ ...operation, ...(operation.own ?? this.#history.setup.usual) })
      case 'cancel': {
        const running = jobs.filter(
          (job) => this.#open.get(job)?.state === 'running' || this.#claimed.includes(job),
        )
        const job = this.#target(
          operation.prefersRunning && running.length > 0 ? running : jobs,
          operation.job,
        )
        if (job !== undefined && (await this.#queue.get(job.id!).cancel()))
          job.cancelled = this.#world.log(`${job.name} is cancelled`)
        return
      }
      case 'clear':
        return this.#clear()
      case 'retry': {
        const job = this.#target([...deadLetters, ...this.#open.keys()], operation.job)
        if (job === undefined) return
        const retry = () => this.#queue.get(job.id!).retry()
        if (deadLetters.includes(job)) return this.#replay([job], retry)
        job.dueMs = Math.min(job.dueMs, Date.now())
        job.isHurried = true
        // On real time, the job may have become a dead letter since it was observed.
        return this.#world.environment.isVirtual && retry()
      }
      case 'replay':
        if (this.#world.environment.isVirtual)
          return this.#replay(deadLetters, () => this.#queue.replayDeadLetters())
        for (const job of deadLetters) await this.#replay([job], () => this.#queue.get(job.id!).retry())
        return
      case 'discard': {
        const letter = pick(await Array.fromAsync(this.#queue.deadLetters()), operation.job)
        if (letter === undefined) return
        const job = this.#identify(letter)
        if (await letter.discard()) job.discarded = this.#world.log(`${job.name} is discarded`)
        return
      }
      case 'setConcurrency': {
        const { concurrency } = operation
        const process = pick(this.#world.workers, operation.worker)!
        // On real time, a job may be claimed before the call and start after it.
        const isLower = concurrency < concurrencyAt(this.#history, process, Infinity)
        if (process.state !== 'up' || (isLower && !this.#world.environment.isVirtual)) return
        this.#history.resizes.push({ process, line: this.#world.trace.length, concurrency })
        return this.#workers.get(process)!.setConcurrency(concurrency)
      }
      case 'pause':
      case 'resume':
        this.#isPaused = operation.kind === 'pause'
        return this.#queue[operation.kind]()
    }
  }

  async observe(hasStoreChanged: boolean): Promise<void> {
    const history = this.#history
    if (hasStoreChanged) {
      await checkPagedJobs(this.#world, this.#queue, this.#checkedPages)
      const listed = await this.#listWithoutRecords()
      history.listings.push({ atMs: Date.now(), listed, counts: await this.#queue.count() })
      const open = listed.filter(({ state }) => !hasEnded(state))
      this.#open = new Map(open.map((state) => [this.#identify(state), state]))
      const rows = history.setup.quota
        ? await Array.fromAsync(this.#world.observer.store.range(partRange('jobs', 'run')))
        : []
      const ids = rows.map((row) => decodeLive(row).job.id)
      this.#claimed = [...this.#open.keys()].filter(({ id }) => ids.includes(id!))
      const letters = await Array.fromAsync(this.#queue.deadLetters())
      history.deadLetters = letters.map((letter) => this.#identify(letter))
      for (const [at, job] of history.deadLetters.entries()) {
        job.deadLettered ??= this.#world.log(`${job.name} is a dead letter`)
        job.failedMs = letters[at]!.failedAtMs
      }
      // The list has the displaced id of a dead letter whose id a later job has.
      for (const each of listed) if (each.state === 'failed' && each.data !== undefined) this.#identify(each)
      for (const { id, data, state, runs } of listed) {
        const job = history.jobs.findLast((each) =>
          data === undefined ? each.id === id && !each.duplicateOf : each.number === data,
        )
        if (job)
          history.runCounts.push({
            job,
            state,
            runs,
            started: job.attempts.length,
            line: this.#world.trace.length,
          })
      }
    }
    history.observations.push({
      line: this.#world.trace.length,
      atMs: Date.now(),
      isPaused: this.#isPaused,
      workers: this.#world.workers.filter(({ state }) => state === 'up'),
      keyLimit: this.#keyLimit,
      open: this.#open,
      claimed: this.#claimed,
      deadLetters: history.deadLetters,
    })
  }

  async dueWork(sinceMs: number): Promise<string[]> {
    await this.observe(true)
    if (this.#isPaused) return []
    const isFree = ({ key, options }: Job): boolean =>
      !options.debounce && (key === undefined || this.#keyLimit === Infinity)
    const isDue = (job: Job): boolean =>
      job.attempts.length === 0 && job.dueMs + this.#world.skewMs <= sinceMs
    return [...this.#open]
      .filter(
        ([job, { state }]) =>
          state === 'waiting' && !this.#claimed.includes(job) && isFree(job) && isDue(job),
      )
      .map(([{ name }]) => name)
  }

  async finish(): Promise<string[]> {
    if (this.#isPaused) await this.apply({ kind: 'resume' })
    return this.#history.jobs
      .filter((job) => this.#open.has(job) || (job.reply !== undefined && isPending(job.reply)))
      .map(({ name }) => name)
  }

  async check(): Promise<void> {
    this.#history.effects = await readEffects(this.#world.observer)
    recordSuccessors(this.#history)
    if (this.#world.environment.isVirtual) verify(laws, this.#history)
    verify([...keyGuarantees, ...attemptGuarantees, ...guarantees], this.#history)
    this.#checkFurther?.(this.#history)
    if (this.#world.environment.isVirtual)
      verify(
        [...laterAddGuarantees, ...timedKeyGuarantees, ...timedAttemptGuarantees, ...timedGuarantees],
        this.#history,
      )
  }

  /** The guarantees recognize a dead letter by its data, which with history the other failed jobs keep too. */
  async #listWithoutRecords() {
    const listed = await Array.fromAsync(this.#queue.list())
    if (!this.#history.setup.queue.history) return listed
    const letters = (await Array.fromAsync(this.#queue.deadLetters())).map(({ data }) => data)
    return listed.map((job) =>
      job.state === 'failed' && !letters.includes(job.data!) ? { ...job, data: undefined } : job,
    )
  }

  /** An expiry is not stored until someone finds it, and a dead letter may have another id than its record. */
  async #checkRecords(): Promise<void> {
    const ended = (await Array.fromAsync(this.#queue.list())).filter(
      ({ state }) => state === 'done' || state === 'cancelled',
    )
    const recorded = await Array.fromAsync(this.#queue.list({ newestFirst: true }))
    for (const { id, data, endedAtMs } of ended) {
      const own = recorded.filter((job) => job.id === id && job.data === data && job.endedAtMs === endedAtMs)
      KEEPS_RECORD.applied()
      if (data === undefined || own.length === 0)
        throw new Violation(KEEPS_RECORD, JSON.stringify({ id, recorded }))
    }
  }

  async cleanUp(): Promise<void> {
    if (this.#history.setup.queue.history) await this.#checkRecords()
    const before = await Array.fromAsync(this.#queue.list())
    const others = before.filter(({ key }) => key !== 'a')
    const { kept } = await this.#queue.purge({ key: 'a' })
    const left = (await Array.fromAsync(this.#queue.list())).filter(
      ({ id }) => !kept.some((job) => job.id === id),
    )
    // A dead letter gets its own id back if the later job with that id is purged.
    const isSame = (job: JobState, other: JobState): boolean =>
      job.data === undefined ? job.id === other.id : job.data === other.data
    // On real time, a result may expire between the two lists.
    const hasLost =
      this.#world.environment.isVirtual && others.some((job) => !left.some((each) => isSame(job, each)))
    if (others.length > 0 && before.length > others.length + kept.length) PURGES_OWN_JOBS.applied()
    if (hasLost || left.some(({ key }) => key === 'a'))
      throw new Violation(PURGES_OWN_JOBS, JSON.stringify(left))
    await this.#queue.discardDeadLetters()
  }

  #queueOf(dure: Dure, own: QueueOptions<number> = {}): Queue<number, string> {
    const { queue, perKey } = this.#history.setup
    return dure.queue('jobs', { ...queue, key: queue.key ?? (() => undefined), perKey, ...own })
  }

  #handle(process: Process, batch: readonly ClaimedJob<number>[]): Promise<string>[] {
    const jobs = batch.map((claimed) => this.#identify(claimed))
    const before = this.#world.trace.length
    const results = jobs.map((job, at) => handleJob(this.#world, process, job, batch[at]!, resultOf(job)))
    this.#history.calls.push(jobs.flatMap(({ attempts }) => attempts.filter(({ start }) => start > before)))
    return results
  }

  #identify({ id, data }: { readonly id: string; readonly data?: number }): Job {
    const job = this.#history.jobs.findLast(({ number }) => number === data)
    KEEPS_DATA.applied()
    if (job === undefined) throw new Violation(KEEPS_DATA, `${id} has ${data}`)
    if (!job.isSeen) recordReplacement(this.#history, job, id)
    job.isSeen = true
    // A dead letter gets another id when its idempotency key is reused.
    job.id = id
    return job
  }

  /** Picks an id, and returns the job that has it now. */
  #target(jobs: readonly Job[], index: number): Job | undefined {
    const id = pick(jobs, index)?.id
    return id === undefined
      ? undefined
      : this.#history.jobs.findLast((job) => job.id === id && !job.duplicateOf)
  }

  /** The jobs that are pending now. The last observation may be older, because an expiry changes no row. */
  async #listPending(): Promise<Job[]> {
    const listed = await Array.fromAsync(this.#queue.list())
    return listed.filter(({ state }) => !hasEnded(state)).map((state) => this.#identify(state))
  }

  /** `clear` returns only a number, so the list shows which jobs it has cancelled. */
  async #clear(): Promise<void> {
    const count = await this.#queue.clear()
    const listed = await Array.fromAsync(this.#queue.list())
    const cleared = [...this.#open.keys()].filter(
      (job) => !job.cancelled && listed.some(({ id, state }) => id === job.id && state === 'cancelled'),
    )
    for (const job of cleared) job.cancelled = this.#world.log(`${job.name} is cleared`)
    if (count !== cleared.length)
      throw new Error(`clear() returned ${count}, and cancelled ${cleared.length} jobs`)
  }

  async #add(add: Add): Promise<void> {
    const world = this.#world
    const dure = world.producers[add.producer]!
    const queue = this.#queueOf(dure)
    const options = validOptions(world, add)
    const pending = options.uniqueKey ? await this.#listPending() : []
    const jobs = Array.from({ length: add.count }, (_, at) =>
      this.#record(add, optionsAt(add, options, at), at),
    )
    const numbers = jobs.map(({ number }) => number)
    const many = optionsOfMany(add, jobs)
    // A transaction does not report duplicates, so it is used only where they can be predicted.
    const isPredictable = !options.uniqueKey || (world.environment.isVirtual && world.skewMs === 0)
    if (add.call === 'tx' && !options.debounce && !options.idempotencyKey && isPredictable) {
      for (const job of jobs) {
        job.duplicateOf = holderOf(job, pending)
        if (!job.duplicateOf) pending.push(job)
      }
      await dure.transact((tx) => queue.addMany(numbers, { ...many, tx }))
    } else if (add.call === 'addMany' || add.call === 'addMany with functions') {
      const added = await queue.addMany(numbers, many)
      for (const [at, job] of jobs.entries()) this.#accept(job, added[at]!, pending)
    } else for (const job of jobs) this.#accept(job, await queue.add(job.number, job.options), pending)
  }

  #record({ behaviour }: Add, options: JobOptions, at: number): Job {
    const { jobs, setup } = this.#history
    const number = jobs.length
    const dueMs = Number(options.runAt ?? Date.now() + (options.delayMs ?? 0))
    const job: Job = {
      name: `job ${number}`,
      number,
      // One odd job among ordinary ones shows whether it harms them.
      behaviour: at === 0 ? behaviour : { ...behaviour, quirk: undefined },
      options,
      key: options.key ?? setup.queue.key?.(number),
      added: this.#world.trace.length,
      addedMs: Date.now(),
      dueMs,
      expiryMs: Math.max(dueMs, Date.now()) + (options.expiresInMs ?? Infinity),
      rank: (options.runAt ?? options.delayMs ?? options.debounce) === undefined ? number : undefined,
      attempts: [],
    }
    jobs.push(job)
    return job
  }

  #accept(job: Job, added: AddedJob<string>, pending: Job[]): void {
    const earlier = this.#history.jobs
      .slice(0, job.number)
      .findLast(({ id, duplicateOf }) => id === added.id && !duplicateOf)
    job.id = added.id
    if (job.options.debounce) {
      if (earlier) {
        earlier.mergedInto = job
        // Only the data is replaced.
        const { name, attempts, backoffMs, handlerTimeoutMs } = earlier.options
        job.options = { ...job.options, name, attempts, backoffMs, handlerTimeoutMs }
      }
    } else if (added.isDuplicate && !job.replaces) job.duplicateOf = earlier
    if (!added.isDuplicate || job.replaces) pending.push(job)
    else if (job.options.uniqueKey)
      this.#history.refusals.push({ job, owner: earlier, pending: [...pending] })
    this.#world.log(`${job.name} is ${added.isDuplicate ? 'a duplicate of' : 'added as'} ${added.id}`)
    // A caller of `result` removes its expired job, so most of them are left to the workers.
    if (job.options.expiresInMs !== undefined && job.number % 4 !== 0) return
    job.reply = follow(this.#world, job.name, added.result())
  }

  async #replay(letters: readonly Job[], replay: () => Promise<unknown>): Promise<void> {
    const { jobs, setup, observations } = this.#history
    const pending = letters.some(({ options }) => options.uniqueKey) ? await this.#listPending() : []
    // With a limiter, a job gets its final data before it waits for units, or is refused for its cost.
    const hasStarted = (job: Job): boolean =>
      job.attempts.length > 0 ||
      (setup.quota !== undefined &&
        (job.deadLettered !== undefined ||
          observations.some(({ open }) => open.get(job)?.state === 'running')))
    // Replaying a debounced job after a newer one has started would bring back old data, so it is discarded.
    const isSuperseded = ({ options, key, number }: Job): boolean =>
      options.debounce !== undefined &&
      jobs.some(
        (job) =>
          job.number > number &&
          job.key === key &&
          job.options.debounce?.key === options.debounce?.key &&
          hasStarted(job),
      )
    const replays = jobs
      .filter((job) => letters.includes(job) && !isSuperseded(jobs[job.number]!))
      .map((letter, at): Job => {
        const { priority, name, attempts, backoffMs, handlerTimeoutMs, uniqueKey } = letter.options
        return {
          name: `${letter.name} replayed`,
          number: letter.number,
          // If a later job has reused the id, the replay may get another one.
          id: this.#target([letter], 0) === letter ? letter.id : undefined,
          behaviour: { ...letter.behaviour, failures: 0, quirk: undefined },
          options: { priority, name, attempts, backoffMs, handlerTimeoutMs, uniqueKey },
          key: letter.key,
          added: this.#world.trace.length,
          addedMs: Date.now(),
          dueMs: Date.now(),
          expiryMs: Infinity,
          rank: letter.rank === undefined ? undefined : jobs.length + at,
          attempts: [],
        }
      })
    jobs.push(...replays)
    const known = replays.filter(({ id }) => id !== undefined)
    const refusals = await this.#refusalsOf(replay)
    const refused = known.filter(({ id }) => refusals.has(id!))
    const accepted = known.filter((job) => !refused.includes(job))
    for (const job of refused) jobs.splice(jobs.indexOf(job), 1)
    for (const job of refused) {
      const owner = jobs.findLast(({ id, duplicateOf }) => id === refusals.get(job.id!) && !duplicateOf)
      this.#history.refusals.push({ job, owner, pending: [...pending, ...accepted] })
    }
    for (const letter of letters) letter.isReplayed = !refused.some(({ number }) => number === letter.number)
    for (const job of accepted) job.reply = follow(this.#world, job.name, this.#queue.get(job.id!).result())
  }

  /** Maps the id of each dead letter that a replay refuses, with an error or a warning, to the id of its key's owner. */
  async #refusalsOf(replay: () => Promise<unknown>): Promise<Map<string, string>> {
    const { trace } = this.#world
    const from = trace.length
    await replay().catch((error) => {
      if (error.code !== 'not-unique') throw error
      this.#world.log(error.message)
    })
    const found = trace
      .slice(from)
      .join('\n')
      .matchAll(/dead letter (\S+) was not replayed, because the pending job (\S+)/g)
    return new Map([...found].map(([, id, owner]) => [id!, owner!]))
  }
}
