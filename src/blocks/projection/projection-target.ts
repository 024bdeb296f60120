import type { ReadOptions } from '../../ports/key-value/key-value-store.ts'
import type { Claim } from '../core/claim/claim.ts'
import type { StoredCheckpoint } from '../core/rows/projection-checkpoints.ts'

/**
 * The progress of one projection version, as read from storage. A batch of events is applied only if the stored
 * checkpoint has not changed since that read. A version that has not started has no position.
 */
export interface Checkpoint extends Partial<StoredCheckpoint> {
  /** An opaque value with which the target detects that the checkpoint has changed. */
  readonly token: unknown
}

export interface ProjectionBatch<Access> {
  readonly after: Checkpoint
  readonly next: StoredCheckpoint
  /** Whether the batch is refused unless its version is live. */
  readonly ifLive?: boolean
  /** The time limit, for a target whose transactions have one. */
  readonly timeoutMs: number
  /** This process's claim as the projection's elected leader, under which the batch is applied. */
  readonly leadership: Claim
  /** Updates the view. It is called again if the transaction is retried. */
  readonly handle: (access: Access) => Promise<void>
}

/**
 * The storage of a projection's rows. Each version has its own rows, so that a new version can be built while readers
 * use the previous one.
 *
 * Invariant: the rows of a version and its checkpoint change in one transaction, except in `applyLarge`.
 */
export interface ProjectionTarget<Access> {
  /** Returns the live version, which is the one that readers see. */
  live(): Promise<number | undefined>
  /** Like `live`, but reads only the store. */
  recordedLive(options: ReadOptions): Promise<number | undefined>
  checkpoint(version: number): Promise<Checkpoint>
  /** Returns the checkpoint that this process has last written since `attach`, if the target remembers it. */
  lastWritten?(): Checkpoint | undefined
  /** The row of the store that holds the checkpoint, or a copy of it. */
  checkpointKey(version: number): Uint8Array
  /** For a target outside the store: throws if the checkpoint is another store's, and else retains its events. */
  attach?(version: number, leadership: Claim): Promise<void>
  /** Called when the leadership ends. Never rejects. */
  detach?(): Promise<void>
  /** For a target outside the store: whether the store records progress of a version that this target lacks. */
  isBuiltElsewhere?(version: number): Promise<boolean>
  /** Applies a batch. Returns false, and changes nothing, if the checkpoint has changed since `after` was read. */
  apply(version: number, step: ProjectionBatch<Access>): Promise<boolean>
  /** For a target whose transactions have a size limit: like `apply`, for one event that `apply` has refused. */
  applyLarge?(version: number, step: ProjectionBatch<Access>): Promise<boolean>
  /** Completes an interrupted `applyLarge`. Returns false if the checkpoint has changed meanwhile. */
  recover?(version: number): Promise<boolean>
  /** Makes this version live, unless a newer one already is. */
  promote(version: number): Promise<void>
  /** Removes a version's rows and checkpoint. Returns false if it is live, or if the checkpoint has changed. */
  discard(version: number, checkpoint: Checkpoint): Promise<boolean>
  /** Removes the versions that are older than the live one. */
  removeOlder(): Promise<void>
  /**
   * Returns unused keys within the key ranges that this target writes to. At startup, `checkWriteAccess` tests the
   * user's permissions by deleting them.
   */
  probeKeys?(version: number): readonly Uint8Array[]
}
