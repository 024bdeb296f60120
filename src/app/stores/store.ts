import type { PoolClient } from 'pg'
import type { StoreTransactionOptions } from '../../engines/postgres/stores/store-transaction.ts'
import type { Dure } from '../dure.ts'

/** One of the stores of `openStores`. The object stays valid when the store moves. */
export interface Store {
  /** From 0 to `count - 1`. */
  readonly number: number
  /** The schema of your tables in this store. */
  readonly schema: string
  readonly dure: Dure
  /** Like `Stores.transaction`, for code that has a store and no key, such as a handler. */
  transaction<Result>(
    work: (tx: PoolClient) => Result | Promise<Result>,
    options?: StoreTransactionOptions,
  ): Promise<Result>
}
