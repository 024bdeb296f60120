import { FLAVORS } from './dialects/mariadb/flavor.ts'
import {
  ReplicatedMariadb,
  type ReplicatedMariadbOptions,
} from './dialects/mariadb/replicas/replicated-mariadb.ts'
import { ShardedMariadb, type ShardedMariadbOptions } from './dialects/mariadb/shards/sharded-mariadb.ts'
import {
  ReplicatedDatabase,
  type ReplicatedDatabaseOptions,
} from './dialects/postgres/replicas/replicated-database.ts'
import { ShardedDatabase, type ShardedDatabaseOptions } from './dialects/postgres/shards/sharded-database.ts'
import type { ShardDependencies } from './shards/shard-router.ts'

export type RoutedDatabaseOptions =
  | ReplicatedDatabaseOptions
  | ReplicatedMariadbOptions
  | ShardedDatabaseOptions
  | ShardedMariadbOptions<'mariadb' | 'mysql'>

export type RoutedDatabase = ReplicatedDatabase | ReplicatedMariadb | ShardedDatabase | ShardedMariadb

/**
 * Creates a database that routes statements to replicas or shards. The package loads this file at the first call, so it
 * must export no other value: see `defer` in scripts/build/bundle.js.
 */
export function createRoutedDatabase(
  options: RoutedDatabaseOptions,
  dependenciesFor: (driver: string, purpose: string) => ShardDependencies,
): RoutedDatabase {
  if (isMariadb(options)) {
    const dependencies = dependenciesFor('mysql2', `databases on ${FLAVORS[options.kind].name}`)
    return 'shards' in options
      ? new ShardedMariadb(options, dependencies)
      : new ReplicatedMariadb(options, dependencies)
  }
  const dependencies = dependenciesFor('pg', 'databases')
  // Options that are not an object go to `ReplicatedDatabase`, which rejects them with an error.
  return options !== null && typeof options === 'object' && 'shards' in options
    ? new ShardedDatabase(options, dependencies)
    : new ReplicatedDatabase(options, dependencies)
}

const isMariadb = (
  options: object,
): options is ReplicatedMariadbOptions | ShardedMariadbOptions<'mariadb' | 'mysql'> =>
  ['mariadb', 'mysql'].includes((options as ReplicatedMariadbOptions)?.kind)
