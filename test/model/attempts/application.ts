import type { Dure } from '../../../src/app/dure.ts'
import type { Claim } from '../../../src/blocks/core/claim/claim.ts'
import type { Schedule } from '../../../src/blocks/schedule/schedule.ts'
import { readRuns } from '../../../src/blocks/schedule/schedule-rows.ts'
import { verify } from '../../support/guarantee.ts'
import { Declined, pick } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { never } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import { topics } from '../topics/application.ts'
import { type Operation, OUTAGE_AFTER_MS, type Outage, operation, type Setup, setup } from './generator.ts'
import { type Disconnection, guarantees, type Task } from './guarantees.ts'
import { runHandler } from './run-handler.ts'

/** The schedule keeps the processes busy, so virtual time is not free. */
const OPERATIONS_MAX = 4

type Handle = (number: number, claim: Claim) => Promise<number>

export const attempts: Feature<Setup, Operation> = {
  setup,
  operation,
  permanentRows: new RegExp(`^\\+queue/[^/]+/(limits|gate|consumer)\\b|${topics.permanentRows.source}`),
  create: (world, drawn) => new AttemptsApplication(world, drawn),
}

const sagasOf = (dure: Dure, handle: Handle = never) => ({
  step: dure.saga('step', async (steps, number: number) => {
    // A run that waits in memory gives up its slot, but not its claim.
    if (number % 2 === 1) await steps.sleep('briefly', 20)
    return steps.step('work', (step) => handle(number, step))
  }),
  compensation: dure.saga(
    'compensation',
    async (steps, number: number): Promise<number> => {
      await steps.step('work', () => {}, { undo: (step) => handle(number, step) })
      return steps.step('fail', () => Promise.reject(new Declined()))
    },
    { undoOn: [Declined] },
  ),
})

/** Runs the same handlers in every block. The data of a job, run or event is the index of its task. */
class AttemptsApplication implements Application<Operation> {
  readonly waitMsMax = 2_000
  readonly #world: World
  readonly #setup: Setup
  readonly #tasks: Task[] = []
  readonly #pending = new Set<Task>()
  /** The tasks that wait for an occurrence of the schedule, and those that have one, by its due time. */
  readonly #unscheduled: number[] = []
  readonly #scheduled = new Map<number, number | undefined>()
  readonly #schedules = new Map<Process, Schedule>()
  readonly #disconnections: Disconnection[] = []
  #clock: Process | undefined
  #operations = 0
  #isRemoved = false
  /** When the further worker started. There is at most one. */
  #joinedMs: number | undefined

  constructor(world: World, setup: Setup) {
    this.#world = world
    this.#setup = setup
  }

  async start(process: Process): Promise<void> {
    const { dure } = process
    const handle: Handle = (number, claim) => runHandler(this.#world, process, this.#tasks[number]!, claim)
    const handleData = (claim: Claim & { readonly data: number }) => handle(claim.data, claim)
    const options = this.#setup
    await dure.queue<number, number>('job').work(handleData, options)
    await dure
      .queue<number, number>('batch')
      .workMany((jobs) => Promise.allSettled(jobs.map(handleData)), { ...options, size: 2 })
    for (const saga of Object.values(sagasOf(dure, handle))) await saga.work(this.#setup)
    await dure.topic<number>('events').subscribe('group', handleData, { concurrency: options.concurrency })
    if (this.#isRemoved) return
    const schedule = dure.schedule('schedule', { everyMs: OUTAGE_AFTER_MS }, (run) => {
      const dueMs = Number(run.dueAt)
      if (!this.#scheduled.has(dueMs)) this.#scheduled.set(dueMs, this.#unscheduled.shift())
      const number = this.#scheduled.get(dueMs)
      return number === undefined ? undefined : handle(number, run)
    })
    this.#schedules.set(process, schedule)
  }

  async apply({ work, outage, calmMs }: Operation): Promise<void> {
    if (++this.#operations > OPERATIONS_MAX) return
    const { workers } = this.#world
    for (const { kind, plan } of work)
      await this.#add({ name: `${kind} ${this.#tasks.length}`, kind, plan, runs: [] })
    await this.#sleep(OUTAGE_AFTER_MS)
    // A process that resumes would renew its leases in spite of the outage.
    if (outage !== undefined && !workers.some(({ isPaused }) => isPaused)) await this.#cutOff(outage)
    await this.#sleep(calmMs)
  }

  async observe(hasStoreChanged: boolean): Promise<void> {
    if (!hasStoreChanged || ![...this.#pending].some(({ kind }) => kind === 'schedule')) return
    for (const { dueAt, result, error } of await readRuns(this.#world.observer.store, 'schedule')) {
      const task = this.#tasks[this.#scheduled.get(dueAt) ?? -1]
      if (task === undefined) continue
      this.#pending.delete(task)
      if (error === undefined) task.done = { by: result === undefined ? undefined : Number(result) }
    }
  }

  async finish(): Promise<string[]> {
    if (this.#pending.size > 0) return [...this.#pending].map(({ name }) => name)
    if ((await this.#topic.groups()).some(({ events }) => events > 0)) return ['events']
    const worker = this.#world.workers.find(({ state }) => state === 'up')
    if (worker === undefined) return ['the removal of the schedule']
    this.#isRemoved = true
    await this.#schedules.get(worker)!.remove()
    return []
  }

  async check(): Promise<void> {
    const letters = (await Array.fromAsync(this.#topic.deadLetters('group'))).map(({ data }) => data)
    for (const [number, task] of this.#tasks.entries())
      if (task.kind === 'event' && !letters.includes(number)) task.done = { by: undefined }
    verify(guarantees, {
      world: this.#world,
      setup: this.#setup,
      tasks: this.#tasks,
      disconnections: this.#disconnections,
      joinedMs: this.#joinedMs,
    })
  }

  async cleanUp(): Promise<void> {
    for (const name of ['job', 'batch']) await this.#world.observer.queue(name).discardDeadLetters()
    for await (const letter of this.#topic.deadLetters('group')) await letter.discard()
    await this.#topic.trim({ olderThanMs: 0 })
  }

  get #topic() {
    return this.#world.observer.topic<number>('events')
  }

  async #add(task: Task): Promise<unknown> {
    const { observer } = this.#world
    const { kind } = task
    const number = this.#tasks.push(task) - 1
    if (kind === 'event') return this.#topic.publish(number)
    this.#pending.add(task)
    if (kind === 'schedule') return this.#unscheduled.push(number)
    const id = String(number)
    const added = await (kind === 'job' || kind === 'batch'
      ? observer.queue<number, number>(kind).add(number)
      : sagasOf(observer)[kind].start(number, { id }))
    const follow = async (): Promise<void> => {
      const [settled] = await Promise.allSettled([added.result()])
      if (settled.status === 'fulfilled') task.done = { by: settled.value ?? undefined }
      else if (kind === 'compensation' && (await sagasOf(observer)[kind].get(id).state())?.state === 'undone')
        task.done = { by: undefined }
      this.#pending.delete(task)
    }
    return void follow()
  }

  async #cutOff(outage: Outage): Promise<void> {
    const { durationMs, worker, keepAliveAgesMs, reconnectDelaysMs, newWorkerAfterMs } = outage
    const { workers } = this.#world
    const affected = worker === undefined ? [...workers] : [pick(workers, worker)!]
    const durationsMs = affected.map((_, at) => durationMs + reconnectDelaysMs[at]!)
    const reconnect = this.#world.cutOff(affected, Math.max(...durationsMs), keepAliveAgesMs)
    const line = this.#world.trace.length
    for (const [at, process] of affected.entries())
      this.#disconnections.push({
        line,
        process,
        durationMs: durationsMs[at]!,
        keepAliveAgeMs: keepAliveAgesMs[at]!,
      })
    await Promise.all([
      ...affected.map((process, at) => this.#sleep(durationsMs[at]!).then(() => reconnect(process))),
      newWorkerAfterMs !== undefined &&
        this.#joinedMs === undefined &&
        this.#sleep(Math.max(0, durationMs + newWorkerAfterMs)).then(() => this.#join(-newWorkerAfterMs)),
    ])
  }

  /** Starts a further worker, for which the store is unreachable during the first `outageMs`. */
  async #join(outageMs: number): Promise<void> {
    const { workers } = this.#world
    const process = await this.#world.spawn(`worker ${workers.length}`)
    this.#world.log(`${process.name} joins`)
    this.#joinedMs = Date.now()
    workers.push(process)
    if (outageMs > 0) void this.#sleep(outageMs).then(process.connection.disconnect?.())
    await this.start(process)
    process.state = 'up'
  }

  async #sleep(durationMs: number): Promise<void> {
    const { connection } = (this.#clock ??= await this.#world.spawn('clock'))
    await new Promise<void>((resolve) => connection.runtime.timer(durationMs, resolve))
  }
}
