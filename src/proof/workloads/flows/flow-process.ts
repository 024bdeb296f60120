import { sleep } from '../../../blocks/core/block-context.ts'
import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import type { Closable } from '../../../blocks/core/graceful-close.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import type { Job } from '../../../blocks/queue/job-handler.ts'
import { Queue } from '../../../blocks/queue/queue.ts'
import { Saga } from '../../../blocks/saga/saga.ts'
import type { Steps } from '../../../blocks/saga/steps.ts'
import { Transactions } from '../../../blocks/transaction/transact.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { HistoryValue } from '../../verify/history/event.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import type { WorkerContext } from '../workload.ts'

const WORK_MS_MAX = 200
const CLOSE_MS = 20
/** How long a process that has lost its session keeps running. */
const UNAWARE_MS = 5_000
/** The message that tells the looping saga to finish instead of continuing as new. */
const STOP = -1
/** A number of saga steps that makes the journal too long to delete in the single commit of a continue-as-new. */
const LONG_JOURNAL = 34

/**
 * The number of jobs that a saga fans out to. Some sagas get 65 jobs, to test a fan-out that is too large for one
 * commit.
 */
export const jobCountOf = (saga: number): number => (saga % 8 === 2 ? 65 : 1 + (saga % 4))
/** Whether the first job of the saga is dead-lettered. */
export const alwaysFails = (saga: number): boolean => saga % 5 === 3
/** Whether the job records its effect and its result in the transaction that completes it (`tx.confirm`). */
export const isConfirmed = (index: number): boolean => index % 16 === 0 || index === 1
export const resultOf = (saga: number, index: number): number => saga * 1_000 + index

type Part = readonly [saga: number, index: number]

/** A process that starts sagas, and runs workers for them and for their jobs. */
export class FlowProcess {
  readonly #context: WorkerContext
  readonly #session: ClaimSession
  readonly #transactions: Transactions
  readonly #effects: Keyspace<number>
  readonly #parts: Queue<Part, number>
  readonly #fanOut: Saga<number, readonly (number | null)[]>
  readonly #loop: Saga<readonly number[], readonly number[]>
  readonly #workers = new Map<object, Closable>()

  constructor(context: WorkerContext, place: string) {
    const session = new ClaimSession(context)
    this.#context = context
    this.#session = session
    this.#transactions = new Transactions(context)
    this.#effects = new Keyspace(context.store, `${place}effects`)
    this.#parts = new Queue(context, session, `${place}parts`, { keepMs: 0 })
    const fanOut = async (steps: Steps, saga: number): Promise<(number | null)[]> => {
      const inputs = Array.from({ length: jobCountOf(saga) }, (_, index): Part => [saga, index])
      const results = await steps.jobs('parts', this.#parts, inputs, saga % 4 === 1 ? { key: `${saga}` } : {})
      return results.map((result) => result ?? null)
    }
    this.#fanOut = new Saga(context, session, `${place}fan-out`, fanOut, { onError: () => 'undo' })
    this.#loop = new Saga(context, session, `${place}loop`, collect)
  }

  async work(): Promise<void> {
    const onError = (error: unknown) => (error instanceof RangeError ? 'dead-letter' : { retryInMs: 100 })
    const starts = new Map<object, () => Promise<Closable>>([
      [this.#fanOut, () => this.#fanOut.work()],
      [this.#loop, () => this.#loop.work()],
      [
        this.#parts,
        () => this.#parts.work((job) => this.#handle(job), { concurrency: 20, attempts: 1_000, onError }),
      ],
    ])
    for (const [block, start] of starts)
      if (!this.#workers.has(block)) this.#workers.set(block, await start())
  }

  async start(saga: number, timeoutMs: number): Promise<void> {
    await this.#fanOut.start(saga, { id: `${saga}`, timeoutMs })
  }

  cancel(saga: number, timeoutMs: number): Promise<boolean> {
    return this.#fanOut.get(`${saga}`).cancel('cancelled', { timeoutMs })
  }

  /**
   * Sends a number to the looping saga twice. The saga continues as new after each number, so this tests that message
   * deduplication survives a continue-as-new.
   */
  async tell(value: number, timeoutMs: number): Promise<void> {
    const run = await this.#loop.start([], { id: 'loop', timeoutMs })
    for (const _ of [1, 2]) await run.send('number', value, { idempotencyKey: `${value}`, timeoutMs })
  }

  /**
   * Simulates the loss of this process's session. Other processes take over its work, while its own workers keep
   * running for `UNAWARE_MS`.
   */
  async die(): Promise<void> {
    await this.#session.close()
    void sleep(this.#context.runtime, UNAWARE_MS).then(() => this.close())
  }

  async close(): Promise<void> {
    await Promise.all([...this.#workers.values()].map((worker) => worker.close({ timeoutMs: CLOSE_MS })))
    await this.#session.close()
  }

  /**
   * Returns the workload's final state. If sagas are still running, it throws so that the caller retries, unless
   * `isLate` reports that they have stalled. `sentCount` is the number of messages for the looping saga, which
   * receives one in each generation.
   */
  async ended(
    timeoutMs: number,
    sentCount: number,
    isLate: (left: number) => boolean,
  ): Promise<HistoryValue> {
    const loop = await this.#loop.start([], { id: 'loop', timeoutMs })
    const { state: loopState, generation = 0 } = (await loop.state({ timeoutMs }))!
    const states = new Map<string, string>([['loop', loopState]])
    for await (const { id, state, isRetrying } of this.#fanOut.list({ timeoutMs }))
      states.set(id, isRetrying ? 'waiting' : state)
    const isOpen = (state: string): boolean => !['done', 'undone', 'stuck'].includes(state)
    if (isOpen(loopState))
      await loop.send('number', STOP, { idempotencyKey: 'stop', timeoutMs }).catch((error: unknown) => {
        // The looping saga may have ended after its state was read.
        if (!(error instanceof DureError && error.code === 'ended')) throw error
      })
    const left = [...states.values()].filter(isOpen).length
    // Count the jobs after reading the saga states. A saga cancels its jobs before it ends, so an ended saga must have
    // none left.
    const { waiting, delayed, running } = await this.#parts.count({ timeoutMs })
    const jobs = waiting + delayed + running
    // The stall detector (`isLate`) treats a change in its argument as progress. Include `generation`, so that each
    // continue-as-new of the looping saga counts as progress.
    if (left > 0 && !isLate(1_000_000 + left + jobs - generation))
      throw new UnfinishedWork({ sagas: left, jobs, messages: Math.max(0, sentCount - generation) })
    const results = new Map<string, HistoryValue>()
    for (const [id, state] of states)
      if (state === 'done')
        results.set(id, await (id === 'loop' ? loop : this.#fanOut.get(id)).result({ waitMs: timeoutMs }))
    const effects = new Map<string, number>()
    for await (const { key, value } of this.#effects.list({ timeoutMs })) effects.set(key, value)
    return new Map<string, HistoryValue>([
      ['states', states],
      ['results', results],
      ['effects', effects],
      ['jobs', jobs],
    ])
  }

  async #handle(job: Job<Part>): Promise<number> {
    const { runtime } = this.#context
    const [saga, index] = job.data
    await sleep(runtime, runtime.random.integer(0, WORK_MS_MAX), job.signal)
    if (index === 0 && alwaysFails(saga)) throw new RangeError('this part always fails')
    if (!isConfirmed(index)) return resultOf(saga, index)
    await this.#transactions.run(async (tx) => {
      const key = `${saga}/${index}`
      tx.put(this.#effects, key, ((await tx.get(this.#effects, key)).value ?? 0) + 1)
      tx.confirm(job, { result: resultOf(saga, index) })
    })
    await sleep(runtime, runtime.random.integer(0, WORK_MS_MAX))
    return resultOf(saga, index)
  }
}

/**
 * The body of the looping saga. It receives one number, and then continues as new (a new generation) with the numbers
 * so far.
 */
async function collect(steps: Steps, numbers: readonly number[]): Promise<readonly number[]> {
  const next = await steps.receive<number>('number')
  if (next === STOP) return numbers
  if (next % 7 === 3)
    await Promise.all(Array.from({ length: LONG_JOURNAL }, (_, i) => steps.step(`padding ${i}`, () => next)))
  // Tests that continue-as-new clears the saga's journal. If the previous run's record of this step survived, the step
  // would replay the old number instead of returning `next`.
  const stored = await steps.step('store', () => next)
  // The losing branch of this race may receive the next message. Continue-as-new must still carry that message over.
  if (next % 3 === 0)
    await steps.race('peek', {
      loser: () => steps.receive('peeked', { sentAs: 'number' }).then(() => steps.receive('never')),
      winner: () => steps.sleep('a moment', 100),
    })
  return steps.continueAsNew([...numbers, stored])
}
