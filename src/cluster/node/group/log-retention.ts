import type { ArchiveLimits } from '../../../protocols/raft/catch-up-protocol.ts'
import type { Log } from '../../storage/log/log.ts'
import type { DiskSpace } from '../../storage/table/table.ts'
import { BLOB_RESERVE_MIB } from '../options/disk-guard.ts'

/** Long enough for a restart or an upgrade of a machine. */
const SILENT_MS_MAX = 5 * 60_000
/** The log that may be retained in addition to the size of the tables, for the writes during a snapshot of a small store. */
const RETAINED_EXTRA_BYTES = 1 << 30

/**
 * Bounds the log files that this node keeps for lagging followers, over all its groups, and returns the limits for each
 * follower. The files take at most a third of the space that new data could use without them, so that no write is
 * refused for their sake.
 */
export function limitRetainedLog(
  log: Pick<Log, 'limitRetained' | 'retainedBytes'>,
  space: DiskSpace | undefined,
): ArchiveLimits {
  const { tablesBytes = 0, freeBytes = Number.POSITIVE_INFINITY } = space ?? {}
  const usableBytes = Math.max(0, freeBytes + log.retainedBytes - (BLOB_RESERVE_MIB << 20))
  log.limitRetained(Math.min(tablesBytes + RETAINED_EXTRA_BYTES, usableBytes / 3))
  return { snapshotBytes: tablesBytes, silentMsMax: SILENT_MS_MAX }
}
