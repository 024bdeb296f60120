import type { Paused, Purpose } from '../../cluster/node/backup/isolation.ts'
import type { Snapshot } from './sources.ts'
import type { Survey } from './survey.ts'

export interface Transfer {
  readonly purpose: Purpose
  readonly snapshot: Snapshot
  readonly survey: Survey
  readonly signal: AbortSignal
  readonly onProgress: (step: string, rows: number) => void
  /** Runs after the written rows have been verified. If it throws, the target stays marked as unfinished. */
  readonly beforeFinish: () => Promise<void>
}

export interface Transferred {
  /**
   * The count, size and checksum of the rows that were read back from the target; for a cluster, from its first node.
   */
  readonly verified: { readonly rows: number; readonly sizeBytes: number; readonly sha256: string }
  /** The number of rows that an interrupted attempt had already written. */
  readonly resumedRows: number
  /** The target's version counter: all new versions and fencing tokens are larger than this. */
  readonly counter: number
  readonly paused: Paused
  /** Descriptions of the data that was not copied to the target. */
  readonly leftBehind: readonly string[]
}

/** The store into which a copy or a restore writes. It was empty when it was opened. */
export interface Sink {
  /**
   * Checks that the target can hold the source's data. Throws an `unsupported` error that names everything it cannot.
   */
  check(survey: Survey): void
  /** Finds out early whether the target may be written. It writes no rows, and `fill` does not depend on it. */
  prepare(): Promise<void>
  /** Writes, verifies and completes the target. */
  fill(transfer: Transfer): Promise<Transferred>
  close(): Promise<void>
}
