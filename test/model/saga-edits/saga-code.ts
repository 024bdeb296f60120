import type { Queue } from '../../../src/blocks/queue/queue.ts'
import type { Saga } from '../../../src/blocks/saga/saga.ts'
import type { Step, Steps } from '../../../src/blocks/saga/steps.ts'
import type { Process } from '../harness/world.ts'
import { branchingAt, type Edit, type Statement } from './generator.ts'
import { branchOf, type Charge, type History, nameOf, type Run } from './history.ts'
import { Declined, Service } from './service.ts'

export interface Input {
  readonly run: number
  /** 1 after `continueAsNew`, which a run calls only once. */
  readonly cycle: number
}

/** The input of a child or a job, which has the effect of the parent's step. */
interface Task extends Input {
  readonly step: string
}

/** The errors of runs that are stuck because of their code, and not because a step has failed. */
export const MISSING_UNDO: RegExp = /no longer calls it with an undo/
export const isHeldByCode = (reason: string): boolean =>
  /before it is back|the replay failed/.test(reason) || MISSING_UNDO.test(reason)

/** One release of the saga: the drawn program, with at most one edit. It returns the steps whose effects must exist. */
export class SagaCode {
  readonly saga: Saga<Input, string[]>
  readonly #history: History
  readonly #edit: Edit | undefined
  readonly #service: Service
  readonly #child: Saga<Task, void>
  readonly #queue: Queue<Task, void>

  constructor(history: History, process: Process, edit: Edit | undefined) {
    this.#history = history
    this.#edit = edit
    this.#service = new Service(history, process)
    this.#queue = process.dure.queue('tasks')
    this.#child = process.dure.saga('child', (steps, task: Task) =>
      this.#step(steps, task, { hasUndo: true, durationMs: 2_700, policy: {} }),
    )
    this.saga = process.dure.saga('order', this.#body, { undoOn: [Declined] })
  }

  async work(): Promise<void> {
    const { world, runs, holds } = this.#history
    await this.saga.work({
      onTrouble({ kind, where, error }) {
        const run = runs.find(({ id }) => where === `saga order/${id}`)
        world.log(`${where} reports ${kind}: ${error}`)
        if (run && kind === 'stuck' && isHeldByCode(String(error)))
          holds.push({ run: { ...run }, reason: String(error) })
      },
    })
    await this.#child.work()
    await this.#queue.work(({ id: key, signal, data: { run, step, cycle } }) =>
      this.#service.charge(runs[run]!, { step, key, cycle, signal, hasUndo: true, durationMs: 300 }),
    )
  }

  readonly #body = async (steps: Steps, input: Input): Promise<string[]> => {
    const { runs, setup, endings } = this.#history
    const run = runs[input.run]!
    if (input.cycle > run.cycle) {
      endings.push({ ...run.continuation!, run: { ...run } })
      run.cycle = input.cycle
      run.journal = []
      run.prediction &&= { ...run.prediction, journal: [] }
    }
    const effects: string[] = []
    for (const [at, statement] of setup.program.entries()) {
      const change = await this.#changeAt(steps, at)
      const added = `${at - 0.5} added`
      switch (change?.kind) {
        case 'add': {
          const step = `${added} ${change.leaf.kind}`
          effects.push(...(await this.#execute(steps, { ...input, step }, change.leaf, change)))
          break
        }
        case 'throw':
          throw new Declined(`<${added} throw> is declined`)
        case 'return':
          return [...effects, `${added} return`]
        case 'continueAsNew':
          if (input.cycle > 0) break
          run.continuation = { name: `${added} continueAsNew`, journal: run.journal }
          return steps.continueAsNew({ ...input, cycle: 1 })
        case 'remove':
          continue
      }
      const isRenamed = change?.kind === 'rename'
      const renamesBranch = isRenamed && branchingAt(setup, this.#edit) === at
      const step = `${nameOf(at, statement)}${isRenamed && !renamesBranch ? ' renamed' : ''}`
      try {
        effects.push(...(await this.#execute(steps, { ...input, step }, statement, { renamesBranch })))
      } catch (error) {
        if (statement.kind === 'step with cleanup') await this.#refund(steps, run, step, effects[0])
        throw error
      }
    }
    return effects
  }

  async #changeAt(steps: Steps, at: number): Promise<Edit['change'] | undefined> {
    const edit = this.#edit
    const { setup } = this.#history
    if (edit === undefined || (branchingAt(setup, edit) ?? edit.at % setup.program.length) !== at)
      return undefined
    return !edit.isPatched || (await steps.patched(`${edit.change.kind} at ${at}`)) ? edit.change : undefined
  }

  async #execute(
    steps: Steps,
    task: Task,
    statement: Statement,
    { declines = false, renamesBranch = false } = {},
  ): Promise<string[]> {
    const { step } = task
    const branch = (each: Statement, at: number) => () => {
      const name = `${branchOf(step, at, each)}${renamesBranch && at === 0 ? ' renamed' : ''}`
      return this.#execute(steps, { ...task, step: name }, each)
    }
    switch (statement.kind) {
      case 'step':
      case 'step with cleanup':
        await this.#step(steps, task, statement, declines)
        return [step]
      case 'child':
        await steps.call(step, this.#child, task)
        return [step]
      case 'jobs': {
        const undo = this.#undo(task, (charge) => charge.step === step && charge.cycle === task.cycle)
        await steps.jobs(step, this.#queue, [task], { undo })
        return [step]
      }
      case 'sleep':
        await steps.sleep(step, statement.durationMs)
        return []
      case 'receive':
        await steps.receive(step)
        return []
      case 'parallel':
        return (await Promise.all(statement.branches.map((each, at) => branch(each, at)()))).flat()
      case 'race':
        return (await steps.race(step, Object.fromEntries(statement.branches.map(branch).entries()))).value
    }
  }

  #step(
    steps: Steps,
    task: Task,
    { hasUndo, durationMs, policy }: Omit<Extract<Statement, { kind: 'step' }>, 'kind'>,
    declines = false,
  ): Promise<void> {
    const { step, cycle } = task
    const run = this.#history.runs[task.run]!
    const undo = hasUndo ? this.#undo(task, (charge, key) => charge.key === key) : undefined
    return steps.step(
      step,
      ({ key, signal }) =>
        this.#service.charge(run, { step, key, cycle, signal, hasUndo, durationMs, declines }),
      { ...policy, undo },
    )
  }

  #undo(task: Task, matches: (charge: Charge, key: string) => boolean): (step: Step) => Promise<void> {
    const run = this.#history.runs[task.run]!
    return ({ key, signal }) => {
      run.undoneAtMs.push(Date.now())
      return this.#service.reverse(run, `undo of ${task.step}`, signal, (charge) => matches(charge, key))
    }
  }

  /** The `catch` block that a plain retry must not pass over: it reverses the run's first effect. */
  #refund(steps: Steps, run: Run, failed: string, first: string | undefined): Promise<void> {
    const name = `${failed} refund`
    return steps.step(name, ({ signal }) =>
      this.#service.reverse(run, name, signal, ({ step, hasUndo }) => step === first && hasUndo),
    )
  }
}
