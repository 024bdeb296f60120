import type { Disk } from '../../../runtime/disk.ts'
import { decodeIdentity, encodeIdentity } from './identity.ts'
import { IDENTITY_NAME, readIdentity, writeIdentity } from './identity-file.ts'

/**
 * Raises the format number in the identity file of a data directory that this process has locked. Call it before
 * writing data of that format, so that older releases refuse to start on the directory.
 */
export function raiseFormat(disk: Disk, format: number, done: (error: Error | undefined) => void): void {
  disk.list('.', (listError, names) => {
    if (listError !== undefined) return done(listError)
    readIdentity(disk, names.includes(IDENTITY_NAME), (readError, bytes) => {
      if (readError !== undefined) return done(readError)
      const found = decodeIdentity(bytes)
      if (found.kind !== 'valid' || found.format >= format) return done(undefined)
      writeIdentity(disk, encodeIdentity(found.identity, format), done)
    })
  })
}
