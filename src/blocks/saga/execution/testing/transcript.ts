import { Dure } from '../../../../app/dure.ts'
import type { LogFields } from '../../../../foundation/logger.ts'
import { TestProcess } from '../../../../proof/test-dure/test-process.ts'
import { TestWorld } from '../../../../proof/test-dure/test-world.ts'
import type { DataDrivenCase } from '../../../../protocols/raft/testing/data-driven.ts'
import type { Saga } from '../../saga.ts'
import type { SagaRun } from '../../saga-run.ts'
import type { Steps } from '../../steps.ts'
import { readRun } from '../../storage/decode-rows.ts'
import { readSteps } from '../../storage/remaining-effects.ts'
import { rowKey } from '../../storage/saga-rows.ts'
import { describeRecords, describeTime } from './describe-records.ts'
import { Handlers, Refused } from './handlers.ts'
import { parseDuration, parseScript, runScript, type Statement } from './script.ts'

const SAGA = 'saga'
const CHILD = 'child'
const ID = 'run'

interface Sagas {
  readonly saga: Saga<null, void>
  readonly child: Saga<readonly Statement[], void>
}

const hasChild = (script: readonly Statement[]): boolean =>
  script.some(({ words, body }) => words[0] === 'call' || hasChild(body))

/**
 * Runs one saga in virtual time, and prints each event when its function first sees it. Commands:
 *
 * - `start`: starts a worker and the run, with the script on the following lines (see `script.ts`).
 * - `deploy`: replaces the worker with one that has this script; `down`, `up`: closes the worker, and starts one.
 * - `crash`: kills the worker's process, and starts a worker in a new one.
 * - `advance 5m`; `send paid [after=5m] [to=approval]`, where `to` names the step of a child.
 * - `break pay`, `break undo pay`: that handler fails from now on; `refuse pay`: with a business error; `fix pay`.
 * - `cancel`; `retry [from=quote] [keep-messages | drop-messages]`; `accept-changes`; `state`
 * - `replay`: prints what the function sees in `checkReplay`, and the step of its problem.
 * - `journal`: prints the stored records, each with its `order`.
 */
export class Transcript implements AsyncDisposable {
  readonly #world = new TestWorld({ seed: 1, realWaitMs: 0 })
  #process = this.#startProcess()
  #dure = this.#open()
  readonly #startMs = Date.now()
  readonly #seen = new Set<string>()
  readonly #handlers = new Handlers({
    print: (line) => this.#print(line),
    sleep: (durationMs) => this.#sleep(durationMs),
  })
  #script: readonly Statement[] = []
  #workers: { close(): Promise<unknown> }[] = []
  #lines: string[] = []

  async answer(one: DataDrivenCase): Promise<string> {
    this.#lines = []
    if (one.input.length > 0) this.#script = parseScript(one.input)
    let isDone = false
    const outcome = this.#run(one)
    void Promise.allSettled([outcome]).then(() => (isDone = true))
    if (!(await this.#world.runUntil(this.#world.clock.nowMs + parseDuration('24h'), () => isDone)))
      throw new Error(`line ${one.lineNumber}: ${one.command} has not ended within a day`)
    await outcome
    await this.#world.runUntil(this.#world.clock.nowMs, () => false)
    return `${this.#lines.join('\n') || 'ok'}\n`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#world.close()
  }

  async #run({ command, words, options, lineNumber }: DataDrivenCase): Promise<unknown> {
    const { saga } = this.#define()
    switch (command) {
      case 'start':
        await this.#startWorkers()
        return saga.start(null, { id: ID })
      case 'deploy':
      case 'up':
        await this.#closeWorkers()
        return this.#startWorkers()
      case 'down':
        return this.#closeWorkers()
      case 'crash':
        this.#process.freeze()
        this.#process = this.#startProcess()
        this.#dure = this.#open()
        return this.#startWorkers()
      case 'break':
        return this.#handlers.errors.set(words.join(' '), new Error('down'))
      case 'refuse':
        return this.#handlers.errors.set(words.join(' '), new Refused('refused'))
      case 'fix':
        return this.#handlers.errors.delete(words.join(' '))
      case 'cancel':
        return saga.get(ID).cancel()
      case 'retry':
        return saga.get(ID).retry({
          from: options.get('from')?.[0],
          keepMessages: words.includes('drop-messages')
            ? false
            : words.includes('keep-messages') || undefined,
        })
      case 'state':
        return this.#lines.push((await saga.get(ID).state())!.state)
      case 'advance':
        return this.#sleep(parseDuration(words[0]))
      case 'send':
        await this.#sleep(parseDuration(options.get('after')?.[0]))
        await (await this.#find(options.get('to')?.[0])).send(words[0]!)
        return this.#print(`${words[0]} is sent`)
      case 'accept-changes':
        return saga.get(ID).retry({ acceptChanges: true })
      case 'replay': {
        const { problems } = await this.#define((event) =>
          this.#lines.push(`sees ${event}`),
        ).saga.checkReplay()
        return this.#lines.push(...problems.map(({ step }) => `problem at ${step}`))
      }
      case 'journal': {
        const { store } = this.#process
        const run = readRun({ value: (await store.get(rowKey(SAGA, 'run', ID))).value! }, ID)
        return this.#lines.push(
          ...describeRecords(run, await readSteps(store, { saga: SAGA, id: ID }, {}), this.#startMs),
        )
      }
      default:
        throw new Error(`line ${lineNumber}: ${command} is not a command`)
    }
  }

  #startProcess(): TestProcess {
    return new TestProcess(this.#world, { name: 'process', logger: undefined, onRequest() {} })
  }

  #open(): Dure {
    // The time of a log entry may depend on random backoff.
    const log = ({ event }: LogFields): void => {
      if (!this.#lines.includes(`logs ${event}`)) this.#lines.push(`logs ${event}`)
    }
    return new Dure(this.#process.store, this.#process.runtime, { logger: { warn: log, error: log } })
  }

  #define(see = (event: string): void => this.#printOnce(`sees ${event}`)): Sagas {
    const script = this.#script
    const scope = { startMs: this.#startMs, suffix: '', handlers: this.#handlers }
    const options = { undoOn: [Refused] }
    const runChild = (steps: Steps, own: readonly Statement[]): Promise<void> =>
      runScript(own, { ...scope, steps, child, variables: {}, see: (event) => see(`${event} in a child`) })
    const child: Sagas['child'] = this.#dure.saga(CHILD, runChild, options)
    const run = (steps: Steps, _: null): Promise<void> =>
      runScript(script, { ...scope, steps, child, variables: {}, see })
    return { saga: this.#dure.saga(SAGA, run, options), child }
  }

  async #startWorkers(): Promise<void> {
    const { saga, child } = this.#define()
    this.#workers = [await saga.work()]
    if (hasChild(this.#script)) this.#workers.push(await child.work())
  }

  async #closeWorkers(): Promise<void> {
    for (const worker of this.#workers.splice(0)) await worker.close()
  }

  /** Returns the run, or the descendant that a path of steps such as `approval/review` leads to. */
  async #find(path: string | undefined): Promise<SagaRun<void>> {
    const { saga, child } = this.#define()
    let run = saga.get(ID)
    for (const step of path?.split('/') ?? [])
      run = child.get((await run.state())!.steps.find(({ name }) => name === step)!.child!.id)
    return run
  }

  async #sleep(durationMs: number): Promise<void> {
    if (durationMs > 0)
      await new Promise<void>((resolve) => void this.#process.runtime.timer(durationMs, resolve))
  }

  #print(line: string): void {
    this.#lines.push(`${describeTime(Date.now() - this.#startMs)} ${line}`)
  }

  #printOnce(line: string): void {
    if (!this.#seen.has(line)) this.#print(line)
    this.#seen.add(line)
  }
}
