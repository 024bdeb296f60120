import type { CallOptions } from './key-value-store.ts'

/** An open SQL transaction. A `pg` client satisfies this interface. */
export interface SqlTransaction {
  query(
    text: string,
    values?: unknown[],
  ): Promise<{
    readonly rows: readonly Readonly<Record<string, unknown>>[]
    /** Number of rows that the statement returned or changed. */
    readonly rowCount?: number | null
  }>
}

/** Call options for stores that declare `guarantees.sqlTransactions`. */
export interface SqlCallOptions extends CallOptions {
  readonly tx?: SqlTransaction | undefined
}
