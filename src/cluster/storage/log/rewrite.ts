import type { GroupId } from '../../../foundation/ids.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Disk, DiskFile } from '../../../runtime/disk.ts'
import { BATCH_HEADER_BYTES, batchLength, readBatch } from './batch.ts'
import type { LiveRecords, Run } from './live-records.ts'
import { decodeBatch, entryVisitor } from './record-decoder.ts'
import { alignToSector, SECTOR_BYTES, segmentName } from './segment.ts'

/** Bytes of a segment read at a time. Parsing a larger piece would block the event loop for too long. */
const PIECE_BYTES = 512 << 10

export type NeededEntries = Map<GroupId, Map<number, Entry>>

/**
 * Reads the still-needed entries of an old segment, a piece at a time so that other work is not blocked. `done`
 * receives the entries, keyed by Raft group and log index.
 */
export function readNeededEntries(
  disk: Disk,
  directory: string,
  segment: number,
  live: LiveRecords,
  done: (error: Error | undefined, needed: NeededEntries) => void,
): void {
  const path = `${directory}/${segmentName(segment)}`
  const needed: NeededEntries = new Map()
  const collector = entryVisitor((group, entries) =>
    collect(needed, group, entries, live.runsIn(group, segment)),
  )
  const failed = (error: Error): void => done(error, needed)
  disk.open(path, { create: false }, (openError, file) => {
    if (openError !== undefined) return failed(openError)
    readPiece(file, SECTOR_BYTES, PIECE_BYTES)
  })

  function readPiece(file: DiskFile, at: number, length: number): void {
    file.read(at, length, (error, bytes) => {
      if (error !== undefined) return failed(error)
      const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
      let offset = 0
      for (
        let batch = readBatch(bytes, view, 0);
        batch !== undefined;
        batch = readBatch(bytes, view, offset)
      ) {
        if (batch.segment !== segment || batch.offsetBytes !== at + offset) break
        decodeBatch(batch.body, collector)
        offset = batch.endBytes
      }
      const claimed = batchLength(bytes, view, offset)
      const isCut = at + offset < file.sizeBytes && offset + BATCH_HEADER_BYTES > bytes.length
      const isLonger =
        claimed !== undefined && offset + claimed > bytes.length && at + offset + claimed <= file.sizeBytes
      if (isCut || isLonger)
        return readPiece(file, at + offset, Math.max(PIECE_BYTES, alignToSector(claimed ?? 0)))
      file.close((closeError) => closeError !== undefined && failed(closeError))
      done(undefined, needed)
    })
  }
}

function collect(
  needed: NeededEntries,
  group: GroupId,
  entries: readonly Entry[],
  runs: readonly Run[],
): void {
  for (const { first, last } of runs) {
    for (const entry of entries) {
      if (entry.index < first || entry.index > last) continue
      const kept = needed.getOrInsertComputed(group, () => new Map())
      // Overwrite any earlier entry with this index, because the later one in a segment wins. Copy the data, so that
      // the read buffer can be garbage-collected.
      kept.set(entry.index, { ...entry, data: entry.data.slice() })
    }
  }
}
