import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import type { Call } from '../core/call.ts'

/**
 * A placeholder among the values of a statement. It becomes the `xid` that an earlier statement returned while this one
 * was queued, or null. The application's ROLLBACK can overtake a queued statement, which would then commit on its own,
 * so a statement that writes must do nothing if it runs in a transaction with another id.
 */
export const EXPECTED_XID = Symbol('expected transaction id')

type Turn = { readonly xid: unknown } | { readonly error: unknown }

/** For each transaction with statements in flight, the end of the last one. */
const lastTurns = new WeakMap<SqlTransaction, Promise<Turn>>()

/**
 * Wraps the application's transaction so that its client runs one of Dure's statements at a time, as `pg` requires. A
 * queued statement is dropped if `call` has ended, or if the one before it failed and so aborted the transaction.
 */
export function serialized(tx: SqlTransaction, call?: Call): SqlTransaction {
  const { getTransactionStatus } = tx as { getTransactionStatus?: () => string }
  return {
    ...(getTransactionStatus && { getTransactionStatus: () => getTransactionStatus.call(tx) }),
    query(text, values = []) {
      let xid: unknown = null
      const send = async () =>
        tx.query(
          text,
          values.map((value) => (value === EXPECTED_XID ? xid : value)),
        )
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
