import type { OpenOptions } from '../../src/app/open.ts'
import type { Target } from './contender.ts'

/**
 * The measured operations: acquire and release a lock; write two keys atomically; read and write those keys in a
 * transaction; add a job; add a job and wait until a worker starts it; run a saga of three empty steps to its end;
 * claim and complete a job of a backlog; the same, with the completion in an SQL transaction.
 */
export type Work = 'lock' | 'commit' | 'transact' | 'add' | 'job' | 'saga' | 'complete' | 'confirm'

/** A client that performs these operations. */
export interface Coordinator {
  /** Each call uses the lock, or the two keys, with the given name. Operations that a store lacks are omitted. */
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

/** The contenders on PostgreSQL: Dure's blocks and their alternatives. */
export type PostgresStore =
  'dure-postgres-locks' | 'dure-postgres-sagas' | 'dure-postgres-jobs' | 'advisory-locks' | 'dbos' | 'pg-boss'
