import type { EventEmitter } from 'node:events'
import type mysql from 'mysql2'

/** The exports of `mysql2`, including some that its types omit. */
export type Driver = typeof mysql & {
  readonly Connection: { readonly prototype: object }
  readonly PoolConnection: { readonly prototype: { promise(promiseOf?: PromiseConstructor): unknown } }
  createQuery(options: string | object, values: unknown, callback: undefined, config: unknown): EventEmitter
}
