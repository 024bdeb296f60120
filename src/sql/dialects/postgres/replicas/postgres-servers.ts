import type { PoolClient, QueryResult } from 'pg'
import { codeOf } from '../../../../foundation/error-details.ts'
import type { Done, Run } from '../../../replicas/pooled-server.ts'
import type { Position } from '../../../replicas/position.ts'
import { ReplicatedServers } from '../../../replicas/replicated-servers.ts'
import type { SpeculativeResult } from '../../../replicas/speculative-reads.ts'
import { canPipeline, type ExtraStatement, sendPipeline } from '../pipeline.ts'
import type { PostgresServer } from './postgres-server.ts'
import { lsnOf, waitForPositionStatement } from './probe-queries.ts'
import { type Statement, send } from './statement.ts'
import { StatementClassifier } from './statement-classifier.ts'

/** The SQLSTATE of a query cancelled by its caller or by a timeout. Such a query is not retried. */
const CANCELLED = '57014'
/** The message of pg's `query_timeout` error, which has no code. */
export const TIMED_OUT = 'Query read timeout'
/** The SQLSTATE of a write on a read-only server. */
export const READ_ONLY = '25006'
/**
 * The SQLSTATEs with which a shard ownership check fails if the shard does not own the rows: Dure's table or schema is
 * missing, or the hash slot's row was deleted after the transaction's snapshot.
 */
const MISSING = /^(42P01|3F000|40001)$/
/** The SQLSTATE for an unknown prepared statement. It occurs behind connection poolers that do not preserve them. */
const NOT_PREPARED = '26000'
/** Ends the implicit transaction of a pipeline, so that the next statement gets a new snapshot at any isolation level. A `commit` alone would log a warning. */
const NEW_SNAPSHOT: readonly ExtraStatement[] = [{ text: 'begin' }, { text: 'commit' }]

/** Matches statements that change a setting for the whole session rather than for one transaction. */
export const SESSION_SETTING =
  /(^|;)\s*set\s+(?!local\b|transaction\b|constraints\b)|\bset_config\s*\([^;]*?,\s*false\s*\)/i

/** Thrown when the rows that a statement refers to have moved to another shard. */
export class Moved extends Error {}

export class PostgresServers extends ReplicatedServers<PoolClient, PostgresServer> {
  readonly classifier = new StatementClassifier()
  #keepsPrepared = true
  #configured: PoolClient | undefined

  /**
   * If a statement changes a session setting and the pool has `max: 1`, sends all reads to the primary until that
   * connection ends. With a single connection, the application can expect the setting to affect later reads, but
   * replica connections would not have it.
   */
  recordStatement(client: PoolClient, text: string): void {
    if (this.all[0]!.pool.options.max !== 1) return
    if (client === this.#configured || !SESSION_SETTING.test(text)) return
    this.#configured = client
    client.once('end', () => {
      if (this.#configured === client) this.#configured = undefined
    })
  }

  protected override get isPinnedToPrimary(): boolean {
    return this.#configured !== undefined
  }

  /**
   * Runs a read on a replica that has replayed the session's writes, or else on the primary. `check`, a shard ownership
   * query, runs afterwards on the same connection. If it returns no row, the read may have missed rows and fails with
   * `Moved`.
   */
  query(statement: Statement, check?: ExtraStatement): Promise<QueryResult> {
    const { config, values } = statement
    // Set if a replica refuses the statement as a write, which happens when a view hides a function that writes.
    let isWrite = false
    const run: Run<PoolClient, QueryResult> = (client, done) => {
      const end = (error: unknown, result?: QueryResult): void => {
        if (error) isWrite ||= codeOf(error) === READ_ONLY
        done(error, result)
      }
      // pg's types allow a callback only with a string query.
      if (check === undefined) client.query(config as string, values as unknown[], end)
      else this.#checked(client, statement, check, end)
    }
    return this.read({
      run,
      speculative: (client, at) => this.#speculative(client, at, statement, check),
      mayWrite: () => isWrite,
    })
  }

  #speculative(
    client: PoolClient,
    needed: bigint,
    { config, values }: Statement,
    check: ExtraStatement | undefined,
  ): Run<PoolClient, SpeculativeResult<QueryResult>> | undefined {
    if (!canPipeline(client, config) || (typeof config !== 'string' && config.name)) return undefined
    const before = [this.#named(waitForPositionStatement(needed)), ...NEW_SNAPSHOT]
    const after = check === undefined ? [] : [this.#named(check)]
    return (_, done) =>
      sendPipeline(client, { before, config, values, after }, (error, result, { completed, rows }) => {
        if (error) {
          // The statements pipelined before the read include `begin` and `commit`, so a failure among them may leave a
          // transaction open. Report an error that makes the pool close the connection.
          if (completed > 0 && completed < before.length)
            return done(new Error('the position check before a read was interrupted', { cause: error }))
          if (isBroken(error) || this.isFinal(error)) return done(error)
          if (codeOf(error) === NOT_PREPARED) this.#keepsPrepared = false
        }
        const at = rows[0]?.[0]
        const isComplete = check === undefined || rows[before.length + 1] !== undefined
        done(undefined, { at: at ? BigInt(at) : undefined, result: isComplete ? result : undefined })
      })
  }

  #named(extra: ExtraStatement): ExtraStatement {
    return this.#keepsPrepared ? extra : { ...extra, name: undefined }
  }

  #checked(client: PoolClient, statement: Statement, check: ExtraStatement, done: Done<QueryResult>): void {
    const { config, values } = statement
    const querySeparately = (): void =>
      void checkSeparately(client, statement, check).then((result) => done(undefined, result), done)
    if (!canPipeline(client, config)) return querySeparately()
    const after = [this.#named(check)]
    sendPipeline(client, { before: [], config, values, after }, (error, result, { rows }) => {
      if (!error) return rows[1] !== undefined ? done(undefined, result) : done(new Moved())
      if (codeOf(error) === NOT_PREPARED) this.#keepsPrepared = false
      else if (!MISSING.test(codeOf(error))) return done(error)
      // It is unclear whether the read or the ownership check failed, so run them again separately.
      querySeparately()
    })
  }

  protected isBroken(error: unknown): boolean {
    return isBroken(error)
  }

  protected isFinal(error: unknown): boolean {
    return error instanceof Moved || codeOf(error) === CANCELLED || (error as Error).message === TIMED_OUT
  }

  /** Whether retrying cannot fix the error, as for a wrong password, an unknown database or a missing privilege. */
  protected isPermanent(error: unknown): boolean {
    return /^(28|3D|42)/.test(codeOf(error))
  }

  async positionOf(client: PoolClient, isAsync = false): Promise<bigint> {
    return this.hidesPosition ? 0n : BigInt((await client.query(positionSql(isAsync))).rows[0].at)
  }

  /**
   * Whether the primary denies access to the functions that report its WAL position. It then serves all reads itself,
   * so the WAL positions of writes need not be recorded.
   */
  get hidesPosition(): boolean {
    return this.table.primaryReport?.hidesPosition === true
  }

  protected describe({ epoch, at }: Position) {
    return { position: lsnOf(at), timeline: epoch }
  }

  protected refreshMetadata({ probe }: PostgresServer): Promise<void> {
    return this.classifier.refresh(probe)
  }
}

/**
 * Builds a query for a WAL position that includes all of this connection's commits. Normally that is the flush
 * position. With `synchronous_commit` off, a commit may not be flushed yet, so the insert position is used. The flush
 * position is preferred because replicas reach it sooner: unflushed WAL is not sent to them.
 */
export const positionSql = (isAsync: boolean): string =>
  `select pg_wal_lsn_diff(case when ${isAsync} or current_setting('synchronous_commit') = 'off'
  then pg_current_wal_insert_lsn() else pg_current_wal_flush_lsn() end, '0/0') as at`

async function checkSeparately(
  client: PoolClient,
  statement: Statement,
  check: ExtraStatement,
): Promise<QueryResult> {
  const result = await send(client, statement)
  if (!(await hasRow(client, check.text, check.values))) throw new Moved()
  return result
}

/** Whether the query returns a row. Undefined if it fails because the shard does not own the rows. */
export async function hasRow(
  client: PoolClient,
  check: string,
  values?: string[],
): Promise<boolean | undefined> {
  try {
    // If `check` has several statements, use the last result.
    const response = [(await client.query(check, values)) as QueryResult | QueryResult[]].flat().at(-1)!
    return response.rowCount !== 0
  } catch (error) {
    if (MISSING.test(String((error as { readonly code?: unknown }).code))) return undefined
    throw error
  }
}

/**
 * Whether an error has left the connection unusable. It stays usable after a server error, unless that error closes it.
 */
export function isBroken(error: unknown): boolean {
  if (error instanceof Moved) return false
  const { severity, code } = error as { readonly severity?: unknown; readonly code?: unknown }
  return typeof severity !== 'string' || /^(08|57P)/.test(String(code))
}
