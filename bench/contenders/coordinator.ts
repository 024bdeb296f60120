import type { OpenOptions } from '../../src/app/open.ts'
import type { Target } from './contender.ts'

/**
 * One lock taken and given back; two keys written at once; the same two keys read and written in a transaction; a job added; a job added, and
 * begun by a worker; a saga of three steps that do nothing, until it has ended.
 */
export type Work = 'lock' | 'commit' | 'transact' | 'add' | 'job' | 'saga'

/** A client that does such work. */
export interface Coordinator {
  /** Each call is on a lock, or on two keys, of this name. What a store does not have is left out. */
  readonly calls: { readonly [work in Work]?: (name: string) => Promise<unknown> }
  close(): Promise<void>
}

/** Where a load generator in another process connects, or the directory that it opens itself. */
export type CoordinatorTarget =
  | { readonly store: 'dure'; readonly target: Target }
  | { readonly store: 'directory'; readonly directory: string }
  | { readonly store: 'etcd'; readonly target: Target }
  | { readonly store: 'redis'; readonly port: number }
  | { readonly store: 'dure-jobs'; readonly options: OpenOptions }
  | { readonly store: 'bullmq'; readonly port: number }
  | { readonly store: 'dure-sagas'; readonly options: OpenOptions }
  | { readonly store: PostgresStore; readonly url: string }

/** What runs on a PostgreSQL: the blocks of Dure, and what others use for the same. */
export type PostgresStore = 'dure-postgres-locks' | 'dure-postgres-sagas' | 'advisory-locks' | 'dbos'
