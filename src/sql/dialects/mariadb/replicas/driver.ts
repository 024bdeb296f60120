import type { EventEmitter } from 'node:events'
import type mysql from 'mysql2'

/** What `mysql2` exports. Its types lack some of it. */
export type Driver = typeof mysql & {
  readonly PoolConnection: { readonly prototype: { promise(promiseOf?: PromiseConstructor): unknown } }
  createQuery(options: string | object, values: unknown, callback: undefined, config: unknown): EventEmitter
}
