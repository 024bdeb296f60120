import type { Connection, ConnectionOptions, RowDataPacket } from 'mysql2'
import { PROBE_TIMEOUT_MS, Probe, type Row } from '../../../replicas/probe.ts'
import type { ServerReport } from '../../../replicas/server-report.ts'
import { systemOfShard } from '../../../shards/shard-map.ts'
import { explainReportError } from './explain-report-error.ts'
import { type Gtid, gtidsOf, positionIn } from './gtid.ts'
import type { GtidDialect } from './gtid-dialect.ts'
import { ReplicationQuery } from './replication-query.ts'
import { PLAIN_ROWS } from './statement.ts'

/**
 * Queries a server's replication role and GTID position, without needing privileges. The result column `system`
 * identifies the replication group (a primary and its replicas). MariaDB has no such ID, so it is a hash of the GTID
 * domain and the database name.
 */
const REPORT_SQL = `
select crc32(concat(@@gtid_domain_id, '/', coalesce(database(), ''))) as system, @@gtid_domain_id as domain, @@server_id as server, @@read_only as is_read_only,
  crc32(concat_ws('/', @@hostname, @@port, @@server_id)) as instance,
  (select variable_value from information_schema.global_status where variable_name = 'SLAVE_RUNNING') as following,
  (select variable_value from information_schema.global_status where variable_name = 'SLAVES_RUNNING') as appliers,
  @@gtid_binlog_state as written, @@gtid_slave_pos as replayed`

const POSITION_SQL = 'select @@gtid_domain_id as domain, @@gtid_slave_pos as replayed'

/**
 * Parses a server's replication status.
 *
 * An epoch is the period between two failovers. MariaDB does not number epochs, so they are derived from the binary
 * log: a primary's epoch starts after the last transaction that another server wrote. A replica reports only the last
 * GTID that it applied. It counts as a replica of a primary if that primary wrote this GTID, or was promoted right
 * after it.
 */
export function readReport(row: Row): ServerReport {
  const domain = Number(row.domain)
  const server = Number(row.server)
  const replayed = gtidsOf(row.replayed, domain)
  const system = Number(row.system).toString(36)
  const isWritable = /^(0|off)$/i.test(String(row.is_read_only))
  // `following` is off while a replica reconnects, but its applier keeps running.
  const isRunning = Number(row.appliers) > 0 || String(row.following) === 'ON'
  const asked = (row.replication ?? 'unknown') as NonNullable<ServerReport['replication']>
  const replication = isRunning ? 'running' : asked
  const common = { system, isWritable, replication }
  if (!isWritable || String(row.following) === 'ON') {
    const last = latest(replayed)
    const at = last?.at ?? 0n
    return { ...common, isPrimary: false, position: { epoch: 0, at }, lineage: lineageOf(last?.server, last) }
  }
  const written = gtidsOf(row.written, domain)
  const before = latest([...written, ...replayed].filter((gtid) => gtid.server !== server))
  const position = { epoch: 1 + Number(before?.at ?? 0n), at: latest([...written, ...replayed])?.at ?? 0n }
  const instance = Number(row.instance).toString(36)
  const hasWrittenLast = position.at > (before?.at ?? 0n)
  return {
    ...common,
    ...(hasWrittenLast && replication === 'unknown' && { replication: 'ended' }),
    instance,
    isPrimary: true,
    position,
    lineage: lineageOf(server, before),
  }
}

const latest = (gtids: readonly Gtid[]): Gtid | undefined =>
  gtids.reduce<Gtid | undefined>(
    (last, gtid) => (last === undefined || gtid.at > last.at ? gtid : last),
    undefined,
  )

const lineageOf = (writer: number | undefined, last: Gtid | undefined): readonly string[] => [
  `${writer}`,
  // Without any writes this is `0-0` on every server, so an empty replica matches an empty primary.
  `${last?.server ?? 0}-${last?.at ?? 0}`,
]

export const mariadbDialect: GtidDialect = {
  otherKind: `kind is 'mariadb', but the server is not MariaDB: for MySQL, use kind: 'mysql' and mysql:// URLs`,
  readOnlyBypass: {
    privileges: ['ALL PRIVILEGES', 'READ_ONLY ADMIN'],
    remedy: 'Connect as a user that has privileges only on its own database',
  },
  report: REPORT_SQL,
  readReport,
  position: POSITION_SQL,
  sources: { sql: 'show all slaves status', privilege: 'SLAVE MONITOR' },
  readPosition: ({ domain, replayed }) => positionIn(replayed, Number(domain)),
  // Waits until the replica has replayed `at`. The server ID in the GTID is a dummy, because `master_gtid_wait`
  // compares only the sequence numbers within a domain.
  wait: ({ domain }, at, waitMs) =>
    `select master_gtid_wait('${Number(domain)}-1-${BigInt.asUintN(64, at)}', ${waitMs / 1_000})`,
  // Adds `last_gtid` to the variables that the server reports in each response. The value `*` is left alone, because it
  // already includes `last_gtid` and cannot be part of a list.
  track: `set session session_track_system_variables = if(@@session_track_system_variables = '*', '*',
    concat_ws(',', nullif(@@session_track_system_variables, ''), 'last_gtid'))`,
  primaryPosition: 'select @@gtid_domain_id as domain, @@gtid_binlog_pos as written',
  clearsWarnings: false,
  readPrimaryPosition: ({ domain, written }) => positionIn(written, Number(domain)),
  positionAfter({ stateChanges }) {
    const at = stateChanges?.systemVariables.last_gtid?.split('-')[2]
    return at === undefined ? undefined : BigInt(at)
  },
}

/**
 * Returns the dialect for one shard, with the shard's name added to the replication group ID (`system`). That
 * ID comes from the database name, which shards often share. Read-your-writes is tracked per ID, so a write to one
 * shard would otherwise force reads of the other shards to their primaries.
 */
export function dialectOfShard(dialect: GtidDialect, shard: string): GtidDialect {
  return {
    ...dialect,
    otherKind: `shard ${shard}: ${dialect.otherKind}`,
    readReport(row) {
      const report = dialect.readReport(row)
      return { ...report, system: systemOfShard(report.system, shard) }
    },
  }
}

/** `hasPeers`: other servers are listed, so the report must say whether this one replicates. */
export function probeOf(
  dialect: GtidDialect,
  connect: (settings: ConnectionOptions) => Connection,
  hasPeers: boolean,
): Probe {
  return new Probe(dialect, async (onEnd) => {
    const connection = connect({ connectTimeout: PROBE_TIMEOUT_MS })
    connection.on('error', onEnd)
    connection.on('end', onEnd)
    const rowsOf = (sql: string): Promise<readonly Row[]> =>
      new Promise((resolve, reject) => {
        connection.query<RowDataPacket[]>({ sql, ...PLAIN_ROWS, timeout: PROBE_TIMEOUT_MS }, (error, rows) =>
          error === null
            ? resolve(rows)
            : reject(sql === dialect.report ? explainReportError(dialect, error) : error),
        )
      })
    const replication = new ReplicationQuery(dialect, rowsOf)
    return {
      async rows(sql) {
        const rows = await rowsOf(sql)
        return hasPeers && sql === dialect.report
          ? [{ ...rows[0], replication: await replication.ask() }]
          : rows
      },
      end: () => connection.destroy(),
    }
  })
}
