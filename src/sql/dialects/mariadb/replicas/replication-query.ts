import { codeOf } from '../../../../foundation/error-details.ts'
import type { Row } from '../../../replicas/probe.ts'
import type { ServerReport } from '../../../replicas/server-report.ts'
import type { GtidDialect } from './gtid-dialect.ts'

const THREAD_COLUMN = /^(replica|slave)_(io|sql)_running$/i

const isRunning = (source: Row): boolean =>
  Object.entries(source).some(([name, value]) => THREAD_COLUMN.test(name) && String(value) !== 'No')

/** Asks on one connection whether its server replicates, as far as the user's privileges reveal that. */
export class ReplicationQuery {
  readonly #dialect: GtidDialect
  readonly #rowsOf: (sql: string) => Promise<readonly Row[]>
  /** A connection keeps the global privileges that it had when it was opened. */
  #isDenied = false

  constructor(dialect: GtidDialect, rowsOf: (sql: string) => Promise<readonly Row[]>) {
    this.#dialect = dialect
    this.#rowsOf = rowsOf
  }

  async ask(): Promise<NonNullable<ServerReport['replication']>> {
    const sources = await this.#sources()
    if (sources === undefined) return (await this.#hasApplier()) ? 'running' : 'unknown'
    if (sources.length === 0) return 'ended'
    // Replication also stops for a backup, or after an error.
    return sources.some(isRunning) ? 'running' : 'unknown'
  }

  async #sources(): Promise<readonly Row[] | undefined> {
    if (this.#isDenied) return undefined
    try {
      return await this.#rowsOf(this.#dialect.sources.sql)
    } catch (error) {
      if (codeOf(error) !== 'ER_SPECIFIC_ACCESS_DENIED_ERROR') throw error
      this.#isDenied = true
      return undefined
    }
  }

  async #hasApplier(): Promise<boolean> {
    if (this.#dialect.applier === undefined) return false
    try {
      return (await this.#rowsOf(this.#dialect.applier)).length > 0
    } catch (error) {
      // The server refuses the query if it has named channels, whose state then stays unknown.
      if (typeof (error as { readonly sqlState?: unknown }).sqlState !== 'string') throw error
      return false
    }
  }
}
