import type { EventEmitter } from 'node:events'
import type { Pool, PoolClient, QueryResult } from 'pg'
import { type CheckedOutClient, checkOut, checkOutSpare } from '../../../drivers/postgres/check-out.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { MissingBranch, SqlBranch, SqlBranches } from '../../../ports/sql/sql-database.ts'
import { HeldConnections } from '../held-connections.ts'
import { refuseInnerCommit } from '../inner-commit.ts'
import { pooledOrSpare } from '../pooled-or-spare.ts'
import { LazyTransaction } from './lazy-transaction.ts'
import { endsTransaction } from './replicas/statement-kind.ts'

/** `undefined_object`: there is no prepared transaction of that name. */
const NOT_PREPARED = '42704'
/** `object_not_in_prerequisite_state`: prepared transactions are disabled. */
const NOT_ALLOWED = '55000'
/** `feature_not_supported`: the transaction has used NOTIFY, a temporary table or the like. */
const NOT_SUPPORTED = '0A000'
/** `in_failed_sql_transaction`: an earlier statement has failed. */
const IN_FAILED_TRANSACTION = '25P02'
/** `invalid_parameter_value`: the server has not reached this transaction ID, so a failover has lost it. */
const IN_THE_FUTURE = '22023'
/** `insufficient_privilege`. */
const NO_PRIVILEGE = '42501'
const STARTED = 'extract(epoch from pg_postmaster_start_time())::text'
/**
 * The timeout for Dure's own two-phase commit queries, so that an unresponsive server does not block the caller.
 * Recovery checks that server's prepared transactions again later.
 */
const QUERY_TIMEOUT_MS = 15_000

/** pg supports `query_timeout` per query, although its types omit it. */
const withTimeout = (text: string, values: unknown[] = []) => ({
  text,
  values,
  query_timeout: QUERY_TIMEOUT_MS,
})

/** Two-phase commit with PostgreSQL's prepared transactions. Transaction IDs must be safe to put in SQL unescaped. */
export function preparedBranches(
  pool: () => Promise<Pool>,
  address: () => string,
  refused: (error: unknown) => never,
  unfinished: (error: unknown) => never,
): SqlBranches & Pick<HeldConnections<CheckedOutClient>, 'releaseAll'> {
  // Keeps the connection that prepared each transaction. All other connections of the pool may be waiting for that
  // transaction's locks, leaving none to commit it or roll it back.
  const preparedHere = new HeldConnections<CheckedOutClient>(({ release }) => release())
  const ask = async <Row extends object>(query: ReturnType<typeof withTimeout>) => {
    const from = await pool()
    const { client, release } = await pooledOrSpare(checkOut(from), () => checkOutSpare(from))
    try {
      const result = await client.query<Row>(query)
      release()
      return result
    } catch (error) {
      release((error as { code?: string }).code !== NOT_PREPARED)
      throw error
    }
  }
  /** Returns undefined if the transaction of this receipt has committed. */
  const whyMissing = async (receipt: string | undefined): Promise<MissingBranch | undefined> => {
    if (receipt === undefined) return 'unconfirmed'
    const [xid, started] = receipt.split(' ')
    try {
      const query = withTimeout(`select txid_status($1) as status, ${STARTED} as started`, [xid])
      const found = (await ask<{ status: string | null; started: string }>(query)).rows[0]!
      if (found.status === 'aborted') return 'vanished'
      // After a failover, the ID may belong to another transaction.
      return found.status === 'committed' && found.started === started ? undefined : 'unconfirmed'
    } catch (error) {
      return (error as { code?: string }).code === IN_THE_FUTURE ? 'vanished' : refused(error)
    }
  }
  return {
    async identity() {
      const on = (system: string) =>
        ask<{ started: string; system: string; oid: number }>(
          withTimeout(
            `select ${STARTED} as started, ${system}::text as system, oid from pg_database where datname = current_database()`,
          ),
        )
      // Clones and replicas share the system identifier. If the user may not read it, the address must suffice.
      const { rows } = await on('(pg_control_system()).system_identifier').catch(
        (error: { code?: string }) => (error.code === NO_PRIVILEGE ? on("''") : refused(error)),
      )
      const { started, system, oid } = rows[0]!
      return { instance: `${started}/${oid}`, location: `${system}/${oid}@${address()}` }
    },
    async begin(id) {
      const own = await checkOut(await pool()).catch(refused)
      return branchOn(own, id, refused, preparedHere)
    },
    async finish(id, decision, check) {
      const query = withTimeout(`${decision} prepared '${id}'`)
      const own = preparedHere.take(id)
      if (own !== undefined) {
        const isFinished = await own.client.query(query).then(
          () => true,
          () => false,
        )
        own.release(!isFinished)
        if (isFinished) return
      }
      await ask(query).catch(async (error: { code?: string }) => {
        if (error.code !== NOT_PREPARED) unfinished(error)
        const missing = check && (await whyMissing(check.receipt))
        if (missing !== undefined) check?.onMissing(missing)
      })
    },
    async prepared(beginning) {
      const query = withTimeout(
        'select gid from pg_prepared_xacts where database = current_database() and starts_with(gid, $1)',
        [beginning],
      )
      const { rows } = await ask<{ gid: string }>(query).catch(refused)
      return rows.map(({ gid }) => gid)
    },
    async preparedForMs(id) {
      const query = withTimeout(
        'select 1000 * extract(epoch from now() - prepared) as ms from pg_prepared_xacts where gid = $1',
        [id],
      )
      const { rows } = await ask<{ ms: string }>(query).catch(refused)
      return rows[0] && Math.round(Number(rows[0].ms))
    },
    releaseAll: () => preparedHere.releaseAll(),
  }
}

function branchOn(
  own: CheckedOutClient,
  id: string,
  refused: (error: unknown) => never,
  preparedHere: HeldConnections<CheckedOutClient>,
): SqlBranch {
  const { client, release } = own
  const transaction = new LazyTransaction(client, refused)
  const guarded = refuseInnerCommit(transaction.sql, endsTransaction)
  let receipt: string | undefined
  return {
    sql: guarded.sql,
    receipt: () => receipt,
    async prepare() {
      try {
        guarded.check()
        await transaction.begun()
        const text = `select concat(txid_current(), ' ', ${STARTED}) as receipt; prepare transaction '${id}'`
        const results: unknown = await client.query(withTimeout(text))
        receipt = (results as QueryResult[])[0]!.rows[0].receipt
        preparedHere.keep(id, own)
      } catch (error) {
        release(true)
        if ((error as { code?: string }).code === IN_FAILED_TRANSACTION) {
          throw new DureError(
            'aborted',
            'PostgreSQL rolled the transaction back, because a statement failed and its error was caught',
          )
        }
        if ((error as { code?: string }).code === NOT_SUPPORTED) throw notPreparableError(error)
        if ((error as { code?: string }).code !== NOT_ALLOWED) refused(error)
        const advice = 'set max_prepared_transactions to the number of connections, and restart the server'
        throw new DureError(
          'unsupported',
          `prepared transactions are disabled on this PostgreSQL server: ${advice}`,
          {
            cause: error,
          },
        )
      }
    },
    async rollback() {
      try {
        await transaction.begun()
        await untilQueueIsEmpty(client)
        await client.query('rollback')
        release()
      } catch {
        release(true)
      }
    },
  }
}

/**
 * Waits until the client has sent its queued statements. The application's function can fail while some are still
 * queued, and pg deprecates adding to a non-empty queue.
 */
async function untilQueueIsEmpty(client: PoolClient): Promise<void> {
  if (!(client as { readonly _queryQueue?: readonly unknown[] })._queryQueue?.length) return
  const events = ['drain', 'error', 'end'] as const
  await new Promise<void>((resolve) => {
    const finish = (): void => {
      for (const event of events) client.off(event, finish)
      resolve()
    }
    for (const event of events) (client as EventEmitter).on(event, finish)
  })
}

function notPreparableError(cause: unknown): DureError {
  const advice =
    'A branch that is passed to Dure as `tx` may add jobs, publish events and start sagas; make other writes to the store outside the two-phase transaction'
  const message = `the transaction was rolled back, because PostgreSQL ${(cause as Error).message}. ${advice}`
  return new DureError('unsupported', message, { cause })
}
