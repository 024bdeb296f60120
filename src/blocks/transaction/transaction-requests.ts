import type { DureError } from '../../foundation/errors.ts'
import { sharesCallsInBursts } from '../../ports/key-value/pipelining.ts'
import type { SqlCallOptions } from '../../ports/key-value/sql-transaction.ts'
import { callQueueOf } from '../core/admission/admit.ts'
import type { CallKind } from '../core/admission/call-queue.ts'
import type { BlockContext } from '../core/block-context.ts'

const TRANSACTIONS: CallKind = {
  name: 'transactions',
  advice: 'change more keys in each transaction',
  requests: 2,
}

/**
 * Admits the requests of one transaction. Only its first waits in a burst, so started transactions end before new ones
 * start. It takes no room while its function runs, so functions that wait for each other cannot deadlock.
 */
export class TransactionRequests {
  readonly #context: BlockContext
  readonly #timeoutMs: number
  readonly #options: () => SqlCallOptions
  #hasStarted = false
  #wasQueued = false

  /** `options` returns the signal and the remaining time. */
  constructor(context: BlockContext, timeoutMs: number, options: () => SqlCallOptions) {
    this.#context = context
    this.#timeoutMs = timeoutMs
    this.#options = options
  }

  /** The error for the transaction's deadline, if it has sent nothing because it is still in the queue. */
  get timeoutError(): DureError | undefined {
    if (this.#hasStarted || !this.#wasQueued) return undefined
    return callQueueOf(this.#context, TRANSACTIONS).timeoutError(this.#timeoutMs)
  }

  get wasQueued(): boolean {
    return this.#wasQueued
  }

  /** Whether a request for this key should be batched with those of other transactions. */
  mayShare(key: Uint8Array): boolean {
    const { store } = this.#context
    return store.prefersSharedCalls?.(key) ?? (this.#wasQueued && sharesCallsInBursts(store))
  }

  send<Result>(isWrite: boolean, send: () => Promise<Result>): Promise<Result> {
    const queue = callQueueOf(this.#context, TRANSACTIONS)
    const start = (): Promise<Result> => {
      const isFirst = !this.#hasStarted
      this.#hasStarted = true
      return queue.track(send(), isWrite, this.#timeoutMs, isFirst)
    }
    if (this.#hasStarted || queue.hasRoom) return start()
    const options = this.#options()
    // An SQL transaction may hold the lock that the others wait for.
    if (options.tx !== undefined) return start()
    this.#wasQueued = true
    return queue.enqueue(options, start)
  }
}
