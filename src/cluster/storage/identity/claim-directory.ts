import { unreachable } from '../../../foundation/assert.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import type { Disk } from '../../../runtime/disk.ts'
import { DiskError } from '../../../runtime/disk.ts'
import { checkDirectory } from './check-directory.ts'
import { CLUSTER_DIRECTORY, holdsLocalCluster } from './directory-kinds.ts'
import { DIVERGED_REPLICA_FILE, divergedReplicaMessage } from './diverged-replica.ts'
import { type Admission, decodeIdentity, encodeIdentity, type Identity } from './identity.ts'
import { IDENTITY_NAME, readIdentity, writeIdentity } from './identity-file.ts'
import { UNFINISHED_RESTORE, unfinishedRestore } from './unfinished-restore.ts'

export interface ClaimOptions {
  readonly disk: Disk
  readonly clusterId: string
  readonly nodeId: NodeId
  /** Whether an empty directory may be initialized for this node. */
  readonly initialize: boolean
  /** The admission with which a new directory starts. */
  readonly admission?: Admission | undefined
}

const LOG = 'log'
const TABLES = 'tables'
/**
 * Locks a node's data directory and verifies that it belongs to this node.
 *
 * ```ts
 * claimDirectory({ disk, clusterId, nodeId, initialize: false }, (error) => (error ? refuse(error) : openLog(…)))
 * ```
 */
export function claimDirectory(
  options: ClaimOptions,
  done: (error: DureError | undefined, identity?: Identity) => void,
): void {
  const { disk, clusterId, nodeId, initialize, admission } = options
  const failed = (error: Error): void => done(asDureError(error))
  disk.lock((lockError) => {
    if (lockError !== undefined) return failed(lockError)
    disk.list('.', (listError, names) => {
      if (listError !== undefined) return failed(listError)
      disk.list(LOG, (logError, segments) => {
        if (logError !== undefined) return failed(logError)
        judge(names, segments)
      })
    })
  })

  function judge(names: readonly string[], segments: readonly string[]): void {
    if (names.includes(UNFINISHED_RESTORE)) {
      return done(new DureError('data-directory', unfinishedRestore('this data directory')))
    }
    if (names.includes(DIVERGED_REPLICA_FILE))
      return done(new DureError('corrupt', divergedReplicaMessage('')))
    if (holdsLocalCluster(names) && !names.includes(IDENTITY_NAME))
      return done(new DureError('data-directory', CLUSTER_DIRECTORY))
    readIdentity(disk, names.includes(IDENTITY_NAME), (readError, bytes) => {
      if (readError !== undefined) return failed(readError)
      const found = decodeIdentity(bytes)
      const judged = checkDirectory({
        expected: { clusterId, nodeId },
        found,
        hasLog: segments.length > 0,
        hasTables: names.includes(TABLES),
        initialize,
      })
      switch (judged.verdict) {
        case 'refuse':
          return done(judged.error)
        case 'use':
          // A directory that waited for other founders is now started as the only one.
          if (
            found.kind === 'valid' &&
            found.identity.admission?.isAdmitted === false &&
            admission?.isAdmitted
          )
            return write({ ...found.identity, admission })
          // Sync the directory, because the identity file's name may exist only in the page cache if a process was
          // killed between the rename and the directory sync.
          return disk.syncDirectory('.', (error) => {
            if (error !== undefined) return failed(error)
            done(undefined, found.kind === 'valid' ? found.identity : undefined)
          })
        case 'upgrade':
          return write(judged.identity)
        case 'create':
          return write({ clusterId, nodeId, admission })
        default:
          return unreachable(judged)
      }
    })
  }

  function write(identity: Identity): void {
    writeIdentity(disk, encodeIdentity(identity), (error) =>
      error === undefined ? done(undefined, identity) : failed(error),
    )
  }
}

function asDureError(error: Error): DureError {
  const isLocked = error instanceof DiskError && error.reason === 'locked'
  return new DureError(
    isLocked ? 'data-directory' : 'disk',
    `cannot use the data directory: ${error.message}`,
    { cause: error },
  )
}
