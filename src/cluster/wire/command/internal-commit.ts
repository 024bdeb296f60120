import { sessionId } from '../../../foundation/ids.ts'
import { encodeCommand } from './codec.ts'
import type { CommitCommand } from './command.ts'

/**
 * Encodes a commit that a node makes on its own behalf. It has no session and no idempotency key, so a retry
 * is not deduplicated: the commit must be idempotent, or guarded by its comparisons.
 */
export const encodeInternalCommit = (
  commit: Pick<CommitCommand, 'comparisons' | 'ranges' | 'operations'>,
): Uint8Array =>
  encodeCommand({
    kind: 'commit',
    logTimeMs: 0,
    session: sessionId(0),
    sequence: 0,
    lowWater: 0,
    idempotencyKey: '',
    ...commit,
  })
