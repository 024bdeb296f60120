import type { Dure } from '../../../src/app/dure.ts'
import type { SagaState } from '../../../src/blocks/saga/inspect.ts'
import type { Saga } from '../../../src/blocks/saga/saga.ts'
import type { Tx } from '../../../src/blocks/transaction/tx.ts'
import { verify } from '../../support/guarantee.ts'
import { isOutOfTime, mayBeUsedUp } from '../harness/attempt-rules.ts'
import { DAY_MS, HOUR_MS, pick } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { follow, isPending, never, readEffects } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import { checkLists, purgeAndCheck } from './find-and-purge.ts'
import { holds, type Operation, operation, recent, type Setup, setup } from './generator.ts'
import { guarantees } from './guarantees.ts'
import { addProgram, type History, mayThrow, type Run } from './history.ts'
import { SagaCode } from './saga-code.ts'

const NAMES = ['child', 'order', 'trip']
const REPAIRS_MAX = 4

export const sagas: Feature<Setup, Operation> = {
  setup,
  operation,
  recent,
  prefersDefaults: true,
  permanentRows:
    /^\+queue\/[^/]+\/(limits|gate|consumer)\b|^\+saga\/\w+\/in\/\/tasks\b|:ended\/job\/09\/0+\/ =/,
  create: (world, drawn) => new SagasApplication(world, drawn),
}

/** A compensation needs an operator only once its time or its crashes are used up. */
function needsOperator({ actions }: Run, world: World): boolean {
  return actions.some(
    ({ undo }) => undo && (isOutOfTime(world, undo, {}) || mayBeUsedUp({}, 0, world.crashes.length)),
  )
}

/** A run is also `stuck` between the retries of a step. */
const isLeftToOperator = (run: Pick<SagaState, 'state' | 'isRetrying'> | undefined): boolean =>
  run?.state === 'stuck' && !run.isRetrying

/** Operates two sagas that use the same ids, the same child saga and the same queue. */
class SagasApplication implements Application<Operation> {
  readonly #world: World
  readonly #history: History
  /** The latest run of each saga and id. */
  readonly #current = new Map<string, Run>()
  #finishingSinceMs: number | undefined

  constructor(world: World, setup: Setup) {
    this.#world = world
    this.#history = { world, setup, runs: [], programs: [], actions: [], effects: new Map(), retries: 0 }
  }

  /**
   * A run is retried every minute while the code cannot replay it, so days of that are not idle. Neither are the 23 hours
   * for which a run is retried after its function has thrown.
   */
  get waitMsMax(): number {
    const { workers, finalRelease } = this.#world
    if (workers.some(({ state, release }) => state === 'up' && release !== finalRelease)) return 600_000
    return this.#history.runs.some((run) => isPending(run.reply) && mayThrow(run)) ? HOUR_MS : Infinity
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
        if (run.start.options.key !== undefined) await this.#purge(run.start.saga, run.start.options.key)
        return this.#startRun(run.start)
      case 'cancel':
        return this.#cancel(run, operation.inTransaction)
      case 'retry':
        return this.#retry(run, operation.options.from)
      case 'retry many':
        return this.#counted(
          this.#sagaOf(this.#world.observer, run.start.saga).retryMany({
            ...operation.options,
            state: 'stuck',
          }),
        )
      case 'restart':
        return this.#restart(run)
      case 'send':
        return this.#send(run, operation.options.idempotencyKey, operation.inTransaction)
    }
  }

  async observe(hasStoreChanged: boolean): Promise<void> {
    const { environment } = this.#world
    if (hasStoreChanged && environment.isVirtual && this.#history.runs.length > 0)
      for (const name of NAMES) await checkLists(this.#world.observer, name)
  }

  async finish(): Promise<string[]> {
    this.#finishingSinceMs ??= Date.now()
    const open = this.#history.runs.filter(({ reply }) => isPending(reply))
    for (const run of open) if (!run.isDuplicate) await this.#send(run)
    for (const run of open) if (!run.isDuplicate) await this.#repair(run)
    if (open.some((run) => needsOperator(run, this.#world))) {
      for (const name of NAMES) {
        const saga = this.#sagaOf(this.#world.observer, name)
        for await (const { id } of saga.list({ state: 'stuck' })) await this.#counted(saga.get(id).retry())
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
    for (const key of ['a', 'b']) await this.#purge('order', key)
    await this.#world.observer.queue('tasks').discardDeadLetters()
  }

  /** On real time, runs would end between the check's reads. */
  async #purge(saga: string, key: string): Promise<void> {
    if (!this.#world.environment.isVirtual) return
    this.#world.log(`the key ${key} of ${saga} is purged`)
    await purgeAndCheck(this.#world.observer, saga, key)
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
      messages: [],
      repetitions: [],
      repairs: 0,
      reply: {},
    }
    this.#history.runs.push(run)
    const started = await saga.start(addProgram(this.#history, run, run.name, start.program), options)
    this.#world.log(`${run.name} is ${started.isDuplicate ? 'a duplicate of' : 'started as'} ${run.address}`)
    run.unsent.push(...run.messages)
    run.isDuplicate = started.isDuplicate
    run.reply = follow(this.#world, run.name, started.result())
    if (!run.isDuplicate) this.#current.set(run.address, run)
  }

  async #cancel(run: Run, inTransaction = false): Promise<void> {
    // A cancellation in a transaction returns nothing, so it is used only where the run cannot complete first.
    if (inTransaction && (await this.#isHeld(run)))
      await this.#producerOf(run).transact((tx) => run.handle.cancel(undefined, { tx }))
    else if (!(await run.handle.cancel())) return
    this.#world.log(`${run.name} is cancelled`)
    run.isCancelled = true
    run.reply = follow(this.#world, run.name, run.handle.result())
  }

  async #retry(run: Run, step: string | undefined): Promise<void> {
    const hasStep = (await run.handle.state())?.steps.some(({ name }) => name === step)
    const from = hasStep && (await this.#isHeld(run)) ? step : undefined
    const line = this.#world.log(`${run.name} is retried from ${from ?? 'its failure'}`)
    const repeat = from === undefined ? undefined : 'all'
    if (!(await this.#counted(run.handle.retry({ from, keepMessages: false, repeat }))) || from === undefined)
      return
    run.repetitions.push(line)
    run.unsent.push(...run.messages)
  }

  async #counted(retry: Promise<boolean | number>): Promise<boolean> {
    const hasResumed = Boolean(await retry)
    if (hasResumed) this.#history.retries++
    return hasResumed
  }

  async #restart(run: Run): Promise<void> {
    const line = this.#world.log(`${run.name} is restarted, if it is undone`)
    if (run.reply.code !== 'undone') return
    // The faulty release fails only replays, and a restarted run has nothing to replay.
    for (const program of this.#history.programs) if (program.run === run) program.hasCompletedStep = false
    const isRestarted = await run.handle.restart().catch((error) => {
      if (!error.message.includes('may repeat uncompensated effects')) throw error
      this.#world.log(`the restart of ${run.name} is refused`)
      return run.handle.restart({ repeat: 'all' })
    })
    if (!isRestarted) return
    run.repetitions.push(line)
    run.unsent.push(...run.messages)
    run.isCancelled = false
    run.reply = follow(this.#world, run.name, run.handle.result())
  }

  /** Resumes a stuck run or its stuck children a few times, and then gives up. */
  async #repair(run: Run): Promise<void> {
    const { setup } = this.#history
    const child = this.#sagaOf(this.#world.observer, 'child')
    const { steps = [] } = (await run.handle.state()) ?? {}
    const isHeld = await this.#isHeld(run)
    const hasCall = steps.some(
      ({ name, state }) => state === 'waiting' && run.start.program[Number(name)]?.kind === 'child',
    )
    const mayHoldChild = hasCall && holds(setup.child)
    const children = mayHoldChild ? await Array.fromAsync(child.list({ state: 'stuck' })) : []
    if (!isHeld && !children.some(isLeftToOperator)) return
    // The waits of the final phase double, so a late repair would not end in time.
    if (++run.repairs > REPAIRS_MAX || Date.now() > this.#finishingSinceMs! + DAY_MS) await this.#cancel(run)
    else if (isHeld) await this.#retry(run, run.repairs === 2 ? '0' : undefined)
    else await this.#counted(child.retryMany({ state: 'stuck' }))
  }

  async #isHeld({ handle, isCancelled }: Run): Promise<boolean> {
    if (!holds(this.#history.setup.parent) || isCancelled) return false
    return isLeftToOperator(await handle.state())
  }

  #producerOf({ start }: Run): Dure {
    return this.#world.producers[start.producer]!
  }

  async #send(run: Run, keyPrefix?: string, inTransaction = false): Promise<void> {
    const name = run.unsent.shift()
    if (name === undefined || !isPending(run.reply)) return
    const idempotencyKey = keyPrefix && `${keyPrefix} ${run.repetitions.length} ${run.unsent.length}`
    const send = (tx?: Tx) => run.handle.send(name, run.name, { idempotencyKey, tx })
    await (inTransaction ? this.#producerOf(run).transact(send) : send())
  }
}
