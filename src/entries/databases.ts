/**
 * Databases of your own, for what Dure writes into their tables.
 *
 * ```ts
 * import { mariadb, postgres } from 'dure/databases'
 * ```
 */
export { mariadb } from '../engines/mariadb/mariadb-database.ts'
export { postgres } from '../engines/postgres/postgres-database.ts'
export type { JoinableDatabase, SqlDatabase } from '../ports/sql/sql-database.ts'
