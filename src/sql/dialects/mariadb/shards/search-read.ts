import type { FieldPacket, PoolConnection } from 'mysql2'
import type { Row } from '../../../replicas/probe.ts'
import { type Rows, rowsOf, type Statement, type StatementResult, send } from '../replicas/statement.ts'
import { withCondition } from './add-condition.ts'
import { type CheckedResult, readAndCheck } from './checked-read.ts'
import { isTimestamp } from './order-values.ts'
import { isUnchangedCondition, isUnchangedSql } from './shard-schema.ts'

/**
 * Caches each connection's time zone (a result row of `isUnchangedSql`). It is cached only once a query on the
 * connection has returned a `timestamp` column.
 */
const zones = new WeakMap<PoolConnection, Row>()
const NO_ZONE: Row = { zone: '' }

/**
 * Runs one statement of a cross-shard query, and verifies that no rows have moved to or from the shard since shard map
 * `version`.
 *
 * The check is added to the statement as a condition, so a non-empty result shows that it passed. The check runs as a
 * second query if the result is empty, or if the result has timestamps and the connection's time zone is not cached
 * yet.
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
 * Returns undefined for a syntax or access error (SQLSTATE class 42), and rethrows others. Such a statement has not
 * run. The caller resends it without the shard ownership condition, so that the error quotes the application's original
 * SQL.
 */
function unlessMalformed(error: unknown): StatementResult | undefined {
  if ((error as { readonly sqlState?: string }).sqlState?.startsWith('42')) return undefined
  throw error
}
