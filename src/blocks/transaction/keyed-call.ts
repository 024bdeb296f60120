import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { abortTransaction, type SqlCallOptions } from '../../ports/key-value/sql-transaction.ts'
import { checkKeyOwner, currentHandler, KEYS_MAX } from '../core/saved-keys.ts'
import type { StoredResult } from './stored-result.ts'

type Body = (tx: never) => unknown

/** For each request or attempt of a handler, by idempotency key: the functions of its calls that are running or have succeeded. */
const callsByCaller = new WeakMap<object, Map<string, Body[]>>()

/**
 * A call of `transact` with an idempotency key. To the store, every second use of a key looks like a retry. This class
 * refuses those that are not, because they would return without having written anything.
 */
export class KeyedCall {
  readonly #handler = currentHandler()
  readonly #row: Uint8Array
  readonly #body: Body
  readonly #calls: Body[]

  /** `request` identifies the request that is being handled, if any. */
  constructor({ comparison }: StoredResult, body: Body, request: object | undefined) {
    const caller = request ?? this.#handler
    const byKey = caller && callsByCaller.getOrInsertComputed(caller, () => new Map<string, Body[]>())
    const key = text(comparison.key)
    this.#row = comparison.key
    this.#body = body
    this.#calls = byKey && byKey.size < KEYS_MAX ? byKey.getOrInsert(key, []) : (byKey?.get(key) ?? [])
    this.#calls.push(body)
  }

  /** Lets the caller repeat the call. */
  failed(): void {
    this.#calls.splice(this.#calls.indexOf(this.#body), 1)
  }

  /** Throws unless the call may return the result that `owner` has stored under its key. */
  checkDuplicate(owner: string | undefined): void {
    checkKeyOwner('transact', owner, this.#handler?.owner)
    // Two jobs of one batch may be duplicates of each other, but then they run the same code.
    const isReused = this.#handler?.isBatch
      ? this.#calls.some((body) => String(body) !== String(this.#body))
      : this.#calls.length > 1
    if (isReused) refuseReuse('request or handler')
  }

  /** A duplicate aborts the SQL transaction, as a unique violation does, so that its other statements cannot commit again. */
  async refuseInSql(store: KeyValueStore, { tx, ...call }: SqlCallOptions): Promise<never> {
    // A strong read could wait for the lock that this SQL transaction holds.
    const committed = await store.get(this.#row, { ...call, consistency: 'eventual' })
    if (!committed.exists) refuseReuse('SQL transaction')
    await abortTransaction(tx!)
    throw new DureError(
      'not-unique',
      'the transaction with this idempotency key has committed before, so this SQL transaction would repeat its writes: roll it back, and treat an error with isDuplicate as success',
      { isDuplicate: true },
    )
  }
}

const refuseReuse = (caller: string): never =>
  refuseArgument(
    `transact wrote nothing, because this ${caller} has used its idempotency key for another transaction`,
    'give each transaction its own key, for example by appending "/debit" and "/credit", and skip duplicate items before the call',
  )
