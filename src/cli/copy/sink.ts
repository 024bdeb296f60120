import type { Paused, Purpose } from '../../cluster/node/backup/isolation.ts'
import type { Snapshot } from './sources.ts'
import type { Survey } from './survey.ts'

export interface Transfer {
  readonly purpose: Purpose
  readonly snapshot: Snapshot
  readonly survey: Survey
  readonly signal: AbortSignal
  readonly onProgress: (step: string, rows: number) => void
  /** Runs after the verification. If it throws, the target stays marked as unfinished. */
  readonly beforeFinish: () => Promise<void>
}

export interface Transferred {
  /** The rows that were read back, and their checksum. In a cluster, those of its first node. */
  readonly verified: { readonly rows: number; readonly sizeBytes: number; readonly sha256: string }
  /** The rows that an interrupted attempt had already written. */
  readonly resumedRows: number
  /** New versions and fencing tokens are larger than this. */
  readonly counter: number
  readonly paused: Paused
  /** Descriptions of the data that was not copied to the target. */
  readonly leftBehind: readonly string[]
}

/** A target that was empty when it was opened. */
export interface Sink {
  /** Errors: `unsupported`, which names everything that the target cannot hold. */
  check(survey: Survey): void
  /** Writes, verifies and completes the target. */
  fill(transfer: Transfer): Promise<Transferred>
  close(): Promise<void>
}
