import type { GroupId } from '../../../foundation/ids.ts'
import type { BackupHeader, MissingData, PartitionHeader } from '../../storage/snapshot/backup-format.ts'
import { chunkOfPartition } from '../../storage/snapshot/partition-rows.ts'
import { QUORUM_REPLICAS_GROUP } from '../group/startup/recover.ts'
import type { OpenCallback } from '../options/node-options.ts'
import type { BackupSource, SnapshotSource } from './backups.ts'
import type { Catalog } from './catalog.ts'
import type { QuorumScan } from './quorum-scan.ts'
import { unmigratedChunk } from './unmigrated-chunk.ts'

/** The open snapshot of one group. */
export interface Part {
  readonly id: GroupId
  readonly source: SnapshotSource
}

interface Found {
  readonly catalog: Catalog
  /** The data that is already known to be missing before the first chunk is read. */
  readonly missing: readonly MissingData[]
}

/** Concatenates the snapshots of all groups, in id order, and then the scan of the quorum keyspaces into one backup. */
export function joinSnapshots(parts: readonly Part[], scan: QuorumScan, found: Found): BackupSource {
  const readers = [...parts, { id: QUORUM_REPLICAS_GROUP, source: scan }].sort(
    (left, right) => left.id - right.id,
  )
  const header = headerOf(parts, found)
  let at = 0
  const next = (done: OpenCallback<Uint8Array>): void => {
    const reader = readers[at]
    if (reader === undefined) return done(undefined, undefined)
    reader.source.next((error, chunk) => {
      if (error !== undefined) return done(error, undefined)
      if (chunk !== undefined) {
        const own = header.store === undefined && reader.source !== scan ? unmigratedChunk(chunk) : chunk
        return done(undefined, reader.id === 0 ? own : chunkOfPartition(reader.id, own))
      }
      reader.source.close()
      at++
      next(done)
    })
  }
  return {
    header,
    get missing() {
      return [...found.missing, ...scan.missing].sort((left, right) =>
        left.keyspace < right.keyspace ? -1 : 1,
      )
    },
    next,
    close: () => {
      for (const { source } of readers) source.close()
    },
  }
}

function headerOf(parts: readonly Part[], { catalog, missing }: Found): BackupHeader {
  const headers = new Map(parts.map(({ id, source }) => [id as number, source.header]))
  const first = headers.get(0)!
  // The log position at which a partition is restored. A partition that the backup lacks is restored empty, at the
  // position of the system group.
  const positionOf = (id: GroupId): PartitionHeader => {
    const { index, term, logTimeMs } = headers.get(id) ?? first
    return { id, index, term, logTimeMs }
  }
  const partitions = catalog.partitions.toSorted((a, b) => a - b).map(positionOf)
  const keyspaces = {
    quorum: catalog.quorum.map(([name, { copies }]) => ({ name, copies })),
    primary: catalog.primary
      .filter(({ id }) => headers.has(id))
      .map((each) => ({ ...each, ...positionOf(each.id) })),
  }
  const hasKeyspaces = keyspaces.quorum.length > 0 || catalog.hasPrimaryKeyspaces || missing.length > 0
  return { ...first, ...(partitions.length > 0 && { partitions }), ...(hasKeyspaces && { keyspaces }) }
}
