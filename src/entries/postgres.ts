/**
 * The PostgreSQL engine: a database that you have behind the key-value port.
 *
 * ```ts
 * import { postgres } from 'dure/engines/postgres'
 * ```
 */
export type { PostgresOptions } from '../engines/postgres/options.ts'
export { postgres } from '../engines/postgres/postgres.ts'
