import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { stagingOf } from '../../ports/key-value/sql-transaction.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type Creation, commitOf } from './creations.ts'
import { type OpenTransaction, sqlTransactionOf } from './open-transaction.ts'
import type { Tx } from './tx.ts'

/** The option by which `add`, `publish` and `start` join a transaction. */
export interface JoinOptions {
  /**
   * An open SQL transaction in the store's PostgreSQL database, or the `tx` of `dure.transact`. The write commits or
   * rolls back with it. Other writers do not wait for the SQL transaction.
   */
  readonly tx: OpenTransaction | Tx
}

/** Writes a job, an event or a saga inside the application's SQL transaction. */
export async function createInSql(
  { store }: Pick<BlockContext, 'store'>,
  creation: Creation,
  { tx, signal, timeoutMs }: CallOptions & { readonly tx: OpenTransaction },
): Promise<void> {
  const call = { tx: sqlTransactionOf(tx, store), signal, timeoutMs }
  const commit = commitOf(creation)
  await (stagingOf(store).stage?.({ commits: [commit] }, call) ?? store.commit(commit, call))
}
