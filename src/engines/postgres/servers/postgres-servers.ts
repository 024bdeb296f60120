import type { PoolClient, QueryResult } from 'pg'
import type { Done, Run } from '../../outside/servers/pooled-server.ts'
import type { Position } from '../../outside/servers/position.ts'
import { ReplicatedServers } from '../../outside/servers/replicated-servers.ts'
import type { PostgresServer } from './postgres-server.ts'
import { lsnOf } from './questions.ts'
import { Readings } from './readings.ts'
import { canPipeline, type ExtraStatement, sendPipeline } from '../pipeline.ts'
import { type Statement, send } from './statement.ts'

/** What was cancelled, by its caller or by a time limit, is not done again. */
const CANCELLED = '57014'
/** A write on a server that takes none. */
export const READ_ONLY = '25006'
/** There is no such table or schema; or the row went away while the transaction began. */
const MISSING = /^(42P01|3F000|40001)$/
/** The connection has lost a prepared statement, as it does behind some poolers. */
const NOT_PREPARED = '26000'

/** What a statement is about is on another shard now. */
export class Moved extends Error {}

export class PostgresServers extends ReplicatedServers<PoolClient, PostgresServer> {
  readonly readings = new Readings()
  #keepsPrepared = true

  /**
   * Answers on a replica that has all that this session knows of, or on the primary. `check`: asked after it on the same connection. Without a row in its answer the read found too little, and
   * ends as `Moved`.
   */
  ask(statement: Statement, check?: ExtraStatement): Promise<QueryResult> {
    const { config, values } = statement
    // A view can hide a function that writes: then a replica refuses the statement.
    let isWrite = false
    const run: Run<PoolClient, QueryResult> = (client, done) => {
      const end = (error: unknown, result?: QueryResult): void => {
        if (error) isWrite ||= codeOf(error) === READ_ONLY
        done(error, result)
      }
      // The types know a call back only beside a text.
      if (check === undefined) client.query(config as string, values as unknown[], end)
      else this.#checked(client, statement, check, end)
    }
    return this.read(run, () => isWrite)
  }

  #checked(client: PoolClient, statement: Statement, check: ExtraStatement, done: Done<QueryResult>): void {
    const { config, values } = statement
    const askApart = (): void => void checkedApart(client, statement, check).then((result) => done(undefined, result), done)
    if (!canPipeline(client, config)) return askApart()
    const after = [this.#keepsPrepared ? check : { ...check, name: undefined }]
    sendPipeline(client, { before: [], config, values, after }, (error, result, { hasExtraRow }) => {
      if (!error) return hasExtraRow ? done(undefined, result) : done(new Moved())
      if (codeOf(error) === NOT_PREPARED) this.#keepsPrepared = false
      else if (!MISSING.test(codeOf(error))) return done(error)
      // Asked one by one, they tell which of them has failed.
      askApart()
    })
  }

  protected isBroken(error: unknown): boolean {
    return isBroken(error)
  }

  protected isFinal(error: unknown): boolean {
    return error instanceof Moved || codeOf(error) === CANCELLED
  }

  /** Wrong passwords and the like. */
  protected isRefusal(error: unknown): boolean {
    return /^(28|3D|42)/.test(codeOf(error))
  }

  async placeOf(client: PoolClient, isAsync = false): Promise<bigint> {
    return BigInt((await client.query(positionSql(isAsync))).rows[0].at)
  }

  protected describe({ epoch, at }: Position) {
    return { position: lsnOf(at), timeline: epoch }
  }

  protected learnFrom({ probe }: PostgresServer): Promise<void> {
    return this.readings.refresh(probe)
  }
}

/**
 * What was committed is synced before its answer comes, but without `synchronous_commit`: then it is only certain that it has been written down. That place may be
 * reached later, as other things are written down and not sent yet.
 */
export const positionSql = (isAsync: boolean): string =>
  `select pg_wal_lsn_diff(case when ${isAsync} or current_setting('synchronous_commit') = 'off'
  then pg_current_wal_insert_lsn() else pg_current_wal_flush_lsn() end, '0/0') as at`

async function checkedApart(client: PoolClient, statement: Statement, check: ExtraStatement): Promise<QueryResult> {
  const result = await send(client, statement)
  if (!(await isTrue(client, check.text, check.values))) throw new Moved()
  return result
}

/** Whether the answer has a row. Where there are no tables of ours yet it has none. */
export async function isTrue(client: PoolClient, check: string, values?: string[]): Promise<boolean> {
  try {
    // Of several statements in one text, the last.
    const answer = [(await client.query(check, values)) as QueryResult | QueryResult[]].flat().at(-1)!
    return answer.rowCount !== 0
  } catch (error) {
    if (MISSING.test(String((error as { readonly code?: unknown }).code))) return false
    throw error
  }
}

/** An error of the server leaves the connection as it was, but for those that end it. */
export function isBroken(error: unknown): boolean {
  if (error instanceof Moved) return false
  const { severity, code } = error as { readonly severity?: unknown; readonly code?: unknown }
  return typeof severity !== 'string' || /^(08|57P)/.test(String(code))
}

const codeOf = (error: unknown): string => String((error as { readonly code?: unknown }).code)
