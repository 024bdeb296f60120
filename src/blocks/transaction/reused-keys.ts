import type { BlockContext } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'

/**
 * Warns if a request handler uses one idempotency key for two transactions, which causes the second to be skipped as a
 * duplicate. To the store this looks like a retry. But within one request it is almost certainly a mistake, because the
 * first transaction has already succeeded.
 */
export class ReusedKeys {
  readonly #context: BlockContext
  readonly #currentCall: () => object | undefined
  /** For each request, by idempotency key: whether the last transaction with that key was skipped as a duplicate. */
  readonly #resolved = new WeakMap<object, Map<string, boolean>>()

  constructor(context: BlockContext, currentCall: () => object | undefined) {
    this.#currentCall = currentCall
    this.#context = context
  }

  resolved(key: string | undefined, isSkipped: boolean): void {
    const call = key === undefined ? undefined : this.#currentCall()
    if (key === undefined || call === undefined) return
    const keys = this.#resolved.get(call) ?? new Map<string, boolean>()
    if (keys.has(key) && (isSkipped || keys.get(key))) {
      logOf(this.#context).warn(
        { event: 'idempotency-key-reused', where: 'transact' },
        `transact: one request used the idempotency key "${key}" for two transactions, so one of them wrote nothing and returned the result of the other; give each its own key, for example by appending "/debit" and "/credit"`,
      )
    }
    this.#resolved.set(call, keys.set(key, isSkipped))
  }
}
