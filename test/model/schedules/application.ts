import type { Dure } from '../../../src/app/dure.ts'
import type { Job } from '../../../src/blocks/queue/job-handler.ts'
import type { Queue } from '../../../src/blocks/queue/queue.ts'
import type { Schedule } from '../../../src/blocks/schedule/schedule.ts'
import type { ScheduledRun } from '../../../src/blocks/schedule/scheduled-run.ts'
import { verify } from '../../support/guarantee.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { addEffect, handle, readEffects, type Work } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import { CRON, type Operation, operation, recent, type Setup, setup } from './generator.ts'
import { guarantees, type History, jobGuarantees, timedGuarantees } from './guarantees.ts'

export const schedules: Feature<Setup, Operation> = {
  setup,
  operation,
  recent,
  prefersDefaults: true,
  permanentRows: /^\+queue\/digests\/(limits|gate|consumer)\b/,
  create: (world, drawn) => new SchedulesApplication(world, drawn),
}

/** Operates a stored schedule, beside a schedule in code. */
class SchedulesApplication implements Application<Operation> {
  readonly waitMsMax: number
  readonly #world: World
  readonly #setup: Setup
  readonly #queue: Queue<number, void>
  readonly #stored: History
  readonly #inCode: History
  readonly #declared = new Map<Process, Schedule>()
  #definition: { readonly everyMs: number; readonly isPaused: boolean } | undefined
  #isRemoved = false

  constructor(world: World, setup: Setup) {
    const history = (name: string, options: History['options'], isExclusive: boolean): History => ({
      name,
      world,
      options,
      isExclusive,
      periods: [],
      runs: new Map(),
      effects: new Map(),
    })
    this.waitMsMax = 12 * setup.unitMs
    this.#world = world
    this.#setup = setup
    this.#queue = this.#queueOf(world.observer)
    this.#stored = history(
      'digest',
      setup.stored,
      setup.stored.key !== undefined && setup.perKey.concurrency === 1,
    )
    this.#inCode = history('report', setup.inCode ?? {}, true)
    if (setup.inCode) recordInterval(this.#inCode, 2 * setup.unitMs)
  }

  async start(process: Process): Promise<void> {
    const { inCode, unitMs } = this.#setup
    await this.#queueOf(process.dure).work(
      (job) => this.#run(process, this.#stored, Date.parse(job.id.split('/')[1]!), job),
      { concurrency: 3 },
    )
    if (inCode === undefined || this.#isRemoved) return
    const run = (claim: ScheduledRun) => this.#run(process, this.#inCode, Number(claim.dueAt), claim)
    this.#declared.set(process, process.dure.schedule('report', this.#when(2 * unitMs), run, inCode))
  }

  async apply(operation: Operation): Promise<void> {
    const dure = this.#world.producers[0]!
    const { schedules } = this.#queueOf(dure)
    const { stored, unitMs } = this.#setup
    if (operation.kind === 'put') {
      const everyMs = operation.units * unitMs
      const when = this.#when(everyMs)
      if (operation.isInTransaction)
        await dure.transact((tx) => schedules.put('digest', when, 0, { ...stored, tx }))
      else await schedules.put('digest', when, 0, stored)
      this.#definition = { everyMs, isPaused: this.#definition?.isPaused ?? false }
    } else if (operation.kind === 'delete') {
      await schedules.delete('digest')
      this.#definition = undefined
    } else if (this.#definition !== undefined) {
      await schedules[operation.kind]('digest')
      this.#definition = { ...this.#definition, isPaused: operation.kind === 'pause' }
    }
    recordInterval(this.#stored, this.#definition?.isPaused ? undefined : this.#definition?.everyMs)
  }

  async finish(): Promise<string[]> {
    if (!this.#isRemoved) {
      const worker = this.#world.workers.find(({ state }) => state === 'up')
      if (worker === undefined) return ['the removal of the schedules']
      await this.apply({ kind: 'delete' })
      recordInterval(this.#inCode, undefined)
      this.#isRemoved = true
      await this.#declared.get(worker)?.remove()
    }
    const { waiting, delayed, running } = await this.#queue.count()
    return waiting + delayed + running > 0 ? ['scheduled jobs'] : []
  }

  async check(): Promise<void> {
    // A crash between the claim and the handler uses up the only attempt of a job, which is then logged as a dead letter.
    if (this.#setup.stored.attempts === 1 && this.#world.crashes.length > 0)
      for (const [, time] of this.#world.trace
        .join('\n')
        .matchAll(/job digest\/(\S+) .*has used its 1 attempt/g))
        this.#workOf(this.#stored, Date.parse(time!))
    for (const history of [this.#stored, this.#inCode]) {
      history.effects = await readEffects(this.#world.observer)
      verify(guarantees, history)
      if (this.#world.environment.isVirtual) verify(timedGuarantees, history)
    }
    verify(jobGuarantees, this.#stored)
  }

  async cleanUp(): Promise<void> {
    await this.#queue.discardDeadLetters()
  }

  #queueOf(dure: Dure): Queue<number, void> {
    return dure.queue('digests', { ...this.#setup.queue, key: () => undefined, perKey: this.#setup.perKey })
  }

  #when(everyMs: number): { cron: string } | { everyMs: number } {
    return this.#setup.isCron ? { cron: CRON[everyMs]! } : { everyMs }
  }

  #workOf(history: History, dueMs: number): Work {
    const name = `${history.name} of ${this.#world.timeOf(dueMs)}`
    const work = history.runs.get(dueMs) ?? { name, behaviour: this.#setup.behaviour, attempts: [] }
    history.runs.set(dueMs, work)
    return work
  }

  #run(process: Process, history: History, dueMs: number, claim: Job<number> | ScheduledRun): Promise<void> {
    const work = this.#workOf(history, dueMs)
    return handle(this.#world, process, work, claim, () =>
      process.dure.transact(async (tx) => {
        await addEffect(process.dure, tx, work.name)
        tx.confirm(claim)
      }),
    )
  }
}

/** Records that a schedule has this interval from now on, or is inactive. */
function recordInterval({ periods }: History, everyMs: number | undefined): void {
  const active = periods.find(({ toMs }) => toMs === Infinity)
  if (active?.everyMs === everyMs) return
  if (active !== undefined) active.toMs = Date.now()
  if (everyMs !== undefined)
    periods.push({ everyMs, fromMs: Date.now(), toMs: Infinity, droppedMs: Infinity })
  else for (const period of periods) period.droppedMs = Math.min(period.droppedMs, Date.now())
}
