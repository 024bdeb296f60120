import { DureError } from '../../foundation/errors.ts'
import type { SqlTransaction } from '../key-value/sql-transaction.ts'

/**
 * Wraps a transaction so that it rejects statements issued after it has ended. When one promise in a `Promise.all`
 * rejects, the others keep running; without this check, their next statement would run after the rollback and be
 * autocommitted. `database` is the name used in the error message.
 */
export function whileOpen(sql: SqlTransaction, database: string, isOpen: () => boolean): SqlTransaction {
  const query: SqlTransaction['query'] = (...statement) => {
    if (isOpen()) return sql.query(...statement)
    const message = `a statement for ${database} was issued after its transaction had ended: await every statement inside the transaction callback`
    return Promise.reject(new DureError('invalid', message))
  }
  // For PostgreSQL, `sql` is a `pg` client. Query builders use more than its `query` method, so proxy all of it.
  return new Proxy(sql, { get: (_, key) => (key === 'query' ? query : Reflect.get(sql, key)) })
}
