import type { Client, ClientBase, ClientConfig } from 'pg'
import { PROBE_TIMEOUT_MS, Probe, type Row } from '../../../replicas/probe.ts'
import type { ServerReport } from '../../../replicas/server-report.ts'
import type { ExtraStatement } from '../pipeline.ts'

const ROLE_COLUMNS = `(extract(epoch from pg_postmaster_start_time()) * 1e6)::bigint::text as started,
  pg_is_in_recovery()::text as is_replica, current_setting('server_version_num') as version, current_database() as database,
  (select string_agg(s.subname, ',' order by s.subname) from pg_subscription s join pg_database d on d.oid = s.subdbid and d.datname = current_database()) as subscriptions`

/**
 * Queries a server's system identifier, replication role, WAL position and timeline. It also returns the start time, to
 * tell apart cloned servers, which share a system identifier.
 *
 * A primary's timeline is the first eight hexadecimal digits of its WAL file name. A replica's comes from
 * `pg_stat_wal_receiver`. If the user may not read that, it comes from the control file, which can lag by up to
 * `checkpoint_timeout`.
 */
const REPORT_SQL = `
select system_identifier::text as system, ${ROLE_COLUMNS},
  pg_wal_lsn_diff(case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end, '0/0') as at,
  case when pg_is_in_recovery() then greatest(
    (select received_tli from pg_stat_wal_receiver), (select timeline_id from pg_control_checkpoint()), (select min_recovery_end_timeline from pg_control_recovery()))
  else ('x' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8))::bit(32)::int end as epoch
from pg_control_system()`

/**
 * The fallback status query, which asks only for the role. It is for servers that deny the WAL functions, such as
 * Aurora.
 */
const ROLE_REPORT_SQL = `select '0' as system, ${ROLE_COLUMNS}, '0' as at, 0 as epoch, 'true' as hides_position`

function isDenied(error: unknown): boolean {
  const { code, message } = error as { readonly code?: unknown; readonly message?: unknown }
  // 42501 is a missing privilege. Aurora returns 0A000 for a replica's WAL functions, and 55000 with a mention of
  // `wal_level` for the primary's.
  return code === '42501' || code === '0A000' || (code === '55000' && /wal_level/.test(String(message)))
}

/**
 * Queries one server's role and WAL position, on any of its connections. Once the server has denied the WAL functions,
 * it queries only the role.
 */
export class ReportQuery {
  #text = REPORT_SQL

  async rows(client: ClientBase): Promise<readonly Row[]> {
    try {
      return (await client.query(this.#text)).rows
    } catch (error) {
      if (!isDenied(error)) throw error
      this.#text = ROLE_REPORT_SQL
      return (await client.query(this.#text)).rows
    }
  }
}

const POSITION_SQL = `select pg_wal_lsn_diff(pg_last_wal_replay_lsn(), '0/0') as at`

/** The first PostgreSQL version that has the `WAIT FOR` command, which waits for a replica to replay a WAL position. */
const WAITING_VERSION = 19_00_00

export const lsnOf = (at: bigint): string =>
  `${(at >> 32n).toString(16)}/${(at & 0xffff_ffffn).toString(16)}`.toUpperCase()

/**
 * Builds a query for a replica's replay position. While the replica is behind `at`, it sleeps for 1 ms, up to three
 * times. A longer wait could delay replay, because the statement holds a snapshot.
 *
 * `pg_is_wal_replay_paused()` makes the query fail if the replica has been promoted, so that the server skips the read
 * pipelined after it. That read might write through a view. A primary would accept the write, and a retry would repeat
 * it.
 */
export const waitForPositionStatement = (at: bigint): ExtraStatement => ({
  name: 'dure_place_soon',
  text: `${POSITION_SQL}, count(pg_sleep(0.001)), pg_is_wal_replay_paused() from generate_series(1, 3) where pg_last_wal_replay_lsn() < $1`,
  values: [lsnOf(BigInt.asUintN(64, at))],
})

/** Methods that pg's pool uses and its types omit. */
interface ProbeClient extends Client {
  ref(): void
  unref(): void
}

export const readReport = (row: Row): ServerReport => ({
  system: BigInt(row.system as string).toString(36),
  instance: BigInt(row.started as string).toString(36),
  database: row.database as string,
  isPrimary: row.is_replica !== 'true',
  ...(typeof row.subscriptions === 'string' && { subscriptions: row.subscriptions }),
  ...(row.hides_position !== undefined && { hidesPosition: true }),
  // The position is null on a replica that has replayed nothing yet.
  position: { epoch: Number(row.epoch), at: BigInt((row.at as string | null) ?? 0) },
})

export const probeOf = (connect: (settings: ClientConfig) => Promise<Client>, report: ReportQuery): Probe =>
  new Probe(
    {
      report: REPORT_SQL,
      readReport,
      position: POSITION_SQL,
      readPosition: ({ at }) => (at === null ? undefined : BigInt(at as string)),
      wait: ({ version }, at, waitMs) =>
        Number(version) >= WAITING_VERSION
          ? `wait for lsn '${lsnOf(BigInt.asUintN(64, at))}' with (timeout '${waitMs}ms', no_throw)`
          : undefined,
    },
    async (onEnd) => {
      const client = (await connect({
        connectionTimeoutMillis: PROBE_TIMEOUT_MS,
        query_timeout: PROBE_TIMEOUT_MS,
      })) as ProbeClient
      client.on('end', onEnd)
      return {
        async rows(text) {
          // Keep the process alive only during a query, not while the connection is idle.
          client.ref()
          const rows = text === REPORT_SQL ? await report.rows(client) : (await client.query(text)).rows
          client.unref()
          return rows
        },
        end: () => void client.end().catch(() => undefined),
      }
    },
  )
