import { DureError } from '../../foundation/errors.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import { copyValues } from '../replicas/copy-values.ts'

/** The object form of a query in pg or mysql2, which may be a cursor or a stream. */
interface QueryObject {
  readonly text?: unknown
  readonly sql?: unknown
  readonly callback?: unknown
  handleError?(error: unknown): void
}

/**
 * Refuses the statements that would end a transaction which Dure has begun. The text must be inspected, because a commit
 * that the server reports cannot be taken back. Call `check` before committing: it throws a refusal that was caught.
 */
export function refuseInnerCommit(
  sql: SqlTransaction,
  endsTransaction: (text: string) => boolean,
): { readonly sql: SqlTransaction; check(): void } {
  let refusal: DureError | undefined
  const query = (...given: unknown[]): unknown => {
    const first = given[0] as QueryObject | undefined
    const text = first?.text ?? first?.sql ?? first
    // The statement may wait for the transaction to begin, while the caller reuses its values.
    if (typeof text !== 'string' || !endsTransaction(text))
      return Reflect.apply(
        sql.query,
        sql,
        given.map((each) => copyValues(each)),
      )
    refusal ??= new DureError(
      'invalid',
      'a statement tried to commit or roll back a transaction that Dure manages, so nothing is committed: return or throw instead, and use a savepoint for a nested transaction',
    )
    const callback = [given.at(-1), first?.callback].find((each) => typeof each === 'function')
    if (callback === undefined && first?.handleError === undefined) return Promise.reject(refusal)
    queueMicrotask(() => (callback === undefined ? first!.handleError!(refusal) : callback(refusal)))
    return first?.handleError === undefined ? undefined : first
  }
  return {
    sql: new Proxy(sql, { get: (_, key) => (key === 'query' ? query : Reflect.get(sql, key)) }),
    check() {
      if (refusal !== undefined) throw refusal
    },
  }
}
