import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { currentHandler, KEYS_MAX } from '../core/saved-keys.ts'
import type { StoredResult } from './stored-result.ts'

/** For each request or attempt of a handler, by idempotency key: how many of its calls are running or have succeeded. */
const callCounts = new WeakMap<object, Map<string, number>>()

const OWN_KEY = 'give each transaction its own key'

/**
 * A call of `transact` with an idempotency key. To the store, every second use of a key looks like a retry. This class
 * refuses those that are not, because they would return without having written anything.
 */
export class KeyedCall {
  readonly #owner: string | undefined
  readonly #key: string
  readonly #isInSql: boolean
  readonly #counts: Map<string, number> | undefined

  /** `request` identifies the request that is being handled, if any. */
  constructor({ comparison, owner }: StoredResult, isInSql: boolean, request: object | undefined) {
    const handler = currentHandler()
    const key = text(comparison.key)
    this.#owner = owner
    this.#key = key
    this.#isInSql = isInSql
    // Two jobs of one batch may be duplicates of each other.
    const caller = request ?? (handler?.isBatch ? undefined : handler)
    const counts = caller && callCounts.getOrInsertComputed(caller, () => new Map<string, number>())
    this.#counts = counts && (counts.size < KEYS_MAX || counts.has(key)) ? counts : undefined
    this.#count(1)
  }

  /** Lets the caller repeat the call. */
  failed(): void {
    this.#count(-1)
  }

  /** Throws unless the call may return the result that a handler of `owner` has stored under its key. */
  checkDuplicate(owner: string | undefined): void {
    if (owner !== undefined && this.#owner !== undefined && owner !== this.#owner)
      throw new DureError(
        'invalid',
        `transact wrote nothing for ${this.#owner}, because ${owner} has used its idempotency key: ${OWN_KEY}, for example by adding the name of the queue or the group`,
      )
    if ((this.#counts?.get(this.#key) ?? 0) > 1)
      throw new DureError(
        'invalid',
        `transact wrote nothing, because this request or handler has used its idempotency key for another transaction: ${OWN_KEY}, for example by appending "/debit" and "/credit"`,
      )
    if (this.#isInSql)
      throw new DureError(
        'not-unique',
        'the transaction with this idempotency key has committed before, so this SQL transaction would repeat its writes: roll it back, and treat the code not-unique as success',
      )
  }

  #count(change: number): void {
    this.#counts?.set(this.#key, (this.#counts.get(this.#key) ?? 0) + change)
  }
}
