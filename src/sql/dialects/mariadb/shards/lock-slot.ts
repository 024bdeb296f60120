import { codeOf } from '../../../../foundation/error-details.ts'
import type { SlotState } from '../../../shards/move-waiters.ts'
import { earliestOf, type LockAttempt, WAITED_FOR_MOVE } from '../../../shards/slot-locks.ts'
import type { Flavor, ServerError } from '../flavor.ts'
import type { MariadbServers } from '../replicas/mariadb-servers.ts'
import { type Rows, rowsOf } from '../replicas/statement.ts'
import { correctionOf } from './id-settings.ts'
import { slotStatesSql } from './shard-schema.ts'

const LOCK_WAIT_TIMEOUT: ServerError = {
  code: 'ER_LOCK_WAIT_TIMEOUT',
  errno: 1205,
  sqlState: 'HY000',
  sqlMessage: 'Lock wait timeout exceeded; try restarting transaction',
}

/**
 * Runs `lockSlotSql` in an open transaction. If the slot is moving, returns the first of the timeouts that apply to the
 * session.
 */
export async function tryLockSlot(
  runSql: (text: string) => Promise<Rows>,
  lockSql: string,
  { statementTimeout }: Flavor,
): Promise<LockAttempt> {
  try {
    const [row] = await runSql(lockSql)
    const correction = row && correctionOf(row)
    if (correction !== undefined) await runSql(correction)
    if (row !== undefined) return Number(row.is_owned) === 1 ? 'locked' : 'absent'
  } catch (error) {
    // With `innodb_snapshot_isolation`, this means that the slot has moved since the transaction's snapshot.
    if (codeOf(error) === 'ER_CHECKREAD') return 'absent'
    throw error
  }
  const [timeouts] = await runSql(
    `select @@innodb_lock_wait_timeout * 1000 as lock_ms, ${statementTimeout.msSql} as statement_ms`,
  )
  const raise = (fields: ServerError) => () =>
    Object.assign(new Error(`${fields.sqlMessage}: ${WAITED_FOR_MOVE}`), fields)
  const statementMs = Number(timeouts!.statement_ms) || Number.POSITIVE_INFINITY
  return earliestOf([
    { timeoutMs: statementMs, error: raise(statementTimeout.error) },
    { timeoutMs: Number(timeouts!.lock_ms), error: raise(LOCK_WAIT_TIMEOUT) },
  ])
}

export async function readSlots(
  servers: MariadbServers,
  flavor: Flavor,
  slots: readonly number[],
): Promise<(slot: number) => SlotState> {
  const { client, server } = await servers.connectPrimary()
  let isToEnd = true
  try {
    const rows = await rowsOf(client, slotStatesSql(slots, flavor))
    // With `autocommit` off, the query has begun a transaction.
    await rowsOf(client, 'rollback')
    isToEnd = false
    const owned = new Map(rows.map((row) => [Number(row.slot), Number(row.is_owned) === 1]))
    return (slot) => (!owned.has(slot) ? 'moving' : owned.get(slot) ? 'owned' : 'absent')
  } finally {
    server.release(client, isToEnd)
  }
}
