import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { stagingOf } from '../../ports/key-value/sql-transaction.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type OpenTransaction, sqlTransactionOf } from '../core/orm-adapters/open-transaction.ts'
import { type Creation, commitsOf } from './creations.ts'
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
  const commits = commitsOf(creation)
  const staged = stagingOf(store).stage?.({ commits }, call)
  if (staged !== undefined) await staged
  else for (const commit of commits) await store.commit(commit, call)
}
