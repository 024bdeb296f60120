/**
 * `dure/engines/postgres`: implements the key-value store on your PostgreSQL database.
 *
 * ```ts
 * import { postgres } from 'dure/engines/postgres'
 * ```
 */
export type { ApplicationPool, PostgresOptions, PostgresPoolOptions } from '../engines/postgres/options.ts'
export { postgres } from '../engines/postgres/postgres.ts'
