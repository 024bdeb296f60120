import type { SqlTransaction } from '../key-value/sql-transaction.ts'

/** An application's SQL database that can take part in a distributed transaction. */
export interface JoinableDatabase {
  /** The database's two-phase commit operations. */
  readonly branches: SqlBranches
  /** Whether it uses a pool of `dure.databases`, which records commits for read-your-writes. */
  readonly isRouted?: boolean
  close(): Promise<void>
}

/** An application's PostgreSQL database, for running transactions on its own tables. */
export interface SqlDatabase extends JoinableDatabase {
  readonly kind: 'postgres'
  /** Runs `run` in a transaction, which is committed if it returns and rolled back if it throws. */
  transaction<Result>(run: (sql: SqlTransaction) => Promise<Result>): Promise<Result>
}

/**
 * Manages one database's branches of distributed transactions (two-phase commit). A prepared branch keeps its locks
 * until some process commits it or rolls it back by its ID.
 */
export interface SqlBranches {
  /** `onIncompleteRollback` is called if this process rolls the branch back, and some of its writes remain. */
  begin(id: string, onIncompleteRollback?: () => void): Promise<SqlBranch>
  /** Returns what the server says this database is, so that two databases with one name are not confused. */
  identity?(): Promise<DatabaseIdentity>
  /**
   * Commits or rolls back a prepared branch. An unknown ID is no error, because another process may have finished it.
   */
  finish(id: string, decision: 'commit' | 'rollback', check?: BranchCheck): Promise<void>
  /** Lists the IDs of the prepared branches that start with `prefix`. */
  prepared(prefix: string): Promise<readonly string[]>
  /** Returns how long ago the branch was prepared, if the database records that. */
  preparedForMs?(id: string): Promise<number | undefined>
}

/** Two handles reach the same database if either field is equal. A physical clone differs in both. */
export interface DatabaseIdentity {
  /** Identifies the database until its server stops, at any address. */
  readonly instance: string
  /** Identifies the database at the address that the application uses, also after a restart. */
  readonly location: string
}

/** The server knows that a missing branch was not committed (`vanished`), or does not know how it ended. */
export type MissingBranch = 'vanished' | 'unconfirmed'

export interface BranchCheck {
  readonly receipt: string | undefined
  /** Called if the ID is unknown, unless the receipt proves that the branch was committed. */
  readonly onMissing: (missing: MissingBranch) => void
}

export interface SqlBranch {
  readonly sql: SqlTransaction
  /** Prepares the branch. From then on it survives a lost connection and a server restart. */
  prepare(): Promise<void>
  /** After `prepare`, returns a value with which the server can later tell how the branch ended. */
  receipt?(): string | undefined
  /** Rolls back a branch that has not been prepared. */
  rollback(): Promise<void>
}
