import type { PoolClient } from 'pg'
import type { Driver } from '../../../../drivers/postgres/url-pool.ts'
import type { SlotState } from '../../../shards/move-waiters.ts'
import { earliestOf, type LockAttempt, WAITED_FOR_MOVE } from '../../../shards/slot-locks.ts'
import { TIMED_OUT } from '../replicas/postgres-servers.ts'
import { sqlRunner } from './move-session.ts'
import { lockTimeoutsSql, slotStatesSql } from './shard-schema.ts'

/**
 * Finds out why a transaction got no lock on its slot. If the slot is moving, returns the first of the timeouts that
 * apply to the transaction.
 */
export async function explainMissedLock(
  driver: Driver,
  client: PoolClient,
  slot: number,
  version: number,
): Promise<LockAttempt> {
  const [row] = await sqlRunner(client)(lockTimeoutsSql(slot, version))
  if (row === undefined) return 'absent'
  const cancelled = (code: string, timeout: string) => () => {
    const message = `canceling statement due to ${timeout}: ${WAITED_FOR_MOVE}`
    return Object.assign(new driver.DatabaseError(message, 0, 'error'), { severity: 'ERROR', code })
  }
  const { connectionParameters } = client as { readonly connectionParameters?: { query_timeout?: unknown } }
  const msOf = (setting: unknown) => Number(setting) || Number.POSITIVE_INFINITY
  return earliestOf([
    { timeoutMs: msOf(connectionParameters?.query_timeout), error: () => new Error(TIMED_OUT) },
    { timeoutMs: msOf(row.statement_ms), error: cancelled('57014', 'statement timeout') },
    { timeoutMs: msOf(row.lock_ms), error: cancelled('55P03', 'lock timeout') },
  ])
}

export async function readSlots(
  client: PoolClient,
  slots: readonly number[],
): Promise<(slot: number) => SlotState> {
  // The session's defaults may be read-only, or an isolation level at which the end of a move fails the query.
  const text = `begin isolation level read committed, read write; ${slotStatesSql(slots)}; rollback`
  const [, found] = (await client.query(text)) as unknown as [unknown, { rows: Record<string, unknown>[] }]
  const states = new Map(found.rows.map(({ slot, state }) => [Number(slot), String(state) as SlotState]))
  return (slot) => states.get(slot) ?? 'absent'
}
