import type { EventEmitter } from 'node:events'
import type { FieldPacket } from 'mysql2'
import { DureError } from '../../../../foundation/errors.ts'
import { CheckedOutConnection } from '../replicas/checked-out-connection.ts'
import type { Driver } from '../replicas/driver.ts'
import type { MariadbServers } from '../replicas/mariadb-servers.ts'
import type { Statement, StatementResult } from '../replicas/statement.ts'
import { readOnShard } from './checked-read.ts'
import type { MariadbShardResult } from './order-values.ts'
import { readForSearch } from './search-read.ts'

/** One search on one shard. */
export interface Search {
  readonly servers: MariadbServers
  /** The map version at which the shard last gained or lost slots. */
  readonly version: number
  readonly statements: Omit<MariadbShardResult, 'rows' | 'shard'>[]
  hasMoved: boolean
}

const onlyReads = (): DureError =>
  new DureError(
    'invalid',
    'this pool accepts only read-only statements and no streams: write through on(id) or each',
  )

/** Runs a statement if it is read-only, and records it for the merge. */
export async function runInSearch(search: Search, statement: Statement): Promise<StatementResult> {
  const { servers, version, statements } = search
  if (!servers.onlyReads(statement.text)) throw onlyReads()
  const result = await readOnShard(servers, statement, (on) => readForSearch(on, statement, version))
  const { check, connection } = result
  if (check === undefined) {
    search.hasMoved = true
    throw new DureError('unavailable', 'rows have moved to another shard', { retryable: true })
  }
  const options = statement.options as { readonly values?: unknown; readonly timezone?: string }
  // `query` interpolates its values into the SQL, where they may be identifiers. `query` and `execute` also differ in
  // which of the two value lists takes precedence.
  const usesTextProtocol = statement.method === 'query'
  const values = usesTextProtocol
    ? (statement.values ?? options.values)
    : (options.values ?? statement.values)
  statements.push({
    text: usesTextProtocol ? connection.format(statement.text, (values ?? []) as string[]) : statement.text,
    values: !usesTextProtocol && Array.isArray(values) ? values : [],
    fields: result.fields as FieldPacket[],
    serverZone: String(check.zone),
    isLocalTime: (options.timezone ?? connection.config.timezone) === 'local',
  })
  return result
}

/** The connection that a search's pool hands out. */
export class SearchConnection extends CheckedOutConnection {
  readonly #search: Search

  constructor(search: Search, driver: Driver, config: unknown) {
    super(driver, config)
    this.#search = search
  }

  run(statement: Statement): Promise<StatementResult> {
    return runInSearch(this.#search, statement)
  }

  stream(_: Statement, command: EventEmitter): void {
    process.nextTick(() => command.emit('error', onlyReads()))
  }

  protected checkIn(): void {}
}
