/**
 * `dure/engines/etcd`: implements the key-value store on your etcd cluster.
 *
 * ```ts
 * import { etcd } from 'dure/engines/etcd'
 * ```
 */
export { etcd } from '../engines/etcd/etcd.ts'
export type { EtcdOptions, EtcdTls } from '../engines/etcd/options.ts'
