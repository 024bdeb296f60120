import { crc32 } from 'node:zlib'
import { DureError } from '../../../../foundation/errors.ts'
import type { Row } from '../../../replicas/probe.ts'
import type { ServerReport } from '../../../replicas/server-report.ts'
import type { GtidDialect } from './gtid-dialect.ts'
import { intervalsOf, lastNumbers } from './gtid-set.ts'

const EXECUTED = 'select @@global.gtid_executed as executed'

/** The executed GTID sets, one per source server, such as `uuid:1-57`. */
const sourcesOf = ({ executed }: Row): readonly string[] =>
  String(executed).split(/,\s*/).filter(Boolean).sort()

/**
 * Converts a server's executed GTID sets to a single log position: the sum of the last sequence numbers of all sources
 * and GTID tags. Numbers after a gap that `isPending` do not count.
 */
const positionOf = ({ executed }: Row, isPending?: (gap: string) => boolean): bigint =>
  [...lastNumbers(String(executed), isPending).values()].reduce((sum, last) => sum + last, 0n)

/**
 * Parses a MySQL server's replication status. An epoch (the period between two failovers) is identified by the
 * primary's UUID and the GTIDs that the primary inherited from other servers. A replica is in that epoch if, ignoring
 * the primary's own GTIDs, it has exactly those inherited GTIDs.
 */
function readReport(row: Row, replicaPositionOf: (row: Row) => bigint): ServerReport {
  if (String(row.mode) !== 'ON' || Number(row.is_ordered) !== 1) {
    throw new DureError(
      'unsupported',
      'the positions of this MySQL server cannot be compared: set gtid_mode and replica_preserve_commit_order to ON',
    )
  }
  const sources = sourcesOf(row)
  const without = (server: string) => sources.filter((source) => !source.startsWith(server)).join()
  const epochOf = (server: string) => `${server} after ${without(server)}`
  const server = String(row.server)
  const gtids = { server, executed: sources.join() }
  const replication = (row.replication ?? 'unknown') as NonNullable<ServerReport['replication']>
  const common = { gtids, replication, system: Number(row.name).toString(36), isUnordered: true } as const
  if (Number(row.is_read_only) === 1) {
    const lineage = [sources.join(), ...sources.map((source) => epochOf(source.split(':')[0]!))]
    return { ...common, isPrimary: false, position: { epoch: 0, at: replicaPositionOf(row) }, lineage }
  }
  const position = { epoch: 1 + crc32(epochOf(server)), at: positionOf(row) }
  return { ...common, isPrimary: true, position, lineage: [without(server), epochOf(server)] }
}

/**
 * Creates the dialect for one primary and its replicas. Despite `replica_preserve_commit_order`, a replica may apply a
 * write to a non-transactional table early. A gap in its GTIDs is therefore a pending write, unless a primary has the
 * same gap.
 */
export function mysqlDialect(): GtidDialect {
  const gapsByPrimary = new Map<string, readonly string[]>()
  const isPending = (gap: string): boolean => ![...gapsByPrimary.values()].some((gaps) => gaps.includes(gap))
  const readPosition = (row: Row): bigint => positionOf(row, isPending)
  return {
    ...STATELESS,
    readPosition,
    readReport(row) {
      const report = readReport(row, readPosition)
      const gaps = report.isPrimary ? intervalsOf(String(row.executed)).flatMap(({ gap }) => gap ?? []) : []
      gapsByPrimary.set(String(row.server), gaps)
      return report
    },
  }
}

const STATELESS: Omit<GtidDialect, 'readReport' | 'readPosition'> = {
  otherKind: `kind is 'mysql', but the server is not MySQL 8.0.26 or later: for MariaDB, use kind: 'mariadb' and mariadb:// URLs`,
  readOnlyBypass: {
    privileges: ['ALL PRIVILEGES', 'SUPER', 'CONNECTION_ADMIN'],
    remedy:
      'Demote a primary with super_read_only=1, or connect as a user that has privileges only on its own database',
  },
  report: `${EXECUTED}, crc32(coalesce(database(), '')) as name, @@server_uuid as server, @@read_only as is_read_only,
    @@gtid_mode as mode, @@replica_preserve_commit_order as is_ordered`,
  position: EXECUTED,
  sources: { sql: 'show replica status', privilege: 'REPLICATION CLIENT' },
  // The function returns null without an applier, but also if the source names its log differently.
  applier: `select 1 from dual where source_pos_wait(concat(substring_index(@@log_bin_basename, '/', -1), '.000001'), 4, 0.001) is not null`,
  track: "set session session_track_gtids = 'OWN_GTID'",
  primaryPosition: EXECUTED,
  clearsWarnings: true,
  readPrimaryPosition: positionOf,
  positionAfter: ({ stateChanges }) => (stateChanges?.gtids?.length ? 'ask' : undefined),
}
