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
  /** The version of the map at which the shard last got or lost slots. */
  readonly version: number
  readonly statements: Omit<MariadbShardResult, 'rows' | 'shard'>[]
  hasMoved: boolean
}

const onlyReads = (): DureError =>
  new DureError(
    'invalid',
    'this pool takes only what certainly reads, and no stream: write by on(id), or by each',
  )

/** Only reads, and notes each statement for the merge. */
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
  // `query` writes its values into the text, and they may be names. The two differ in which values they prefer.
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

/** What the pool of a search lends. */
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
