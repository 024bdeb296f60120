import { sleep } from '../../../blocks/core/block-context.ts'
import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { Saga } from '../../../blocks/saga/saga.ts'
import type { Steps } from '../../../blocks/saga/steps.ts'
import type { HistoryValue } from '../../verify/history/event.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import { WorkerGroup } from '../worker-group.ts'
import type { WorkerContext } from '../workload.ts'

/** The number of runs, over which the questions are spread. */
export const RUNS = 4
const FAILURE_RATE = 0.2
const WORK_MS_MAX = 40
const TICK_MS = 1_500
const UNAWARE_MS = 5_000
const RETRY = { retryForMs: 3_600_000, backoffMs: 50 }

/** The number of ticks that a run had seen when it got a question, by the function and by the step that handled it. */
export type Entry = readonly [question: number, ticks: number, ticksInStep: number]

/** A process that asks questions and runs a worker. Each run replies with the position of the question in its log. */
export class ConversationProcess {
  readonly #context: WorkerContext
  readonly #session: ClaimSession
  readonly #saga: Saga<null, readonly Entry[]>
  readonly #workers: WorkerGroup

  constructor(context: WorkerContext, place: string) {
    this.#context = context
    this.#session = new ClaimSession(context)
    this.#saga = new Saga(context, this.#session, `${place}conversations`, (steps) => this.#converse(steps))
    this.#workers = new WorkerGroup(context.runtime, [() => this.#saga.work()])
  }

  work(): void {
    this.#workers.start()
  }

  /** Asks twice with one idempotency key, and returns both replies. */
  async ask(question: number, timeoutMs: number): Promise<HistoryValue> {
    const run = await this.#saga.start(null, { id: `${question % RUNS}`, timeoutMs })
    const ask = () =>
      run.ask<number>('question', question, { idempotencyKey: `${question}`, waitMs: timeoutMs })
    return [await ask(), await ask()]
  }

  /** Simulates a crash by closing the session. Its worker keeps running for a while, after others have taken its runs. */
  async die(): Promise<void> {
    await this.#session.close()
    void sleep(this.#context.runtime, UNAWARE_MS).then(() => this.close())
  }

  async close(): Promise<void> {
    await this.#workers.close()
    await this.#session.close()
  }

  /** Ends the runs, and returns the state, progress and log of each. Throws while some are left, unless `isLate`. */
  async ended(timeoutMs: number, isLate: (left: number) => boolean): Promise<HistoryValue> {
    const found: HistoryValue[] = []
    let left = 0
    for (let number = 0; number < RUNS; number++) {
      const run = await this.#saga.start(null, { id: `${number}`, timeoutMs })
      const { state, progress = 0, result = [] } = (await run.state({ results: true, timeoutMs })) ?? {}
      found.push([state ?? 'missing', progress as number, result as HistoryValue])
      if (state === 'done' || state === 'undone') continue
      left++
      await run.send('close', null, { idempotencyKey: 'close', timeoutMs })
    }
    if (left > 0 && !isLate(left)) throw new UnfinishedWork({ sagas: left })
    return found
  }

  /** The timer and the loop share `ticks`, so a replay in another order computes another log than the steps have stored. */
  async #converse(steps: Steps): Promise<readonly Entry[]> {
    const log: Entry[] = []
    let ticks = 0
    await steps.race('life', {
      async clock() {
        for (;;) await steps.sleep(`tick ${++ticks}`, TICK_MS)
      },
      questions: async () => {
        for await (const message of steps.messages<{ question: number; close: null }>('inbox', [
          'question',
          'close',
        ])) {
          if (message.name === 'close') return
          const seen = ticks
          log.push([
            message.value,
            seen,
            await steps.step(`note ${message.number}`, () => this.#note(seen), RETRY),
          ])
          await steps.report(log.length)
          await message.reply(log.length - 1)
        }
      },
    })
    return log
  }

  async #note(ticks: number): Promise<number> {
    const { runtime } = this.#context
    await sleep(runtime, runtime.random.integer(0, WORK_MS_MAX))
    if (runtime.random.next() < FAILURE_RATE) throw new Error('the service is down')
    return ticks
  }
}
