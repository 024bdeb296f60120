import type { FieldPacket, PoolConnection } from 'mysql2'
import { JudgedTexts } from '../../outside/servers/judged-texts.ts'
import type { Row } from '../../outside/servers/probe.ts'
import { tokensOf } from '../servers/reading-statement.ts'
import { type Answer, type Rows, rowsOf, type Statement, send } from '../servers/statement.ts'
import { type CheckedAnswer, readAndCheck } from './checked-read.ts'
import { isTimestamp } from './order-values.ts'
import { isUnchangedSql, onlyIfUnchangedSql } from './shard-schema.ts'

/** What `isUnchangedSql` found last on each connection that has shown a timestamp. */
const zones = new WeakMap<PoolConnection, Row>()
const NOWHERE = -1
const NO_ZONE: Row = { zone: '' }
const places = new JudgedTexts(placeOfHaving)

/**
 * One statement of a search, with the proof that the shard has not changed since `version`. The proof travels inside it as a `having`, so rows come only if it holds.
 * A second query is needed when no rows come, and for the first timestamps on a connection, whose time zone is not known yet.
 */
export async function readForSearch(
  connection: PoolConnection,
  statement: Statement,
  version: number,
): Promise<CheckedAnswer> {
  const zone = zones.get(connection)
  const at = places.of(statement.text)
  const clause = onlyIfUnchangedSql(version, zone && Number(zone.zone_sum))
  const answer =
    at === NOWHERE
      ? undefined
      : await send(connection, inserted(statement, at, clause)).catch(unlessMalformed)
  if (answer === undefined) return readAndCheck(connection, statement, isUnchangedSql(version))
  const { rows, fields } = answer
  const needsZone = zone === undefined && (fields as readonly FieldPacket[]).some(isTimestamp)
  if ((rows as Rows).length > 0 && !needsZone) return { rows, fields, check: zone ?? NO_ZONE, connection }
  const [check] = await rowsOf(connection, isUnchangedSql(version))
  const isOtherZone = zone !== undefined && check !== undefined && check.zone_sum !== zone.zone_sum
  if (check !== undefined && (needsZone || isOtherZone)) zones.set(connection, check)
  return isOtherZone ? readForSearch(connection, statement, version) : { rows, fields, check, connection }
}

/** Where a `having` may stand in the outermost select: before its order and its limit. */
function placeOfHaving(text: string): number {
  // Where a text in quotes ends would depend on sql_mode.
  if (text.includes('\\')) return NOWHERE
  let [depth, before, end] = [0, '', NOWHERE]
  for (const token of tokensOf(text)) {
    const { word } = token
    if (word === '' || (end === NOWHERE && word === '(')) return NOWHERE
    if (word === '(') depth++
    if (word === ')') depth--
    if (depth === 0 && before !== '.' && (word === 'order' || word === 'limit')) break
    before = word
    end = token.end
  }
  return end
}

function inserted({ method, text, options, values }: Statement, at: number, clause: string): Statement {
  // A value may bring a comment that reaches to the end of its line.
  const sql = `${text.slice(0, at)}\n${clause} ${text.slice(at)}`
  return { method, text: sql, options: typeof options === 'string' ? sql : { ...options, sql }, values }
}

/** Such a statement has not run. It is sent again as it was written, so that an error tells of the program's own text. */
function unlessMalformed(error: unknown): Answer | undefined {
  if ((error as { readonly sqlState?: string }).sqlState?.startsWith('42')) return undefined
  throw error
}
