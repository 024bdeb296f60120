import { withResolvers } from '../../foundation/with-resolvers.ts'
import { Call } from '../core/call.ts'

interface Waiting<Question, Answer> {
  readonly request: Question
  readonly call: Call
  readonly resolve: (answer: Answer) => void
  readonly reject: (error: unknown) => void
  isAbandoned: boolean
}

export interface BatchOptions<Question, Answer> {
  /** One request to the server for all of them; the answers in their order. */
  readonly sendBatch: (call: Call, questions: readonly Question[]) => Promise<readonly Answer[]>
  /** So many batches are under way at a time. */
  readonly concurrency: number
  /** Of a question, for the limit of a batch. */
  readonly bytesOf?: (question: Question) => number
  /** A question may have changed something when there is no answer. */
  readonly hasEffect?: boolean
}

const COUNT_MAX = 100
const BYTES_MAX = 3 << 20
/** After its callers have gone, a batch is not asked about any more. */
const BATCH_MS = 60_000

/** Sends in one request what is asked for while those before it are under way. An answer is never older than its question. */
export class Batches<Question, Answer> {
  readonly #options: BatchOptions<Question, Answer>
  #waiting: Waiting<Question, Answer>[] = []
  #inFlight = 0

  constructor(options: BatchOptions<Question, Answer>) {
    this.#options = options
  }

  async send(call: Call, question: Question): Promise<Answer> {
    const { promise, resolve, reject } = withResolvers<Answer>()
    const waiting = { question, call, resolve, reject, isGivenUp: false }
    this.#waiting.push(waiting)
    if (this.#inFlight < this.#options.concurrency) void this.#sendAll()
    try {
      const ended = await call.waitForShared(promise)
      if (ended === undefined) throw call.timeoutError()
      if ('error' in ended) throw ended.error
      return ended.value
    } finally {
      waiting.isGivenUp = true
    }
  }

  async #sendAll(): Promise<void> {
    this.#inFlight++
    // What is asked for in one go is sent in one go.
    await undefined
    while (this.#waiting.length > 0) {
      const batch = this.#takeBatch()
      if (batch.length > 0) await this.#send(batch)
    }
    this.#inFlight--
  }

  #takeBatch(): readonly Waiting<Question, Answer>[] {
    const { bytesOf } = this.#options
    // One whose caller was just told that it failed must not be sent.
    const all = this.#waiting.filter(({ isAbandoned: isGivenUp, call }) => !isGivenUp && !call.isInterrupted)
    let bytes = 0
    let count = 0
    for (const { request: question } of all) {
      bytes += bytesOf?.(question) ?? 0
      if (count > 0 && (count === COUNT_MAX || bytes > BYTES_MAX)) break
      count++
    }
    this.#waiting = all.slice(count)
    return all.slice(0, count)
  }

  async #send(batch: readonly Waiting<Question, Answer>[]): Promise<void> {
    const { sendBatch: ask, hasEffect = false } = this.#options
    const shared = new Call(BATCH_MS, 'PostgreSQL did not answer')
    const giveUpIfAlone = setInterval(() => {
      // Whoever runs out of time is told what stands in the way.
      for (const { call } of batch) call.problem = shared.problem
      if (batch.every(({ isAbandoned: isGivenUp }) => isGivenUp))
        shared.interrupt('aborted', 'nobody waits for it any more')
    }, 100)
    if (hasEffect) for (const { call } of batch) call.isOutcomeUnknown = true
    try {
      const answers = await ask(
        shared,
        batch.map(({ request: question }) => question),
      )
      for (const [i, { resolve }] of batch.entries()) resolve(answers[i]!)
    } catch (error) {
      for (const { reject } of batch) reject(error)
    } finally {
      clearInterval(giveUpIfAlone)
    }
  }
}
