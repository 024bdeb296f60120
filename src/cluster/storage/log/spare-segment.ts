import type { Disk, DiskFile } from '../../../runtime/disk.ts'
import { segmentName } from './segment.ts'

export interface SpareSegment {
  readonly sequence: number
  readonly file: DiskFile
}

/** Bytes of zeros written at a time. Syncing a larger piece would delay the log's own syncs by milliseconds. */
const PIECE_BYTES = 1 << 20

/**
 * Preallocates a segment: fills it with zeros, and makes its size and name durable. Later writes then change no
 * metadata, which makes their syncs cheaper, and after a crash only zeros follow the last write.
 */
export function prepareSegment(
  disk: Disk,
  directory: string,
  sequence: number,
  sizeBytes: number,
  done: (error: Error | undefined, spare: SpareSegment) => void,
): void {
  const failed = (error: Error): void => done(error, undefined as never)
  disk.open(`${directory}/${segmentName(sequence)}`, { create: true, appends: true }, (openError, file) => {
    if (openError !== undefined) return failed(openError)
    const zeros = new Uint8Array(Math.min(PIECE_BYTES, sizeBytes))
    fill(0)

    function fill(at: number): void {
      if (at >= sizeBytes) return syncName()
      const piece = zeros.subarray(0, Math.min(zeros.length, sizeBytes - at))
      file.writeSynced(at, piece, (error) => (error === undefined ? fill(at + piece.length) : failed(error)))
    }

    function syncName(): void {
      disk.syncDirectory(directory, (error) =>
        error === undefined ? done(undefined, { sequence, file }) : failed(error),
      )
    }
  })
}
