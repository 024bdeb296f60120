import { Dure } from '../../../src/app/dure.ts'
import type { DureError } from '../../../src/foundation/errors.ts'
import type { LogFields } from '../../../src/foundation/logger.ts'
import type { Environment } from '../../support/virtual-environment.ts'
import { withRarePolls } from '../harness/rare-polls.ts'

export interface Process {
  readonly dure: Dure
  sleep(durationMs: number): Promise<void>
  kill(): void
}

/** The outcome of one call of `run.ask`. It is empty while the call is pending. */
export interface Answer<Reply> {
  atMs?: number
  reply?: Reply
  code?: string
}

export type Exit = 'close' | 'kill'

/** Processes are numbered from 1, in the order in which they connect. */
export type Entry = LogFields & { readonly process: number; readonly atMs: number }

/** The processes of a scenario, their log, and the trace for its report. */
export class Deployment {
  readonly environment: Environment
  readonly trace: string[] = []
  readonly #entries: Entry[] = []
  /** The oldest first. */
  readonly #workers: Process[] = []
  readonly #startMs = Date.now()
  #processes = 0

  constructor(environment: Environment) {
    this.environment = environment
  }

  get isDown(): boolean {
    return this.#workers.length === 0
  }

  record(line: string): void {
    this.trace.push(`${((Date.now() - this.#startMs) / 1_000).toFixed(3).padStart(12)}  ${line}`)
  }

  logged(event: string): Entry[] {
    return this.#entries.filter((entry) => entry.event === event)
  }

  async connect(): Promise<Process> {
    const process = ++this.#processes
    const name = `process ${process}`
    const { store, runtime, kill } = await this.environment.connect(name, () => {})
    const log = (fields: LogFields, message: string): void => {
      this.#entries.push({ ...fields, process, atMs: Date.now() })
      this.record(`${name} logs ${fields.event}: ${message}`)
    }
    return {
      dure: new Dure(store, withRarePolls(runtime), { logger: { warn: log, error: log } }),
      sleep: async (durationMs) => {
        if (durationMs > 0) await new Promise<void>((resolve) => void runtime.timer(durationMs, resolve))
      },
      kill,
    }
  }

  async startWorker(work: (process: Process) => Promise<unknown>): Promise<void> {
    const process = await this.connect()
    await this.environment.complete(work(process))
    this.#workers.push(process)
  }

  /** Ends the workers, except for the newest `keep`. */
  async endWorkers(exit: Exit, keep = 0): Promise<void> {
    while (this.#workers.length > keep) {
      const { dure, kill } = this.#workers.shift()!
      if (exit === 'close') await this.environment.complete(dure.close({ timeoutMs: 5_000 }))
      kill()
    }
  }

  /** Applies each operation in a millisecond of its own. */
  async play<Operation>(
    operations: readonly Operation[],
    apply: (operation: Operation) => Promise<unknown>,
  ): Promise<void> {
    for (const operation of operations) {
      this.record(`> ${JSON.stringify(operation)}`)
      await apply(operation)
      await this.environment.advance(1)
    }
  }

  follow<Reply>(id: number, question: Promise<Reply>): Answer<Reply> {
    const answer: Answer<Reply> = {}
    const settle = (outcome: Answer<Reply>, description: string): void => {
      Object.assign(answer, outcome, { atMs: Date.now() })
      this.record(`question ${id} ${description}`)
    }
    question.then(
      (reply) => settle({ reply }, `gets ${JSON.stringify(reply)}`),
      ({ code, message }: DureError) => settle({ code }, `rejects with ${code}: ${message}`),
    )
    return answer
  }
}
