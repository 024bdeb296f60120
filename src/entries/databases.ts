/**
 * Databases of your own, for what Dure writes into their tables.
 *
 * ```ts
 * import { mariadb, postgres } from 'dure/databases'
 * ```
 */

export type { JoinableDatabase, SqlDatabase } from '../ports/sql/sql-database.ts'
export { mariadb } from '../sql/dialects/mariadb/mariadb-database.ts'
export { postgres } from '../sql/dialects/postgres/postgres-database.ts'
