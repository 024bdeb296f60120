import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { SqlCallOptions } from '../../ports/key-value/sql-transaction.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { Creation } from './creations.ts'
import { type OpenTransaction, sqlTransactionOf } from './open-transaction.ts'
import type { Tx } from './tx.ts'

/** The option by which `add`, `publish` and `start` join a transaction. */
export interface JoinOptions {
  /**
   * An open SQL transaction in the PostgreSQL of the store, or the `tx` of `dure.transact`. The write commits or rolls back with it. Other
   * writers of the store wait until the SQL transaction ends, so make this call its last step.
   */
  readonly tx: OpenTransaction | Tx
}

/** Writes a job, an event or a saga inside the application's SQL transaction. */
export async function createInSql(
  { store }: Pick<BlockContext, 'store'>,
  { operations, unused }: Creation,
  { tx, signal, timeoutMs }: CallOptions & { readonly tx: OpenTransaction },
): Promise<void> {
  const call: SqlCallOptions = { tx: sqlTransactionOf(tx, store), signal, timeoutMs }
  await store.commit({ operations, comparisons: unused === undefined ? [] : [unused] }, call)
}
