import { DureError } from '../../foundation/errors.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import type { Call } from '../core/call.ts'
import type { Connections } from './connections.ts'

/**
 * A placeholder for a statement parameter: the id of the transaction that the statement must run in. It is replaced by
 * the id that the preceding queued statement returned, or by null if there was none.
 *
 * The application's ROLLBACK can overtake a queued statement, which would then be autocommitted. To prevent that, a
 * writing statement does nothing if its current transaction id differs from this one.
 */
const EXPECTED_XID = Symbol('expected transaction id')

const ADAPTER_ADVICE = 'pass an adapter whose query(text, values) returns { rows }'

type Turn = { readonly xid: unknown } | { readonly error: unknown }

/**
 * For each transaction with statements in flight, a promise that resolves when its most recently queued statement has
 * ended.
 */
const lastTurns = new WeakMap<SqlTransaction, Promise<Turn>>()

/**
 * Wraps the application's transaction so that its client runs one of Dure's statements at a time, as `pg` requires. A
 * queued statement is dropped if `call` has ended, or if the one before it failed and so aborted the transaction.
 */
export function serialized(tx: SqlTransaction, call?: Call): SqlTransaction {
  return {
    query(text, values = []) {
      let xid: unknown = null
      const send = async (): ReturnType<SqlTransaction['query']> => {
        const result = await tx.query(
          text,
          values.map((value) => (value === EXPECTED_XID ? xid : value)),
        )
        if (Array.isArray(result?.rows)) return result
        throw new DureError('invalid', `the query method of tx did not return { rows }: ${ADAPTER_ADVICE}`)
      }
      let isDropped = false
      const result =
        lastTurns.get(tx)?.then((before) => {
          if ('error' in before) throw before.error
          xid = before.xid
          isDropped = call !== undefined && (call.isInterrupted || call.remainingMs <= 0)
          if (isDropped) throw call!.timeoutError()
          return send()
        }) ?? send()
      const end = (outcome: Turn): Turn => {
        if (lastTurns.get(tx) === turn) lastTurns.delete(tx)
        return outcome
      }
      const turn: Promise<Turn> = result.then(
        ({ rows }) => end({ xid: xid ?? rows[0]?.xid ?? null }),
        (error: unknown) => end(isDropped ? { xid } : { error }),
      )
      lastTurns.set(tx, turn)
      return result
    },
  }
}

/**
 * Calls a function of the schema in the application's transaction. The parameters of `expression` start at `$2`. Returns
 * the function's result, parsed as JSON, and the id of the transaction.
 */
export async function callInTransaction<Result>(
  connections: Connections,
  call: Call,
  tx: SqlTransaction,
  { expression, values }: { readonly expression: string; readonly values: readonly unknown[] },
): Promise<{ readonly result: Result; readonly xid: string }> {
  const inTurn = serialized(tx, call)
  const current = 'select pg_current_xact_id()::text as xid'
  // Make sure that a transaction is open. A client with `getTransactionStatus` has already been checked. For any other
  // client, read the transaction id now: if the next statement gets the same id, both ran in one transaction.
  const [before] =
    'getTransactionStatus' in tx ? [] : await connections.query(call, { text: current }, inTurn)
  const text = (isThisStore: string): string =>
    `select xid, case when xid = coalesce($1::text, xid) then ${connections.schema}.${expression}::text end as result
    from (${current}) as current where ${isThisStore}`
  const query = { text, values: [before?.xid ?? EXPECTED_XID, ...values], hasEffect: true }
  const [row] = await connections.query(call, query, inTurn)
  if (row!.result !== null) return { result: JSON.parse(row!.result as string), xid: row!.xid as string }
  throw new DureError(
    'invalid',
    'tx has no open transaction: run BEGIN on its connection first, and await every call that uses `tx` before COMMIT or ROLLBACK',
  )
}
