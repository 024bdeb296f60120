import type { Queue } from '../../../src/blocks/queue/queue.ts'
import type { Saga } from '../../../src/blocks/saga/saga.ts'
import type { Step, Steps } from '../../../src/blocks/saga/steps.ts'
import { DAY_MS, Declined, ignore } from '../harness/draw.ts'
import { addEffect, DEFAULT_GRACE_MS, handle, type Work } from '../harness/handler.ts'
import type { Process } from '../harness/world.ts'
import { handleJob } from '../jobs/handle-job.ts'
import type { Instruction } from './generator.ts'
import type { Action, History, Program } from './history.ts'

/**
 * The sagas of one worker. They interpret drawn programs, and return the results of all their actions. The changed
 * release adds a step, and the faulty one throws when it replays a run.
 */
export class SagaCode {
  readonly #history: History
  readonly #process: Process
  readonly #queue: Queue<number, string>
  readonly #child: Saga<number, string[]>

  constructor(history: History, process: Process) {
    const { queue, queuePerKey, child, perKey } = history.setup
    this.#history = history
    this.#process = process
    this.#queue = process.dure.queue('tasks', { ...queue, key: () => undefined, perKey: queuePerKey })
    this.#child = process.dure.saga('child', this.#body, { ...child, perKey })
  }

  async work(): Promise<void> {
    const { world, setup, actions, effects } = this.#history
    const { parent, perKey, work, queueWork } = setup
    for (const name of ['order', 'trip'])
      await this.#process.dure.saga(name, this.#body, { ...parent, perKey }).work(work)
    await this.#child.work(work)
    await this.#queue.work((job) => {
      const action = actions[job.data]!
      return handleJob(world, this.#process, action, job, action.name, ({ abortMs }) => {
        // Nothing is promised about what a handler does after its grace period.
        if (Date.now() < abortMs + (queueWork.graceMs ?? DEFAULT_GRACE_MS)) effects.set(action.name, 1)
      })
    }, queueWork)
  }

  readonly #body = async (steps: Steps, input: number): Promise<string[]> => {
    const program = this.#history.programs[input]!
    // `replayEachStep` is meant to fail a run whose code changes.
    const release = this.#history.setup.work.replayEachStep ? 'original' : this.#process.release
    if (release === 'faulty' && program.hasCompletedStep) throw new TypeError('a bug in the faulty release')
    if (release === 'changed' && (await steps.patched('added')))
      await steps.step('added', ignore, { undo: ignore })
    const results: string[] = []
    for (const [at, instruction] of program.instructions.entries()) {
      results.push(...(await this.#execute(steps, program, instruction, `${at}`)))
      program.hasCompletedStep = true
    }
    return results
  }

  /** All runs use the same step names, so that only Dure keeps their steps apart. */
  async #execute(steps: Steps, program: Program, instruction: Instruction, name: string): Promise<string[]> {
    const { world, programs } = this.#history
    const path = `${program.name}/${name}`
    const actions = program.run.actions.filter((action) => action.name.startsWith(`${path}#`))
    const compensation = actions[0]?.undo
    let result: string | undefined
    const undo =
      compensation &&
      ((step: Step) => {
        if (actions[0]!.hasReturned)
          actions[0]!.isUndoneWithoutResult ||=
            result === undefined && !this.#isForRepetition(compensation, name)
        return handle(world, this.#process, compensation, step, () => this.#change(actions, step, -1))
      })
    switch (instruction.kind) {
      case 'step': {
        const run = (step: Step) =>
          handle(world, this.#process, actions[0]!, step, () => this.#change(actions, step, 1))
        result = await steps.step(name, run, { ...instruction.options, undo })
        actions[0]!.hasReturned = true
        return [result]
      }
      case 'jobs': {
        const inputs = actions.map((action) => this.#history.actions.indexOf(action))
        const { allSettled, runAt, ...rest } = instruction.options
        const options = { ...rest, undo, runAt: rest.delayMs === undefined ? runAt : undefined }
        if (!allSettled) return steps.jobs(name, this.#queue, inputs, options)
        const outcomes = await steps.jobs(name, this.#queue, inputs, { ...options, allSettled })
        return outcomes.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : 'rejected'))
      }
      case 'child':
        return steps.call(
          name,
          this.#child,
          programs.findIndex((each) => each.name === path),
        )
      case 'parallel': {
        const branches = instruction.program.map((each, at) =>
          this.#execute(steps, program, each, `${name}.${at}`),
        )
        return (await Promise.all(branches)).flat()
      }
      case 'sleep': {
        const durationMs = world.shortened(instruction.durationMs)
        const sinceMs = (program.firstSleepMs ??= Date.now())
        await steps.sleep(name, durationMs)
        // Shorter sleeps are within the skew of the clocks.
        if (durationMs > DAY_MS) program.hasWokenEarly ||= Date.now() < sinceMs + DAY_MS
        return []
      }
      case 'receive': {
        // Only parents are sent messages.
        if (program.name !== program.run.name) return steps.sleep(name, 1).then(() => [])
        const message = await steps.receive(name, instruction.options)
        return message === program.name ? [] : [`the message of ${message}`]
      }
      case 'throw':
        throw new Declined(`${path} throws as planned`)
    }
  }

  /** If a retry has reopened an aborted step, the worker warns, and calls its undo a second time without a result. */
  #isForRepetition({ attempts }: Work, step: string): boolean {
    const first = attempts.find(({ outcome }) => outcome === 'returns')
    const warning = `is being compensated, but the step ${step} has only the result`
    return (
      first !== undefined &&
      this.#history.world.trace.slice(0, first.start).some((line) => line.includes(warning))
    )
  }

  /** Applies or reverses the effects of actions, as the guide recommends. */
  async #change(actions: readonly Action[], step: Step, change: 1 | -1): Promise<string> {
    const { dure } = this.#process
    const stored = actions.filter(({ instruction, behaviour }) =>
      instruction.kind === 'step' ? instruction.effect !== 'call' : behaviour.confirms,
    )
    for (const action of actions)
      if (!stored.includes(action)) this.#history.effects.set(action.name, Math.max(0, change))
    if (stored.length === 0) return actions[0]!.name
    const { instruction } = actions[0]!
    const confirms = instruction.kind === 'step' && instruction.effect === 'confirmation'
    return dure.transact(
      async (tx) => {
        for (const { name } of stored) await addEffect(dure, tx, name, change)
        if (confirms) tx.confirm(step, { result: actions[0]!.name })
        return actions[0]!.name
      },
      confirms ? {} : { idempotencyKey: step.key },
    )
  }
}
