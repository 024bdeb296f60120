import { DureError } from '../../../foundation/errors.ts'
import type { Log, RecoveredGroup } from './log.ts'
import { recoverLog } from './recovery.ts'
import { alignToSector, SECTOR_BYTES } from './segment.ts'
import { SegmentedLog, type SegmentedLogOptions } from './segmented-log.ts'
import { prepareSegment } from './spare-segment.ts'

export interface OpenedLog {
  readonly log: Log
  /** The recovered state of every group that was ever written to the log, with all its uncompacted entries. */
  readonly groups: readonly RecoveredGroup[]
}

const SEGMENT_BYTES_MIN = 8 * SECTOR_BYTES

/**
 * Opens a node's log, or creates it.
 *
 * ```ts
 * openLog({ disk, clock, random, abort, soon, directory: 'log', owner, segmentBytes }, (error, opened) => {
 *   if (opened === undefined) return refuse(error)
 *   opened.log.append({ group, hardState, entries }, () => acknowledge())
 * })
 * ```
 *
 * Fails with `corrupt` if synced data is damaged or missing, with `data-directory` if the log belongs to another node
 * or a newer version, and with `disk` on an I/O error. Only a torn tail is repaired.
 */
export function openLog(
  options: SegmentedLogOptions,
  done: (error: Error | undefined, opened: OpenedLog | undefined) => void,
): void {
  const { disk, directory, owner } = options
  const segmentBytes = Math.max(SEGMENT_BYTES_MIN, alignToSector(options.segmentBytes))
  const failed = (error: Error): void => done(asDureError(directory, error), undefined)
  disk.makeDirectory(directory, (makeError) => {
    if (makeError !== undefined) return failed(makeError)
    disk.syncDirectory('.', (syncError) => {
      if (syncError !== undefined) return failed(syncError)
      recoverLog(disk, directory, owner, (error, recovered) => {
        if (recovered === undefined) return failed(error!)
        if (recovered.active !== undefined) {
          const log = new SegmentedLog({ ...options, segmentBytes }, recovered, undefined)
          return done(undefined, { log, groups: recovered.groups })
        }
        prepareSegment(disk, directory, 1, segmentBytes, (prepareError, spare) => {
          if (prepareError !== undefined) return failed(prepareError)
          const log = new SegmentedLog({ ...options, segmentBytes }, recovered, spare)
          log.begin(() => done(undefined, { log, groups: [] }))
        })
      })
    })
  })
}

function asDureError(directory: string, error: Error): DureError {
  if (error instanceof DureError) return error
  return new DureError('disk', `cannot open the log in ${directory}: ${error.message}`, { cause: error })
}
