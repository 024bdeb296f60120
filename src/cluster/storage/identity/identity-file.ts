import type { Disk } from '../../../runtime/disk.ts'

export const IDENTITY_NAME = 'identity'
const TEMPORARY = 'identity.new'
/** Maximum size of the identity file. A longer file is not a valid one. */
const IDENTITY_BYTES_MAX = 16_384

/** Reads the data directory's identity file. The result is undefined if the file does not exist. */
export function readIdentity(
  disk: Disk,
  exists: boolean,
  done: (error: Error | undefined, bytes: Uint8Array | undefined) => void,
): void {
  if (!exists) return done(undefined, undefined)
  disk.open(IDENTITY_NAME, { create: false }, (openError, file) => {
    if (openError !== undefined) return done(openError, undefined)
    file.read(0, IDENTITY_BYTES_MAX, (readError, bytes) => {
      if (readError !== undefined) return done(readError, undefined)
      file.close((error) => done(error, bytes))
    })
  })
}

/** Replaces the file atomically: writes a temporary file, syncs it, renames it, and syncs the directory. */
export function writeIdentity(disk: Disk, bytes: Uint8Array, done: (error: Error | undefined) => void): void {
  disk.open(TEMPORARY, { create: true }, (openError, file) => {
    if (openError !== undefined) return done(openError)
    // Truncate first, because an earlier attempt may have left a longer temporary file.
    file.truncate(0, (truncateError) => {
      if (truncateError !== undefined) return done(truncateError)
      file.writeSynced(0, bytes, (writeError) => {
        if (writeError !== undefined) return done(writeError)
        file.close((closeError) => {
          if (closeError !== undefined) return done(closeError)
          disk.rename(TEMPORARY, IDENTITY_NAME, (renameError) => {
            if (renameError !== undefined) return done(renameError)
            disk.syncDirectory('.', done)
          })
        })
      })
    })
  })
}
