import type { SagaRun } from '../../../src/blocks/saga/saga-run.ts'
import { rowKey } from '../../../src/blocks/saga/storage/saga-rows.ts'
import { text } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { type Environment, virtualEnvironment } from '../../support/virtual-environment.ts'
import { DAY_MS, HOUR_MS } from '../harness/draw.ts'
import { History } from './history.ts'
import type { Action, Controls, Mode } from './modes.ts'
import { Process } from './process.ts'
import { type Message, type Program, statementsOf } from './program.ts'

const RUN_ID = 'run'
/** Longer than any program takes. */
const PROGRAM_MS_MAX = 3 * DAY_MS
const ITERATIONS_MAX = 100_000

/** Runs a program on Dure in virtual time, and returns what has happened. */
export async function runOnDure(program: Program, mode: Mode): Promise<History> {
  await using environment = virtualEnvironment({ iterationsMax: ITERATIONS_MAX })
  return await new Application(environment, program, mode).run()
}

const ignore = (): void => {}

/** A client, which also runs the jobs, and the processes that run the sagas. */
class Application {
  readonly #environment: Environment
  readonly #program: Program
  readonly #history: History
  readonly #startMs = Date.now()
  /** The oldest first. */
  readonly #workers: Process[] = []
  #processes = 0

  constructor(environment: Environment, program: Program, mode: Mode) {
    this.#environment = environment
    this.#program = program
    this.#history = new History(mode)
  }

  async run(): Promise<History> {
    const environment = this.#environment
    const { body, messages } = this.#program
    const client = await this.#connect()
    if (this.#uses('jobs')) await this.#workJobs(client)
    void this.#watchReports(client).catch(ignore)
    await environment.complete(this.#startWorker())
    const run = await client.parent.start({ body, path: '' }, { id: RUN_ID })
    const actions: Action[] = [
      ...messages.map((message): Action => [message.atMs, () => this.#send(run, message)]),
      ...(this.#history.mode.actions?.(this.#program, this.#controls(client)) ?? []),
    ]
    for (const [atMs, act] of actions.sort(([left], [right]) => left - right)) {
      await environment.advance(Math.max(0, atMs - this.#nowMs()))
      await act()
    }
    do await environment.advance(6 * HOUR_MS)
    while (!(await this.#readStates(client, run)) && this.#nowMs() < PROGRAM_MS_MAX)
    return this.#history
  }

  #workJobs(client: Process): Promise<unknown> {
    return client.queue.work(
      async ({ id, data, signal }) => {
        await client.sleep(data)
        if (!signal.aborted) this.#history.jobEndsMs.set(id, Date.now())
      },
      { concurrency: 50 },
    )
  }

  #controls(client: Process): Controls {
    return {
      startWorker: () => this.#startWorker(),
      closeWorker: () => void this.#workers.shift()!.dure.close(),
      killWorker: () => this.#workers.shift()!.connection.kill(),
      fillWorker: (untilMs) => client.parent.start({ untilMs }, { id: 'filler' }),
    }
  }

  async #connect(hasSlowCommits?: boolean): Promise<Process> {
    const connection = await this.#environment.connect(`process ${++this.#processes}`, ignore)
    const nowMs = () => this.#nowMs()
    return new Process(connection, { program: this.#program, history: this.#history, nowMs, hasSlowCommits })
  }

  async #startWorker(): Promise<void> {
    const { replayEachStep = false, hasOneSlot, hasSlowCommits } = this.#history.mode
    const worker = await this.#connect(hasSlowCommits)
    await worker.parent.work({ replayEachStep, ...(hasOneSlot && { concurrency: 1 }) })
    if (this.#uses('child')) await worker.child.work({ replayEachStep })
    this.#workers.push(worker)
  }

  /** A run that has ended refuses the message. */
  async #send(run: SagaRun<string>, { name, value, isQuestion }: Message): Promise<void> {
    const { sent, questions } = this.#history
    sent.push(value)
    if (!isQuestion) return void (await run.send(name, value).catch(ignore))
    questions.set(value, undefined)
    void run.ask(name, value, { waitMs: 2 * PROGRAM_MS_MAX }).then(
      async (reply) => questions.set(value, { reply, progress: (await run.state())?.progress }),
      () => questions.set(value, {}),
    )
  }

  /** Polling `run.state()` would miss a wrong value that is replaced in the same millisecond. */
  async #watchReports({ connection }: Process): Promise<void> {
    for await (const change of connection.store.watch(prefixRange(rowKey('parent', 'report', RUN_ID))))
      if (change.kind === 'put') this.#history.reports.push(Number(text(change.value)))
  }

  /** Records the state of each run, and returns whether all have ended. */
  async #readStates({ child }: Process, run: SagaRun<string>): Promise<boolean> {
    const history = this.#history
    history.parent.final = await run.state({ results: true })
    for await (const { id, key } of child.list())
      history.run(key!).final = await child.get(id).state({ results: true })
    return [...history.runs.values()].every(({ final }) =>
      ['done', 'undone', 'stopped'].includes(final!.state),
    )
  }

  #uses(kind: 'child' | 'jobs'): boolean {
    return statementsOf(this.#program.body).some((statement) => statement.kind === kind)
  }

  #nowMs(): number {
    return Date.now() - this.#startMs
  }
}
