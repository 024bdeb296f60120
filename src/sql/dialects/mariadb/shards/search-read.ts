import type { FieldPacket, PoolConnection } from 'mysql2'
import type { Row } from '../../../replicas/probe.ts'
import { type Rows, rowsOf, type Statement, type StatementResult, send } from '../replicas/statement.ts'
import { withCondition } from './add-condition.ts'
import { type CheckedResult, readAndCheck } from './checked-read.ts'
import { isTimestamp } from './order-values.ts'
import { isUnchangedCondition, isUnchangedSql } from './shard-schema.ts'

/** The latest result of `isUnchangedSql` on each connection that has returned a timestamp. */
const zones = new WeakMap<PoolConnection, Row>()
const NO_ZONE: Row = { zone: '' }

/**
 * Runs one statement of a search and verifies that the shard's slots have not changed since `version`. The check is
 * embedded as a condition, so any returned row proves it. A second query is needed if no rows are returned, and for the
 * first timestamps on a connection, whose time zone is not known yet.
 */
export async function readForSearch(
  connection: PoolConnection,
  statement: Statement,
  version: number,
): Promise<CheckedResult> {
  const zone = zones.get(connection)
  const guarded = withCondition(statement, isUnchangedCondition(version, zone && Number(zone.zone_sum)))
  const result = guarded && (await send(connection, guarded).catch(unlessMalformed))
  if (result === undefined) return readAndCheck(connection, statement, isUnchangedSql(version))
  const { rows, fields } = result
  const needsZone = zone === undefined && (fields as readonly FieldPacket[]).some(isTimestamp)
  if ((rows as Rows).length > 0 && !needsZone) return { rows, fields, check: zone ?? NO_ZONE, connection }
  const [check] = await rowsOf(connection, isUnchangedSql(version))
  const isOtherZone = zone !== undefined && check !== undefined && check.zone_sum !== zone.zone_sum
  if (check !== undefined && (needsZone || isOtherZone)) zones.set(connection, check)
  return isOtherZone ? readForSearch(connection, statement, version) : { rows, fields, check, connection }
}

/**
 * A malformed statement has not run. It is sent again unmodified, so that the error quotes the application's own SQL.
 */
function unlessMalformed(error: unknown): StatementResult | undefined {
  if ((error as { readonly sqlState?: string }).sqlState?.startsWith('42')) return undefined
  throw error
}
