import type { Disk } from '../../../runtime/disk.ts'
import { REPLACE_NODE } from './replace-node.ts'

/**
 * An empty marker file in the directory of a node whose rows differ from those of most members. The node does not start
 * while it exists.
 */
export const DIVERGED_REPLICA_FILE = 'different-copy'

export const divergedReplicaMessage = (where: string): string =>
  `the rows of this node differ from those of most members${where}: ${REPLACE_NODE}`

/** Durably creates the marker file that keeps a node with diverged data from starting. */
export function markDivergedReplica(disk: Disk, done: (error: Error | undefined) => void): void {
  disk.open(DIVERGED_REPLICA_FILE, { create: true }, (openError, file) => {
    if (openError !== undefined) return done(openError)
    file.close((closeError) => (closeError === undefined ? disk.syncDirectory('.', done) : done(closeError)))
  })
}
