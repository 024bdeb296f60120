import type { Lease } from '../../../src/ports/key-value/lease.ts'
import { verify } from '../../support/guarantee.ts'
import { pick } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import type { Process, World } from '../harness/world.ts'
import { sagas } from '../sagas/application.ts'
import { topics } from '../topics/application.ts'
import { BRIEF_MS_MAX, type Crash, type Operation, operation, type Setup, setup } from './generator.ts'
import { guarantees, type Round, type Task } from './guarantees.ts'
import { runHandler, sleep } from './run-handler.ts'
import { TARGETS, type Target } from './targets.ts'

/** Workers poll while a handler blocks, so virtual time is not free. */
const OPERATIONS_MAX = 5
const CHECK_EVERY_MS = 1_000
/** Longer than the grace that a process gives the others after it has lost its own lease. */
const CALM_MS = 10_000

export const computing: Feature<Setup, Operation> = {
  setup,
  operation,
  permanentRows: new RegExp(
    `${sagas.permanentRows.source}|${topics.permanentRows.source.replaceAll('events', 'event-\\d')}`,
  ),
  create: (world, drawn) => new ComputingApplication(world, drawn),
}

interface Work {
  readonly target: number
  readonly plan: Task['plan']
  readonly count: number
}

/** Runs handlers that compute, in rounds. A round ends with its work, so that each has only the faults that it records. */
class ComputingApplication implements Application<Operation> {
  readonly waitMsMax = 2_000
  readonly #world: World
  readonly #setup: Setup
  readonly #targets: readonly Target[]
  readonly #tasks: Task[] = []
  readonly #rounds: Round[] = []
  /** The leases that were held when the current round or one of its handlers started. */
  readonly #leases = new Map<Lease, Process>()
  #clock: Process | undefined
  #operations = 0

  constructor(world: World, setup: Setup) {
    this.#world = world
    this.#setup = setup
    this.#targets = setup.kinds.map((kind, at) =>
      TARGETS[kind]({
        world,
        setup,
        name: `${kind}-${at}`,
        handle: (process, numbers, deliveries) => {
          this.#noteLeases(process)
          const tasks = numbers.map((number) => this.#tasks[number]!)
          return runHandler(world, process, tasks, deliveries)
        },
      }),
    )
  }

  async start(process: Process): Promise<void> {
    for (const target of this.#targets) await target.start(process)
  }

  async apply(operation: Operation): Promise<void> {
    if (++this.#operations > OPERATIONS_MAX) return
    switch (operation.kind) {
      case 'compute briefly':
        return this.#runRound([operation], operation.crash)
      case 'block': {
        const { beside, crash } = operation
        const work = { ...operation, count: 1 }
        await this.#runRound(beside === undefined ? [work] : [beside, work], crash)
        if (operation.isRepeated) await this.#runRound([work])
        return
      }
      case 'crash in a handler':
        return this.#runRound([{ ...operation, plan: 'crashes', count: 1 }])
      default:
        return operation satisfies never
    }
  }

  async finish(): Promise<string[]> {
    return []
  }

  async check(): Promise<void> {
    verify(guarantees, {
      continues: this.#setup.ifDisconnected === 'continue',
      workers: this.#world.workers.length,
      rounds: this.#rounds,
    })
  }

  async cleanUp(): Promise<void> {
    for (const target of this.#targets) await target.cleanUp?.()
  }

  async #runRound(work: readonly Work[], crash?: Crash): Promise<void> {
    const world = this.#world
    await this.#restartWorkers()
    const [startMs, first, crashesBefore] = [Date.now(), this.#tasks.length, world.crashes.length]
    this.#leases.clear()
    for (const process of world.workers) this.#noteLeases(process)
    const pending = new Set(await Promise.all(work.map((each) => this.#add(each))))
    const tasks = this.#tasks.slice(first)
    const isRunning = ({ runs }: Task) =>
      runs.some(({ process, endMs }) => process.state !== 'gone' && endMs > Date.now())
    while (pending.size > 0 || tasks.some(isRunning)) {
      await this.#sleep(CHECK_EVERY_MS)
      if (Date.now() - startMs === crash?.afterMs) world.crash(pick(world.workers, crash.worker)!)
      await this.#restartWorkers()
      if (tasks.some(isRunning)) continue
      for (const hasEnded of pending) if (await hasEnded()) pending.delete(hasEnded)
    }
    await this.#sleep(CALM_MS)
    this.#rounds.push({
      tasks,
      crashes: world.crashes.slice(crashesBefore),
      lostLeases: [...this.#leases].filter(([{ signal }]) => signal.aborted).map(([, process]) => process),
    })
  }

  /** Returns a function that records the outcomes of the new tasks, and tells whether they have ended. */
  async #add({ target, plan, count }: Work): Promise<() => Promise<boolean>> {
    const kind = this.#setup.kinds[target]!
    const series = plan !== 'crashes' && plan.computeMs <= BRIEF_MS_MAX ? 'brief' : 'single'
    const scope = kind === 'schedule' ? `${target} ${series}` : String(target)
    const numbers = Array.from({ length: count }, (_, at) => this.#tasks.length + at)
    for (const number of numbers) this.#tasks.push({ name: `${kind} ${number}`, kind, scope, plan, runs: [] })
    const read = await this.#targets[target]!.add(numbers, series)
    return async () => {
      const outcomes = await read()
      for (const [at, outcome] of outcomes?.entries() ?? []) this.#tasks[numbers[at]!]!.outcome = outcome
      return outcomes !== undefined
    }
  }

  #noteLeases(process: Process): void {
    for (const lease of process.connection.leases!()) this.#leases.set(lease, process)
  }

  /** The scenario does this only between operations. */
  async #restartWorkers(): Promise<void> {
    const { workers } = this.#world
    for (const [at, { name, release, state }] of workers.entries()) {
      if (state !== 'gone') continue
      const process = (workers[at] = await this.#world.spawn(name, release))
      const exited = new Promise<void>((resolve) => process.onExit.add(resolve))
      await Promise.race([this.start(process), exited])
      if (process.state === 'starting') process.state = 'up'
    }
  }

  async #sleep(durationMs: number): Promise<void> {
    await sleep((this.#clock ??= await this.#world.spawn('clock')), durationMs)
  }
}
