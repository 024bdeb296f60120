import type { Dure } from '../../../src/app/dure.ts'
import type { Saga } from '../../../src/blocks/saga/saga.ts'
import { DAY_MS, pick } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { follow, hasSucceeded, isPending, never, readEffects } from '../harness/handler.ts'
import { verify } from '../harness/verify.ts'
import type { Process, World } from '../harness/world.ts'
import { type Operation, operation, type Setup, setup } from './generator.ts'
import { guarantees } from './guarantees.ts'
import { addProgram, type History, type Run } from './history.ts'
import { SagaCode } from './saga-code.ts'

export const sagas: Feature<Setup, Operation> = {
  setup,
  operation,
  permanentRows: /^\+queue\/[^/]+\/(limits|gate)\b|^\+saga\/\w+\/in\/\/tasks\b/,
  create: (world, drawn) => new SagasApplication(world, drawn),
}

/** Only a compensation that still fails after a day may need an operator. */
function needsOperator({ actions }: Run): boolean {
  return actions.some(({ undo }) =>
    undo?.attempts.some((each) => !hasSucceeded(each) && each.endMs >= undo.attempts[0]!.startMs + DAY_MS),
  )
}

/** Operates two sagas that use the same ids, the same child saga and the same queue. */
class SagasApplication implements Application<Operation> {
  readonly #world: World
  readonly #history: History
  /** The latest run of each saga and id. */
  readonly #current = new Map<string, Run>()

  constructor(world: World, setup: Setup) {
    this.#world = world
    this.#history = { world, setup, runs: [], programs: [], actions: [], effects: new Map() }
  }

  /** A run is retried every minute while the code cannot replay it, so days of that are not idle. */
  get waitMsMax(): number {
    const { workers, finalRelease } = this.#world
    return workers.some(({ state, release }) => state === 'up' && release !== finalRelease)
      ? 600_000
      : Infinity
  }

  start(process: Process): Promise<void> {
    return new SagaCode(this.#history, process).work()
  }

  async apply(operation: Operation): Promise<unknown> {
    if (operation.kind === 'start') return this.#startRun(operation)
    const run = pick([...this.#current.values()], operation.run)
    if (run === undefined) return
    switch (operation.kind) {
      case 'start again':
        return this.#startRun(run.start)
      case 'cancel':
        if (!(await run.handle.cancel())) return
        this.#world.log(`${run.name} is cancelled`)
        run.isCancelled = true
        run.reply = follow(this.#world, run.name, run.handle.result())
        return
      case 'retry':
        return run.handle.retry()
      case 'send':
        return this.#send(run, operation.options.idempotencyKey)
    }
  }

  async finish(): Promise<string[]> {
    const open = this.#history.runs.filter(({ reply }) => isPending(reply))
    for (const run of open) if (!run.isDuplicate) await this.#send(run)
    if (open.some(needsOperator)) {
      for (const name of ['child', 'order', 'trip']) {
        const saga = this.#sagaOf(this.#world.observer, name)
        for await (const { id } of saga.list({ state: 'stuck' })) await saga.get(id).retry()
      }
    }
    return open.map(({ name }) => name)
  }

  async check(): Promise<void> {
    for (const [name, count] of await readEffects(this.#world.observer))
      this.#history.effects.set(name, count)
    verify(guarantees, this.#history)
  }

  async cleanUp(): Promise<void> {
    await this.#world.observer.queue('tasks').discardDeadLetters()
  }

  #sagaOf(dure: Dure, name: string): Saga<number, string[]> {
    return dure.saga<number, string[]>(name, never, this.#history.setup.parent)
  }

  async #startRun(start: Run['start']): Promise<void> {
    const saga = this.#sagaOf(this.#world.producers[start.producer]!, start.saga)
    const options = { id: 'x', ...start.options }
    const run: Run = {
      name: `run ${this.#history.runs.length}`,
      address: `${start.saga}/${options.id}`,
      start,
      handle: saga.get(options.id),
      instructions: [],
      actions: [],
      unsent: [],
      reply: {},
    }
    this.#history.runs.push(run)
    const started = await saga.start(addProgram(this.#history, run, run.name, start.program), options)
    this.#world.log(`${run.name} is ${started.isDuplicate ? 'a duplicate of' : 'started as'} ${run.address}`)
    run.isDuplicate = started.isDuplicate
    run.reply = follow(this.#world, run.name, started.result())
    if (!run.isDuplicate) this.#current.set(run.address, run)
  }

  async #send(run: Run, keyPrefix?: string): Promise<void> {
    const name = run.unsent.shift()
    if (name === undefined || !isPending(run.reply)) return
    await run.handle.send(name, run.name, {
      idempotencyKey: keyPrefix && `${keyPrefix} ${run.unsent.length}`,
    })
  }
}
