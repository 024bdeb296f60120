import type { SagaState } from '../../../src/blocks/saga/inspect.ts'
import { isPatch } from '../../../src/blocks/saga/inspect.ts'
import { verify } from '../../support/guarantee.ts'
import { pick } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { follow, isPending } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import { sagas } from '../sagas/application.ts'
import { type Edit, type Operation, operation, type Setup, setup } from './generator.ts'
import { guarantees } from './guarantees.ts'
import { fitsOriginal, type History, positionOf, type Run } from './history.ts'
import { isHeldByCode, MISSING_UNDO, SagaCode } from './saga-code.ts'

/** Longer than the interval at which workers replay a run that their code has held. */
const REPLAYED_AFTER_MS = 180_000

export const sagaEdits: Feature<Setup, Operation> = {
  setup,
  operation,
  prefersDefaults: true,
  permanentRows: sagas.permanentRows,
  create: (world, drawn) => new SagaEditsApplication(world, drawn),
}

/** Deploys edits of one saga function while its runs are at any point, and repairs those runs. */
class SagaEditsApplication implements Application<Operation> {
  /** Stuck runs are never idle. This also keeps a scenario within the 23 hours for which they retry by themselves. */
  readonly waitMsMax = 1_200_000
  readonly #world: World
  readonly #history: History
  /** The code that a worker gets when it starts. The releases of the harness only restart workers. */
  #edit: Edit | undefined
  #isRolling = false
  #finishingSinceMs: number | undefined
  #checker: Process | undefined
  /** The runs whose changes the final phase has accepted. */
  readonly #accepted = new Set<Run>()

  constructor(world: World, setup: Setup) {
    this.#world = world
    this.#history = {
      world,
      setup,
      runs: [],
      outage: { untilMs: 0, hasEffects: false },
      holds: [],
      predictions: [],
      attempts: [],
      endings: [],
      compensations: [],
      repetitions: [],
    }
  }

  start(process: Process): Promise<void> {
    return new SagaCode(this.#history, process, this.#edit).work()
  }

  async apply(operation: Operation): Promise<unknown> {
    switch (operation.kind) {
      case 'start':
        return this.#startRun(operation.declinesAt)
      case 'deploy':
        return this.#deploy(operation.edit, operation.how)
      case 'outage':
        this.#history.outage = { ...operation, untilMs: Date.now() + operation.durationMs }
        return
      case 'pass time': {
        const { runtime } = (await this.#client()).connection
        return new Promise<void>((resolve) => runtime.timer(operation.durationMs, resolve))
      }
    }
    const states = await this.#readStates()
    const wanted = { retry: ['stuck'], restart: ['undone'], send: ['waiting', 'stuck'] }[
      operation.kind as string
    ]
    const candidates = states.filter(
      ([, { state, endedAtMs }]) => wanted?.includes(state) ?? endedAtMs === undefined,
    )
    const [run, state] = pick(candidates, operation.run) ?? []
    if (run === undefined || state === undefined) return
    this.#world.log(`${run.id} gets the ${operation.kind}`)
    switch (operation.kind) {
      case 'send':
        return this.#send(run, state)
      case 'retry':
        // Consent would also keep what a cleanup has reversed.
        return this.#retry(run, state, operation.from, operation.acceptChanges && !state.cleanupSteps)
      case 'restart':
        return this.#restart(run)
      case 'cancel':
        run.isCancelled = true
        return run.handle.cancel()
      case 'stop':
        return this.#stop(run)
    }
  }

  async observe(hasStoreChanged: boolean): Promise<void> {
    if (hasStoreChanged) await this.#readStates()
  }

  /** The operator leaves alone the runs that must continue by themselves: with retries left, and under compatible code. */
  async finish(): Promise<string[]> {
    const history = this.#history
    if (this.#finishingSinceMs === undefined) {
      this.#finishingSinceMs = Date.now()
      history.outage = { untilMs: 0, hasEffects: false }
      await this.#deploy(history.setup.endsWithRollback ? undefined : this.#edit, 'shutdown')
    }
    for (const [run, state] of await this.#readStates()) {
      const { error = '', cleanupSteps } = state
      if (state.state === 'waiting') await this.#send(run, state)
      if (state.state !== 'stuck' || Date.now() < this.#finishingSinceMs + REPLAYED_AFTER_MS) continue
      if (cleanupSteps !== undefined) await this.#retry(run, state, 0, false)
      // A step has used its `attempts`.
      else if (state.awaitsRepair && !state.retryAtMs && !isHeldByCode(error))
        await this.#retry(run, state, undefined, false)
      else if (!isHeldByCode(error) || run.prediction?.isCompatible) continue
      // Consent cannot bring back an `undo` that the code has removed, or that it no longer reaches because it throws.
      else if (MISSING_UNDO.test(error) || (this.#accepted.has(run) && error.includes('the replay failed')))
        await this.#stop(run)
      else {
        this.#accepted.add(run)
        await this.#retry(run, state, undefined, true)
      }
    }
    return history.runs.filter(({ reply }) => isPending(reply)).map(({ id }) => id)
  }

  async check(): Promise<void> {
    await this.#readStates()
    verify(guarantees, this.#history)
  }

  async cleanUp(): Promise<void> {
    await this.#world.observer.queue('tasks').discardDeadLetters()
  }

  async #client(): Promise<Process> {
    this.#checker ??= await this.#world.spawn('client')
    return this.#checker
  }

  async #saga(): Promise<SagaCode['saga']> {
    return new SagaCode(this.#history, await this.#client(), this.#edit).saga
  }

  async #startRun(declinesAt: number | undefined): Promise<void> {
    const { runs, setup } = this.#history
    const saga = await this.#saga()
    const id = `run${runs.length}`
    const run: Run = {
      id,
      handle: saga.get(id),
      reply: {},
      declinesAt: declinesAt && declinesAt % setup.program.length,
      journal: [],
      cycle: 0,
      prediction: this.#isRolling ? undefined : { problem: undefined, journal: [], isCompatible: true },
      acceptedFrom: Infinity,
      charges: [],
      undoneAtMs: [],
    }
    await saga.start({ run: runs.push(run) - 1, cycle: 0 }, { id })
    run.reply = follow(this.#world, id, run.handle.result())
  }

  /** Except in a rolling deploy, `checkReplay` runs while no worker does, so that it sees what the new code will. */
  async #deploy(edit: Edit | undefined, how: Extract<Operation, { kind: 'deploy' }>['how']): Promise<void> {
    const { runs, setup, predictions } = this.#history
    const world = this.#world
    this.#edit = edit
    this.#isRolling = how === 'rolling'
    for (const worker of world.workers.slice(0, this.#isRolling ? 1 : undefined)) {
      if (how === 'crash') world.crash(worker)
      if (worker.state === 'gone') continue
      worker.state = 'closing'
      await worker.dure.close({ timeoutMs: 1_000 })
      world.exit(worker)
    }
    for (const run of runs) run.prediction = undefined
    if (this.#isRolling) return
    const { problems } = await (await this.#saga()).checkReplay()
    for (const { id, reason } of problems) world.log(`checkReplay lists ${id}: ${reason}`)
    for (const [run, { steps }] of await this.#readStates()) {
      const { journal } = run
      // The original code begins no statement while a step of an earlier one has yet to succeed.
      const last = Math.max(...journal.map(positionOf))
      const wasOvertaken = steps.some(
        ({ name, state }) =>
          (state === 'running' || state === 'failed') && !name.includes('race') && positionOf(name) < last,
      )
      const isCompatible =
        (edit?.isPatched ?? true) && !steps.some(isPatch) && !wasOvertaken && fitsOriginal(setup, journal)
      run.prediction = { problem: problems.find(({ id }) => id === run.id)?.reason, journal, isCompatible }
      predictions.push({ ...run })
    }
  }

  /** Also records the journal of each run, and how it has ended. */
  async #readStates(): Promise<(readonly [Run, SagaState])[]> {
    const { runs, endings, compensations } = this.#history
    const states: (readonly [Run, SagaState])[] = []
    for (const run of runs) {
      const state = await run.handle.state({ results: true })
      if (state === undefined) continue
      states.push([run, state])
      const journal = state.steps.filter((step) => !isPatch(step)).map(({ name }) => name)
      const { error = '', result = [] } = state
      run.journal = journal
      if (state.state === 'undone') compensations.push({ run: { ...run }, error })
      const name =
        state.state === 'undone'
          ? /<(.+)>/.exec(error)?.[1]
          : (result as string[]).find((each) => each.endsWith('return'))
      if (name !== undefined) endings.push({ run: { ...run }, name, journal })
    }
    return states
  }

  async #send(run: Run, { steps }: SagaState): Promise<void> {
    for (const { name, state } of steps) {
      if (state !== 'waiting' || !name.includes('receive')) continue
      await run.handle.send(name, null).catch(async (error) => {
        if ((await run.handle.state())?.endedAtMs === undefined) throw error
      })
    }
  }

  async #retry(run: Run, state: SagaState, step: number | undefined, acceptChanges: boolean): Promise<void> {
    // After a cleanup, a careful operator goes back to the step whose effect it reversed.
    const hasCleanup = run.journal.some((name) => name.endsWith('refund'))
    const from =
      step === undefined || !state.awaitsRepair ? undefined : pick(run.journal, hasCleanup ? 0 : step)
    // A plain retry accepts code that ends the run in place of the failed step.
    const failed = state.steps
      .filter((each) => each.state === 'failed')
      .map(({ name }) => positionOf(name) - 0.5)
    run.acceptedFrom = acceptChanges ? -Infinity : Math.min(run.acceptedFrom, ...failed)
    run.hasAcceptedChanges ||= acceptChanges
    run.isRewound ||= from !== undefined
    this.#world.log(
      `${run.id} is retried from ${from ?? 'where it is'}${acceptChanges ? ', accepting changes' : ''}`,
    )
    await run.handle.retry({ from, keepMessages: false, acceptChanges }).catch((error) => {
      if (error.code !== 'invalid' || state.cleanupSteps === undefined || from !== undefined) throw error
    })
  }

  async #restart(run: Run): Promise<void> {
    const prediction = run.prediction && { problem: undefined, journal: [], isCompatible: true }
    Object.assign(run, { declinesAt: undefined, isCancelled: false, journal: [], prediction })
    if (!(await run.handle.restart())) throw new Error(`${run.id} is undone, but was not restarted`)
    run.reply = follow(this.#world, run.id, run.handle.result())
  }

  async #stop(run: Run): Promise<void> {
    if (await run.handle.stop()) run.stoppedAtMs ??= Date.now()
  }
}
