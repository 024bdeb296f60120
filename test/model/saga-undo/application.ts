import type { SagaRun } from '../../../src/blocks/saga/saga-run.ts'
import { Guarantee, Violation, verify } from '../../support/guarantee.ts'
import { HOUR_MS, pick } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { never } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import { sagas } from '../sagas/application.ts'
import { type Operation, operation, type Setup, type Stage, setup } from './generator.ts'
import { type Account, guarantees, type Run } from './guarantees.ts'
import { defineSaga, type Result, sagaOptions, stepName } from './saga-code.ts'

const REPLAYS = new Guarantee('saga-undo', 'unchanged code can replay its runs')

export const sagaUndo: Feature<Setup, Operation> = {
  setup,
  operation,
  prefersDefaults: true,
  permanentRows: sagas.permanentRows,
  create: (world, drawn) => new SagaUndoApplication(world, drawn),
}

/** Runs parallel steps whose effects grow with each call, and repairs the runs as an operator would. */
class SagaUndoApplication implements Application<Operation> {
  /** Ended runs must not expire before they are read. */
  readonly waitMsMax = HOUR_MS / 4
  readonly #world: World
  readonly #setup: Setup
  readonly #runs: Run[] = []

  constructor(world: World, setup: Setup) {
    this.#world = world
    this.#setup = setup
  }

  async start(process: Process): Promise<void> {
    await defineSaga(this.#world, process, this.#setup, this.#runs).work(this.#setup.work)
  }

  async apply(operation: Operation): Promise<unknown> {
    if (operation.kind === 'start') return this.#startRun(operation.program)
    await this.#recordEnds()
    const candidates = this.#runs.filter(({ hasEnded }) => hasEnded === (operation.kind === 'restart'))
    const run = pick(candidates, operation.run)
    if (run === undefined) return
    this.#world.log(`the operation is for ${run.name}`)
    const handle = this.#handleOf(run)
    switch (operation.kind) {
      case 'cancel':
        return handle.cancel()
      case 'retry': {
        const { steps, awaitsRepair } = (await handle.state())!
        const from = awaitsRepair && operation.from !== undefined ? pick(steps, operation.from) : undefined
        return awaitsRepair && this.#retry(run, from?.name)
      }
      case 'restart':
        if (run.lives.at(-1)!.state === 'undone') run.hasEnded = !(await handle.restart())
        return
    }
  }

  async finish(): Promise<string[]> {
    const warning = this.#world.trace.find((line) => line.includes('is stuck until a worker can replay it'))
    if (this.#runs.length > 0) REPLAYS.applied()
    if (warning !== undefined) throw new Violation(REPLAYS, warning.trim())
    await this.#recordEnds()
    const open = this.#runs.filter(({ hasEnded }) => !hasEnded)
    for (const run of open) if ((await this.#handleOf(run).state())!.awaitsRepair) await this.#retry(run)
    return open.map(({ name }) => name)
  }

  async check(): Promise<void> {
    verify(guarantees, { world: this.#world, runs: this.#runs })
  }

  async cleanUp(): Promise<void> {}

  get #saga() {
    return this.#world.observer.saga<number, Result>('booking', never, sagaOptions(this.#setup))
  }

  #handleOf({ name }: Run): SagaRun<Result> {
    return this.#saga.get(name)
  }

  #startRun(program: readonly Stage[]): Promise<unknown> {
    const name = `run ${this.#runs.length}`
    const accounts = new Map<string, Account>()
    for (const [stage, { branches }] of program.entries())
      for (const [branch, bookings] of branches.entries())
        for (const [at, booking] of bookings.entries()) {
          const step = stepName(stage, branch, at)
          const history = { held: new Map(), cutShort: new Set<string>(), requests: 0, undoCalls: 0 }
          accounts.set(step, { name: `${name}/${step}`, booking, ...history })
        }
    const input = this.#runs.push({ name, program, accounts, lives: [], hasEnded: false }) - 1
    return this.#saga.start(input, { id: name })
  }

  /** A retry is refused if steps began after the failure, as with `allSettled`. None of them reverses an effect here. */
  #retry(run: Run, from?: string): Promise<boolean> {
    this.#world.log(`${run.name} is retried from ${from ?? 'its failure'}`)
    return this.#handleOf(run).retry({ from, acceptChanges: true })
  }

  async #recordEnds(): Promise<void> {
    for (const run of this.#runs.filter(({ hasEnded }) => !hasEnded)) {
      const { state, result, endedAtMs } = (await this.#handleOf(run).state({ results: true }))!
      if (endedAtMs === undefined) continue
      this.#world.log(`${run.name} is ${state}`)
      const held = new Map(
        [...run.accounts.values()].map((each) => [
          each,
          [...each.held.values()].flatMap((items) => [...items]),
        ]),
      )
      run.lives.push({ state, result, held })
      run.hasEnded = true
    }
  }
}
