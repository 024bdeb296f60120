import type { ChildOptions, Steps } from '../../../src/blocks/saga/steps.ts'
import type { Block, Statement, Work } from './program.ts'

/** The business error. */
export class Declined extends Error {
  override readonly name = 'Declined'
}

export interface Input {
  readonly body: Block
  /** The prefix of the run's step names: empty for the parent, and unique for each child. */
  readonly path: string
}

/** What a program can call. `application.ts` implements it with Dure, and `reference.ts` with plain promises. */
export interface Calls extends Pick<Steps, 'sleep' | 'receive' | 'race' | 'messages' | 'report'> {
  step(name: string, work: Work): Promise<unknown>
  job(name: string, durationMs: number): Promise<unknown>
  child(name: string, input: Input, options: ChildOptions): Promise<string>
}

/** A message that the function has got. */
export interface Receipt {
  readonly value: string
  /** The number of receipts when the function began to wait for it. */
  readonly awaitedAfter: number
  readonly isFromLoop: boolean
}

export interface Reply {
  readonly value: string
  /** The number of reports that preceded it. */
  readonly reports: number
  hasReturned: boolean
}

/** The delay between the first attempt of a flaky step, which fails, and its second. */
export const FLAKY_BACKOFF_MS = 2_000
const POOL_TASKS = 3

export const isCausedBy = (error: unknown, name: string): boolean =>
  error instanceof Error && (error.name === name || isCausedBy(error.cause, name))

/** One execution of a program, from its first statement. */
export class Execution {
  /** The function's local state, which all its branches share: the events that it has seen. */
  readonly seen: string[] = []
  /** The statements that it has started and the events that it has seen, in one order. */
  readonly trace: string[] = []
  readonly receipts: Receipt[] = []
  /** The replies, by the value of their message. */
  readonly replies = new Map<string, Reply>()
  /** The errors that have reached a `catch` or `finally` block, or have ended a branch. */
  readonly errors: unknown[] = []
  /** The number of reports so far, which is also the value of the latest. */
  reports = 0
  /** The state in which the function has returned or thrown. Its other branches may continue for a moment. */
  end: { readonly seen: string; readonly reports: number } | undefined
  readonly input: Input
  readonly #calls: Calls
  /** Dure rejects the pending calls of an execution that is over. What `finally` blocks do then is not part of the past. */
  #isAborted = false

  constructor(calls: Calls, input: Input) {
    this.#calls = calls
    this.input = input
  }

  async run(): Promise<string> {
    try {
      await this.#block(this.input.body, this.input.path)
      return this.seen.join(' ')
    } finally {
      if (!this.#isAborted) this.end = { seen: this.seen.join(' '), reports: this.reports }
    }
  }

  async #block(block: Block | undefined, path: string): Promise<void> {
    for (const statement of block ?? []) {
      if (!this.#isAborted) this.trace.push(`begins ${path}${statement.id}`)
      try {
        await this.#statement(statement, path)
      } catch (error) {
        this.errors.push(error)
        this.#isAborted ||= !isCausedBy(error, 'Declined')
        throw error
      }
    }
  }

  #see(event: string): void {
    this.seen.push(event)
    if (!this.#isAborted) this.trace.push(`sees ${event}`)
  }

  async #statement(statement: Statement, path: string): Promise<void> {
    const calls = this.#calls
    const { blocks } = statement
    const name = `${path}${statement.id}`
    const iteration = (number: number) => this.#block(blocks[0], `${name}.${number}.`)
    switch (statement.kind) {
      case 'step':
      case 'flaky':
      case 'declined':
        await calls.step(name, statement)
        return this.#see(name)
      case 'jobs':
        await calls.job(name, statement.durationMs)
        return this.#see(name)
      case 'sleep':
        await calls.sleep(name, statement.durationMs)
        return this.#see(name)
      case 'report':
        return this.#isAborted ? undefined : calls.report(++this.reports)
      case 'child': {
        const input = { body: blocks[0]!, path: `${name}.` }
        return this.#see(`${name}(${await calls.child(name, input, { ifAbandoned: statement.ifAbandoned })})`)
      }
      case 'receive':
        return this.#receive(name, statement.name, statement.waitMs)
      case 'listen':
        // A loop in the background, which nothing awaits.
        return void (async () => {
          for (let number = 1; ; number++) {
            await this.#receive(`${name}.${number}`, statement.name)
            await iteration(number)
          }
        })().catch(() => {})
      case 'deadline': {
        // Races in a loop, which share one sleep.
        const deadline = calls.sleep(name, statement.durationMs)
        for (let number = 1; ; number++) {
          const winner = await calls.race(`${name}.race${number}`, {
            message: () => this.#message(`${name}.${number}`, statement.name),
            late: () => deadline,
          })
          this.#see(`${name}=${winner.value ?? 'late'}`)
          if (winner.name === 'late') return
          await iteration(number)
        }
      }
      case 'messages':
        return this.#loop(name, statement, iteration)
      case 'all':
        return void (await Promise.all(blocks.map((block) => this.#block(block, path))))
      case 'race': {
        const branches = blocks.map((block, at) => [`branch${at}`, () => this.#block(block, path)] as const)
        return this.#see(`${name}:${(await calls.race(name, Object.fromEntries(branches))).name}`)
      }
      case 'try':
        try {
          return await this.#block(blocks[0], path)
        } catch (error) {
          if (!isCausedBy(error, 'Declined')) throw error
          this.#see(`${name}!`)
          return await this.#block(blocks[1], path)
        } finally {
          await this.#block(blocks[2], path)
        }
      case 'if':
        return this.#block(blocks[this.seen.length % 2], path)
      case 'loop':
        await iteration(1)
        return iteration(2)
      case 'pool': {
        // Two lanes take tasks from a shared counter, so the names of their steps depend on the order of events.
        let taken = 0
        const lane = async (number: number): Promise<void> => {
          await calls.sleep(`${name}.lane${number}`, number * statement.staggerMs)
          while (taken < POOL_TASKS) await iteration(++taken)
        }
        return void (await Promise.all([lane(0), lane(1)]))
      }
    }
  }

  async #loop(
    name: string,
    { names, waitMs, count }: Extract<Statement, { kind: 'messages' }>,
    body: (number: number) => Promise<void>,
  ): Promise<void> {
    let awaitedAfter = this.receipts.length
    for await (const message of this.#calls.messages<Record<string, string>>(name, names, { waitMs })) {
      this.receipts.push({ value: message.value, awaitedAfter, isFromLoop: true })
      this.#see(`${name}=${message.value}`)
      await body(message.number)
      const reply = { value: this.seen.join(' '), reports: this.reports, hasReturned: false }
      this.replies.set(message.value, reply)
      await message.reply(reply.value)
      reply.hasReturned = true
      if (message.number === count) break
      awaitedAfter = this.receipts.length
    }
    this.#see(name)
  }

  async #message(name: string, sentAs: string, waitMs?: number): Promise<string> {
    const awaitedAfter = this.receipts.length
    const value = await this.#calls.receive<string>(name, { sentAs, ...(waitMs && { waitMs }) })
    this.receipts.push({ value, awaitedAfter, isFromLoop: false })
    return value
  }

  async #receive(name: string, sentAs: string, waitMs?: number): Promise<void> {
    try {
      this.#see(`${name}=${await this.#message(name, sentAs, waitMs)}`)
    } catch (error) {
      if ((error as { code?: string }).code !== 'not-acquired') throw error
      this.#see(`${name}=late`)
    }
  }
}
