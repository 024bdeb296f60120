import type { BlockContext } from '../blocks/core/block-context.ts'
import type { ClaimSession } from '../blocks/core/claim/claim-session.ts'
import { logOf } from '../blocks/core/monitor.ts'
import type { JoinableDatabase } from '../ports/sql/sql-database.ts'
import { DatabaseReporter } from './replicas/database-report.ts'
import { SqlSessions } from './replicas/sql-sessions.ts'
import { createRoutedDatabase, type RoutedDatabase, type RoutedDatabaseOptions } from './routed-database.ts'
import type { ShardDependencies } from './shards/shard-router.ts'
import { DecisionCleaner } from './two-phase/decision-cleaner.ts'
import { createJoinedDatabases, type JoinedDatabases } from './two-phase/joined-databases.ts'

/** How long a process waits for the lock that lets only one process at a time move rows between shards. */
const MOVE_LOCK_WAIT_MS = 60_000

/** The argument of `dure.databases`. */
export type DatabasesOptions = RoutedDatabaseOptions | Readonly<Record<string, JoinableDatabase>>

export type Databases = RoutedDatabase | JoinedDatabases

interface Dependencies {
  /** Loads an optional npm package. `purpose` appears in the error if it is not installed. */
  readonly loadPackage: (name: string, purpose: string) => object
  readonly lock: (
    name: string,
    run: () => Promise<void>,
    options: { readonly waitMs: number },
  ) => Promise<void>
}

/**
 * Creates the database object for a `dure.databases` call. It also holds the state that all databases of one `Dure`
 * instance share.
 */
export class DatabaseFactory {
  /** The read-your-writes sessions of all these databases. */
  readonly sessions = new SqlSessions()
  readonly #context: BlockContext
  readonly #claimSession: ClaimSession
  readonly #dependencies: Dependencies
  #decisionCleaner: DecisionCleaner | undefined

  constructor(context: BlockContext, claimSession: ClaimSession, dependencies: Dependencies) {
    this.#context = context
    this.#claimSession = claimSession
    this.#dependencies = dependencies
  }

  create(options: DatabasesOptions): Databases {
    if (areJoinable(options)) {
      this.#decisionCleaner ??= new DecisionCleaner(this.#context)
      return createJoinedDatabases(this.#context, this.#claimSession, options, this.#decisionCleaner, () =>
        this.sessions.recordUnroutedWrite(),
      )
    }
    return createRoutedDatabase(options, (driver, purpose) => this.#dependenciesFor(driver, purpose))
  }

  /** Removes the decision rows of finished two-phase commits. Call it before the store closes. */
  async flush(timeoutMs: number): Promise<void> {
    await this.#decisionCleaner?.end(timeoutMs)
  }

  #dependenciesFor(driver: string, purpose: string): ShardDependencies {
    const { loadPackage, lock } = this.#dependencies
    return {
      sessions: this.sessions,
      loadDriver: () => loadPackage(driver, purpose),
      reporter: () => {
        const reporter = new DatabaseReporter(this.#context)
        return (...status) => reporter.report(...status)
      },
      onOpenTransaction: (name) =>
        logOf(this.#context).warnOnce(
          { event: 'transaction-left-open', where: `database ${name}` },
          `database ${name}: a client was released in a transaction, which is rolled back. Commit or roll back before release`,
        ),
      onPinnedRead: (name) =>
        logOf(this.#context).warnOnce(
          { event: 'reads-pinned-to-primary', where: `database ${name}` },
          `database ${name}: a client began with a "set" statement, so the primary serves its reads. A hook such as Kysely's onCreateConnection does this at every checkout, and the replicas then serve nothing. Configure connections with pool.options on PostgreSQL, or in the pool's "connection" event on MariaDB and MySQL`,
        ),
      store: this.#context.store,
      warnOnce: (fields, message) => logOf(this.#context).warnOnce(fields, message),
      info: (fields, message) => logOf(this.#context).info(fields, message),
      exclusively: (name, run) => lock(name, run, { waitMs: MOVE_LOCK_WAIT_MS }),
    }
  }
}

const areJoinable = (options: object): options is Readonly<Record<string, JoinableDatabase>> =>
  Object.values(options ?? {}).some((each) => typeof each?.branches?.begin === 'function')
