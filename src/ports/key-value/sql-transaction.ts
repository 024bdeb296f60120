import type { CallOptions, KeyValueStore, Operation, Transaction } from './key-value-store.ts'

/** An open SQL transaction. A `pg` client satisfies this interface. */
export interface SqlTransaction {
  query(
    text: string,
    values?: unknown[],
  ): Promise<{
    readonly rows: readonly Readonly<Record<string, unknown>>[]
    /** Number of rows that the statement returned or changed. */
    readonly rowCount?: number | null
    /** On MariaDB and MySQL, the first `auto_increment` value that the statement generated, as mysql2 returns it. */
    readonly insertId?: number
  }>
}

/** Makes a statement fail, after which PostgreSQL can only roll the transaction back. */
export async function abortTransaction(tx: SqlTransaction): Promise<void> {
  await tx
    .query(
      "do $$ begin raise unique_violation using message = 'this transaction has committed before'; end $$",
    )
    .catch(() => undefined)
}

/** Call options for stores that declare `guarantees.sqlTransactions`. */
export interface SqlCallOptions extends CallOptions {
  readonly tx?: SqlTransaction | undefined
}

/**
 * A key-value commit that is deferred until an SQL transaction has committed. Because it is deferred, its result is not
 * returned to the caller. Its operations cannot use leases.
 */
export type StagedCommit = Pick<Transaction, 'comparisons' | 'operations'>

/** The writes that `SqlStaging.stage` attaches to an SQL transaction. */
export interface StagedCommits {
  /**
   * Commits that are applied in order if the SQL transaction commits. A commit is skipped if its comparisons fail at
   * that time.
   */
  readonly commits: readonly StagedCommit[]
  /**
   * A commit that is applied atomically with the SQL transaction's COMMIT. If one of its comparisons fails at that
   * time, the COMMIT fails.
   */
  readonly fence?: StagedCommit | undefined
}

/**
 * An optional capability of stores that declare `guarantees.sqlTransactions`: writing in an SQL transaction without
 * blocking other writers. On a store without it, callers fall back to `commit`.
 */
export interface SqlStaging {
  /**
   * Attaches writes to an open SQL transaction, without blocking other writers while it stays open. Returns false, and
   * attaches nothing, if a comparison of `staged.fence` already fails.
   *
   * Guarantee: every write and every strong read that starts after the SQL transaction has committed sees the writes.
   */
  stage?(staged: StagedCommits, options: CallOptions & { readonly tx: SqlTransaction }): Promise<boolean>
  /**
   * Commits `operations` if a row has exactly this value, and returns whether it had. The caller of `stage` never learns
   * the version of its writes, so this is how it builds on them without a read.
   */
  commitIfWritten?(
    row: { readonly key: Uint8Array; readonly value: Uint8Array },
    operations: readonly Operation[],
  ): Promise<boolean>
}

/** Casts a store so that its optional `stage` method can be called. */
export const stagingOf = (store: KeyValueStore): SqlStaging => store as SqlStaging

/** An optional capability of stores whose writes can be blocked by an open SQL transaction. */
export interface SqlBlocking {
  /** A description of the SQL transaction that is currently blocking this store's writes, if one is known. */
  readonly writeObstacle?: string | undefined
}

export const writeObstacleOf = (store: KeyValueStore): string | undefined =>
  (store as SqlBlocking).writeObstacle
