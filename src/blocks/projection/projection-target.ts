import type { LogPosition } from '../../ports/event-log/event-log.ts'
import type { Claim } from '../core/claim/claim.ts'
import type { Stuck } from './stuck-rows.ts'

/** How far a version is, as it was read. A step goes on only from there. */
export interface Checkpoint {
  /** Undefined for a version that has not begun. */
  readonly position: LogPosition | undefined
  /** What the target compares. */
  readonly token: unknown
}

export interface ProjectionBatch<Access> {
  readonly after: Checkpoint
  readonly position: LogPosition
  /** The leadership under which it is done. */
  readonly leadership: Claim
  /** Changes the view; called again when the transaction has to be. */
  readonly handle: (access: Access) => Promise<void>
}

/**
 * Where the rows of a projection are. Each version has its own, so that a new one is built while readers see the one before.
 *
 * Invariant: the rows of a version and how far it is change in one transaction.
 */
export interface ProjectionTarget<Access> {
  /** The version that readers see. */
  live(): Promise<number | undefined>
  checkpoint(version: number): Promise<Checkpoint>
  /** False when somebody else was there since `after` was read: nothing was changed. */
  apply(version: number, step: ProjectionBatch<Access>): Promise<boolean>
  /** From now on readers see this version, unless they see a newer one. */
  promote(version: number): Promise<void>
  /** Removes the versions before the one that readers see. */
  removeOlder(): Promise<void>
  /** Stores the error for `dure projection list`, if that command shows this kind of target. */
  recordStuck?(version: number, error: Pick<Stuck, 'error' | 'errorDetails'>): Promise<void>
  /** Unused keys in the ranges of the store that this target writes to; see `checkWriteAccess`. */
  probeKeys?(version: number): readonly Uint8Array[]
}
