import { withResolvers } from '../../foundation/with-resolvers.ts'
import { Call } from '../core/call.ts'

interface Waiting<Request, Response> {
  readonly request: Request
  readonly call: Call
  readonly resolve: (response: Response) => void
  readonly reject: (error: unknown) => void
  isAbandoned: boolean
}

export interface BatchOptions<Request, Response> {
  /** One request to the server for all of them; the answers in their order. */
  readonly sendBatch: (call: Call, requests: readonly Request[]) => Promise<readonly Response[]>
  /** So many batches are under way at a time. */
  readonly concurrency: number
  /** Of a request, for the limit of a batch. */
  readonly bytesOf?: (request: Request) => number
  /** A request may have changed something when there is no answer. */
  readonly hasEffect?: boolean
}

const COUNT_MAX = 100
const BYTES_MAX = 3 << 20
/** After its callers have gone, a batch is not asked about any more. */
const BATCH_MS = 60_000

/** Sends in one request what is asked for while those before it are under way. An answer is never older than its request. */
export class Batches<Request, Response> {
  readonly #options: BatchOptions<Request, Response>
  #waiting: Waiting<Request, Response>[] = []
  #inFlight = 0

  constructor(options: BatchOptions<Request, Response>) {
    this.#options = options
  }

  async send(call: Call, request: Request): Promise<Response> {
    const { promise, resolve, reject } = withResolvers<Response>()
    const waiting = { request, call, resolve, reject, isAbandoned: false }
    this.#waiting.push(waiting)
    if (this.#inFlight < this.#options.concurrency) void this.#sendAll()
    try {
      const ended = await call.waitForShared(promise)
      if (ended === undefined) throw call.timeoutError()
      if ('error' in ended) throw ended.error
      return ended.value
    } finally {
      waiting.isAbandoned = true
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

  #takeBatch(): readonly Waiting<Request, Response>[] {
    const { bytesOf } = this.#options
    // One whose caller was just told that it failed must not be sent.
    const all = this.#waiting.filter(({ isAbandoned, call }) => !isAbandoned && !call.isInterrupted)
    let bytes = 0
    let count = 0
    for (const { request } of all) {
      bytes += bytesOf?.(request) ?? 0
      if (count > 0 && (count === COUNT_MAX || bytes > BYTES_MAX)) break
      count++
    }
    this.#waiting = all.slice(count)
    return all.slice(0, count)
  }

  async #send(batch: readonly Waiting<Request, Response>[]): Promise<void> {
    const { sendBatch, hasEffect = false } = this.#options
    const shared = new Call(BATCH_MS, 'PostgreSQL did not answer')
    const abandonIfUnshared = setInterval(() => {
      // Whoever runs out of time is told what stands in the way.
      for (const { call } of batch) call.problem = shared.problem
      if (batch.every(({ isAbandoned }) => isAbandoned))
        shared.interrupt('aborted', 'nobody waits for it any more')
    }, 100)
    if (hasEffect) for (const { call } of batch) call.isOutcomeUnknown = true
    try {
      const responses = await sendBatch(
        shared,
        batch.map(({ request }) => request),
      )
      for (const [i, { resolve }] of batch.entries()) resolve(responses[i]!)
    } catch (error) {
      for (const { reject } of batch) reject(error)
    } finally {
      clearInterval(abandonIfUnshared)
    }
  }
}
