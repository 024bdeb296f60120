import type { Probe } from '../../../replicas/probe.ts'
import { StatementCache } from '../../../replicas/statement-cache.ts'
import { isReadOnlyStatement } from './read-only-statement.ts'

const REFRESH_MS = 60_000
/** Functions declared volatile because their results vary, although they have no side effects. */
const WITHOUT_EFFECT = [
  'clock_timestamp',
  'gen_random_uuid',
  'pg_is_in_recovery',
  'pg_sleep',
  'random',
  'timeofday',
]

/**
 * Decides which statements are read-only. The server's catalog lists the functions declared free of side effects; any
 * other function is assumed to write.
 */
export class StatementClassifier {
  #withoutSideEffects: ReadonlySet<string> = new Set()
  #aggregates: ReadonlySet<string> = new Set()
  #tableReaders: ReadonlySet<string> = new Set()
  readonly #cache = new StatementCache((text) =>
    isReadOnlyStatement(text, (name) => this.#withoutSideEffects.has(name)),
  )
  #readAtMs = Number.NEGATIVE_INFINITY
  #refreshing: Promise<void> | undefined

  isReadOnly(text: string): boolean {
    return this.#cache.of(text)
  }

  /** The names of the server's aggregate functions. Each reload from the catalog creates a new set. */
  get aggregates(): ReadonlySet<string> {
    return this.#aggregates
  }

  /** The names of the application's own functions that are not `immutable`, and so may read tables. */
  get tableReaders(): ReadonlySet<string> {
    return this.#tableReaders
  }

  /**
   * Reloads the lists of side-effect-free and aggregate functions from the server behind `probe`. It does so at most
   * once per `REFRESH_MS`, however many servers it is called for.
   */
  refresh(probe: Probe): Promise<void> {
    if (performance.now() - this.#readAtMs < REFRESH_MS) return Promise.resolve()
    this.#refreshing ??= this.#read(probe).finally(() => {
      this.#refreshing = undefined
    })
    return this.#refreshing
  }

  async #read(probe: Probe): Promise<void> {
    const rows = await probe.rows(
      `select proname, bool_and(provolatile <> 'v') as is_harmless, bool_or(prokind in ('a', 'w')) as is_gathering,
        bool_or(provolatile <> 'i' and pronamespace <> 'pg_catalog'::regnamespace and objid is null) as may_read
      from pg_proc p left join pg_depend on classid = 'pg_proc'::regclass and objid = p.oid and deptype = 'e' group by proname`,
    )
    const named = (quality: string): readonly string[] =>
      rows.filter((row) => row[quality] === true).map(({ proname }) => proname as string)
    // A process ID is used to cancel the client's later statements, so it must come from their connection.
    const harmless = named('is_harmless').filter((name) => name !== 'pg_backend_pid')
    this.#withoutSideEffects = new Set([...harmless, ...WITHOUT_EFFECT])
    this.#aggregates = new Set(named('is_gathering'))
    this.#tableReaders = new Set(named('may_read'))
    this.#cache.clear()
    this.#readAtMs = performance.now()
  }
}
