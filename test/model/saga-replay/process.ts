import { Dure } from '../../../src/app/dure.ts'
import type { Queue } from '../../../src/blocks/queue/queue.ts'
import type { Saga } from '../../../src/blocks/saga/saga.ts'
import type { Step, Steps } from '../../../src/blocks/saga/steps.ts'
import type { Connection } from '../../support/virtual-environment.ts'
import { HOUR_MS } from '../harness/draw.ts'
import { withRarePolls } from '../harness/rare-polls.ts'
import type { History, RunHistory } from './history.ts'
import { type Calls, Declined, Execution, FLAKY_BACKOFF_MS, type Input } from './interpreter.ts'
import { COMMIT_MS_MAX } from './modes.ts'
import type { Program, Work } from './program.ts'
import { withSlowCommits } from './slow-commits.ts'

/** The error of the service that the steps call, while it is unavailable. */
class Outage extends Error {
  override readonly name = 'Outage'
}

/** The input of a run that only occupies a slot. */
interface Filler {
  readonly untilMs: number
}

export interface ProcessOptions {
  readonly program: Program
  readonly history: History
  /** The time since the start of the run. */
  readonly nowMs: () => number
  readonly hasSlowCommits?: boolean | undefined
}

const RETRY_FOR_MS = 20 * HOUR_MS

/** One process of the application: the sagas that interpret a program, and the handlers of their steps. */
export class Process {
  readonly connection: Connection
  readonly dure: Dure
  readonly parent: Saga<Input | Filler, string>
  readonly child: Saga<Input, string>
  readonly queue: Queue<number, void>
  readonly #options: ProcessOptions

  constructor(connection: Connection, options: ProcessOptions) {
    const { store, runtime } = connection
    const { program, history, hasSlowCommits } = options
    const { suspendsAlways } = history.mode
    this.connection = connection
    this.#options = options
    const delay = () => this.sleep(runtime.random.integer(0, COMMIT_MS_MAX / 2))
    this.dure = new Dure(hasSlowCommits ? withSlowCommits(store, delay) : store, withRarePolls(runtime))
    const common = {
      retryForMs: program.retriesByTime === 'saga' ? RETRY_FOR_MS : undefined,
      // A run with a `perKey` limit never waits in memory.
      ...(suspendsAlways && { key: () => 'all', perKey: { concurrency: 100 } }),
    }
    this.queue = this.dure.queue('jobs')
    this.child = this.dure.saga('child', (steps, input: Input) => this.#execute(steps, input), {
      ...common,
      key: ({ path }) => path,
    })
    this.parent = this.dure.saga(
      'parent',
      (steps, input: Input | Filler) =>
        'body' in input ? this.#execute(steps, input) : this.#fill(steps, input),
      { ...common, undoOn: [Declined] },
    )
  }

  sleep(durationMs: number): Promise<void> {
    return new Promise((resolve) => void this.connection.runtime.timer(durationMs, resolve))
  }

  #execute(steps: Steps, input: Input): Promise<string> {
    const run = this.#options.history.run(input.path)
    const calls: Calls = {
      sleep: (name, durationMs) => steps.sleep(name, durationMs),
      receive: (name, options) => steps.receive(name, options),
      race: (name, branches) => steps.race(name, branches),
      messages: (name, names, options) => steps.messages(name, names, options),
      report: (progress) => steps.report(progress),
      job: (name, durationMs) => steps.jobs(name, this.queue, [durationMs]),
      child: (name, childInput, options) => steps.call(name, this.child, childInput, options),
      step: (name, work) =>
        steps.step(name, (step) => this.#attempt(run, name, work, step), {
          ...(work.hasUndo && { undo: () => this.#compensate(run, name) }),
          ...(work.kind === 'flaky' && { backoffMs: FLAKY_BACKOFF_MS }),
          ...(this.#options.program.retriesByTime === 'step' && { retryForMs: RETRY_FOR_MS }),
        }),
    }
    const execution = new Execution(calls, input)
    run.executions.push(execution)
    return execution.run()
  }

  async #attempt(
    run: RunHistory,
    name: string,
    { kind, durationMs, hasUndo }: Work,
    { signal }: Step,
  ): Promise<void> {
    const isFirst = !run.begun.has(name)
    run.begun.add(name)
    if (hasUndo) run.compensable.add(name)
    await this.sleep(durationMs)
    signal.throwIfAborted()
    this.#callService()
    if (kind === 'flaky' && isFirst) throw new Outage('the first attempt fails')
    if (kind === 'declined') throw new Declined()
    run.succeeded.push(name)
  }

  #compensate(run: RunHistory, name: string): void {
    this.#callService()
    run.compensated.add(name)
  }

  #callService(): void {
    const { history, program, nowMs } = this.#options
    const { fromMs, toMs } = program.trouble
    if (!history.mode.hasOutage || nowMs() < fromMs || nowMs() >= toMs) return
    history.hasMetOutage = true
    throw new Outage('the service is down')
  }

  async #fill(steps: Steps, { untilMs }: Filler): Promise<string> {
    const wait = () => this.sleep(Math.max(0, untilMs - this.#options.nowMs()))
    await steps.step('fill', wait, { timeoutMs: 2 * HOUR_MS })
    return 'filled'
  }
}
