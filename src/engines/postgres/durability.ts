import type { Guarantees } from '../../ports/key-value/guarantees.ts'

/** The settings that determine durability. Every role may read them. */
export const DURABILITY_COLUMNS = `current_setting('fsync') as fsync, current_setting('synchronous_commit') as level,
  current_setting('synchronous_standby_names') as standbys, (select count(*) from pg_stat_replication) as following`

/**
 * Derives from the server's settings how durable an acknowledged commit is. `named` is the number of replicas listed in
 * the engine's options.
 */
export function durabilityOf(
  { fsync, level, standbys, following }: Readonly<Record<string, unknown>>,
  named: number,
): Guarantees['durability'] {
  if (fsync === 'off' || level === 'off') return 'memory'
  const list = String(standbys).trim()
  // Without synchronous standbys, or with `synchronous_commit` at `local` or `remote_write`, only the primary is known
  // to have synced the commit to disk.
  if (list === '' || (level !== 'on' && level !== 'remote_apply')) return 'synced'
  const awaited = Number(/^(?:(?:any|first)\s+)?(\d+)\s*\(/i.exec(list)?.[1] ?? 1)
  const replicas = Math.max(named, Number(following), list.split(',').length)
  return 2 * (1 + awaited) > 1 + replicas ? 'majority-synced' : 'synced'
}

/** An SQL expression that makes commits durable even if the server's default does not, because a later step relies on them. */
export const durableCommitsSql = (isLocal: boolean): string =>
  `set_config('synchronous_commit', coalesce(nullif(current_setting('synchronous_commit'), 'off'), 'on'), ${isLocal})`
