/**
 * `dure/engines/postgres`: implements the key-value store on your PostgreSQL database.
 *
 * ```ts
 * import { postgres } from 'dure/engines/postgres'
 * ```
 */
export { openStores } from '../app/stores/open-stores.ts'
export type { Store } from '../app/stores/store.ts'
export type { RebalanceOptions, Stores, StoresHealth } from '../app/stores/stores.ts'
export type { StoresOptions } from '../app/stores/stores-options.ts'
export type { ApplicationPool, PostgresOptions, PostgresPoolOptions } from '../engines/postgres/options.ts'
export { postgres } from '../engines/postgres/postgres.ts'
export type { MoveOptions, MoveProgress, StoreMove } from '../engines/postgres/stores/move-store.ts'
export type { StoreTransactionOptions } from '../engines/postgres/stores/store-transaction.ts'
export type { ServerStatus, StoreStatus, StoresStatus } from '../engines/postgres/stores/survey.ts'
