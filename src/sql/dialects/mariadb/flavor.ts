/** The fields that mysql2 gives an error of the server. */
export interface ServerError {
  readonly code: string | undefined
  readonly errno: number
  readonly sqlState: string
  readonly sqlMessage: string
}

/** The differences between MariaDB and MySQL, apart from their GTIDs (`replicas/gtid-dialect.ts`). */
export interface Flavor {
  /** The name of the server in messages. */
  readonly name: 'MariaDB' | 'MySQL'
  /**
   * The oldest version that keeps a prepared XA transaction. An older MariaDB rolls it back when its connection
   * closes. After a crash, an older MySQL can have it in only one of InnoDB and the binary log.
   */
  readonly xaVersionMin: string
  /** Whether `begin not atomic … end` runs several statements in one round trip. */
  readonly hasCompoundStatements: boolean
  /**
   * The collation for text that is sorted or grouped across shards. It compares bytewise, as the merge does. Other
   * collations ignore case, accents or trailing spaces.
   */
  readonly exactCollation: string
  /** Whether `delete … returning` exists. */
  readonly hasReturning: boolean
  /** The hash of a moved row. MySQL 9.6 has no `md5()`. An interrupted move stores checksums, so this must not change. */
  readonly rowHash: { readonly algorithm: string; readonly sqlOf: (text: string) => string }
  /** The session settings of a move that only this server has or needs. */
  readonly moveSettings: string
  /** The clause that locks rows in share mode, and omits those for which it would wait. */
  readonly shareOrSkip: string
  /** An expression for the session's time limit of a `select`, which is 0 if there is none, and the limit's error. */
  readonly statementTimeout: { readonly msSql: string; readonly error: ServerError }
}

/** The flavors by `kind`, which is also the scheme of their URLs. */
export const FLAVORS: Readonly<Record<'mariadb' | 'mysql', Flavor>> = {
  mariadb: {
    name: 'MariaDB',
    xaVersionMin: '10.5',
    hasCompoundStatements: true,
    exactCollation: 'utf8mb4_nopad_bin',
    hasReturning: true,
    rowHash: { algorithm: 'md5', sqlOf: (text) => `md5(${text})` },
    moveSettings: 'check_constraint_checks = 1, max_statement_time = 0, group_concat_max_len = 16777216',
    // MariaDB before 10.6 ignores the comment, and waits.
    shareOrSkip: 'lock in share mode /*M!100600 skip locked */',
    statementTimeout: {
      msSql: '@@max_statement_time * 1000',
      error: {
        // mysql2 has no name for this number.
        code: undefined,
        errno: 1969,
        sqlState: '70100',
        sqlMessage: 'Query execution was interrupted (max_statement_time exceeded)',
      },
    },
  },
  mysql: {
    name: 'MySQL',
    xaVersionMin: '8.0.30',
    hasCompoundStatements: false,
    exactCollation: 'utf8mb4_0900_bin',
    hasReturning: false,
    rowHash: { algorithm: 'sha256', sqlOf: (text) => `sha2(${text}, 256)` },
    // The sort buffer must hold whole JSON values. MySQL allocates it as needed.
    moveSettings:
      'max_execution_time = 0, group_concat_max_len = 1073741824, sort_buffer_size = 268435456, information_schema_stats_expiry = 0',
    shareOrSkip: 'for share skip locked',
    statementTimeout: {
      msSql: '@@max_execution_time',
      error: {
        code: 'ER_QUERY_TIMEOUT',
        errno: 3024,
        sqlState: 'HY000',
        sqlMessage: 'Query execution was interrupted, maximum statement execution time exceeded',
      },
    },
  },
}

export const VERSION_SQL = 'select version() as version'

/** Detects the server from the result of `VERSION_SQL`, such as `11.4.2-MariaDB-log` or `8.0.33`. */
export const flavorOf = (version: string): Flavor => FLAVORS[/mariadb/i.test(version) ? 'mariadb' : 'mysql']

export function isOlder(version: string, than: string): boolean {
  const parts = version.split(/\D/).map(Number)
  const differences = than.split('.').map((part, i) => (parts[i] ?? 0) - Number(part))
  return (differences.find((difference) => difference !== 0) ?? 0) < 0
}
