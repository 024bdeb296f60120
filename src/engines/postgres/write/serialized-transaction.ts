import { DureError } from '../../../foundation/errors.ts'
import type { Comparison } from '../../../ports/key-value/key-value-store.ts'
import type { SqlTransaction } from '../../../ports/key-value/sql-transaction.ts'
import type { Call } from '../../core/call.ts'
import type { Connections } from '../connections.ts'
import { isAnyLostSql, lostWriteError, versionsToCheck } from './lost-writes.ts'

/**
 * A placeholder for a statement parameter: the id of the transaction that the statement must run in. It is replaced by
 * the id that the preceding queued statement returned. If there was none, the id is read from the server first, unless
 * the transaction is known to be open, in which case the parameter is null.
 *
 * The application's ROLLBACK can overtake a queued statement, which would then be autocommitted. To prevent that, a
 * writing statement does nothing if its current transaction id differs from this one.
 */
export const EXPECTED_XID: symbol = Symbol('expected transaction id')

const CURRENT_XID = 'select pg_current_xact_id()::text as xid'

const ADAPTER_ADVICE = 'pass an adapter whose query(text, values) returns { rows }'

type QueryResult = Awaited<ReturnType<SqlTransaction['query']>>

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
      let isDropped = false
      const dropIfEnded = (): void => {
        isDropped = call !== undefined && (call.isInterrupted || call.remainingMs <= 0)
        if (isDropped) throw call!.timeoutError()
      }
      const send = async (): Promise<QueryResult> => {
        if (xid === null && values.includes(EXPECTED_XID) && !isKnownOpen(tx)) {
          // If the next statement gets the same id, both ran in one transaction.
          xid = (await run(tx, CURRENT_XID, [])).rows[0]!.xid
          dropIfEnded()
        }
        return run(
          tx,
          text,
          values.map((value) => (value === EXPECTED_XID ? xid : value)),
        )
      }
      const result =
        lastTurns.get(tx)?.then((before) => {
          if ('error' in before) throw before.error
          xid = before.xid
          dropIfEnded()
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

async function run(tx: SqlTransaction, text: string, values: unknown[]): Promise<QueryResult> {
  const result = await tx.query(text, values)
  if (Array.isArray(result?.rows)) return result
  throw new DureError('invalid', `the query method of tx did not return { rows }: ${ADAPTER_ADVICE}`)
}

/** The members by which a `pg` client reports its state. */
interface ClientState {
  readonly getTransactionStatus?: () => string | null
  readonly readyForQuery?: boolean
}

/**
 * Whether a statement that is sent now runs in a transaction. The status of a busy client is not trusted, because the
 * statement in flight may be the application's ROLLBACK.
 */
const isKnownOpen = (client: SqlTransaction & ClientState): boolean =>
  client.getTransactionStatus?.() === 'T' && client.readyForQuery !== false

interface FunctionCall {
  /** Its parameters start at `$2`. */
  readonly expression: string
  readonly values: readonly unknown[]
  /** The function is not called if one of these depends on a lost write. */
  readonly comparisons?: readonly Comparison[] | undefined
}

/** Stands for the function's result in that case. It is not valid JSON. */
const LOST = 'lost'

/**
 * Calls a function of the schema in the application's transaction. Returns the function's result, parsed as JSON, and the id
 * of the transaction.
 */
export async function callInTransaction<Result>(
  connections: Connections,
  call: Call,
  tx: SqlTransaction,
  { expression, values, comparisons }: FunctionCall,
): Promise<{ readonly result: Result; readonly xid: string }> {
  const { schema } = connections
  const parameters = [EXPECTED_XID, ...values]
  let result = `${schema}.${expression}`
  // The application's connection may reach a new primary before this client has noticed the failover.
  const versions = versionsToCheck(comparisons)
  if (versions.length > 0) {
    parameters.push(`{${versions}}`)
    const isLost = isAnyLostSql(schema, `$${parameters.length}::text::bigint[]`)
    result = `(case when ${isLost} then '${LOST}' else ${result}::text end)`
  }
  const text = (isThisStore: string): string => `${guardedCallSql(result)} where ${isThisStore}`
  const query = { text, values: parameters, hasEffect: true }
  const [row] = await connections.query(call, query, serialized(tx, call))
  if (row!.result === LOST) throw lostWriteError()
  if (row!.result !== null) return { result: JSON.parse(row!.result as string), xid: row!.xid as string }
  throw noOpenTransaction()
}

/** Evaluates `expression` only in the transaction `$1`, which is `EXPECTED_XID`. Otherwise its result is null. */
export const guardedCallSql = (expression: string): string =>
  `select xid, case when xid = coalesce($1::text, xid) then ${expression}::text end as result
    from (${CURRENT_XID}) as current`

export function noOpenTransaction(): DureError {
  return new DureError(
    'invalid',
    'tx has no open transaction: run BEGIN on its connection first, and await every call that uses `tx` before COMMIT or ROLLBACK',
  )
}
