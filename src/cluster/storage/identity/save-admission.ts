import type { Disk } from '../../../runtime/disk.ts'
import { type Admission, decodeIdentity, encodeIdentity } from './identity.ts'
import { readIdentity, writeIdentity } from './identity-file.ts'

/** Durably replaces the admission in the identity file of a data directory that this process has locked. */
export function saveAdmission(
  disk: Disk,
  admission: Admission,
  done: (error: Error | undefined) => void,
): void {
  readIdentity(disk, true, (readError, bytes) => {
    if (readError !== undefined) return done(readError)
    const found = decodeIdentity(bytes)
    if (found.kind !== 'valid') return done(new Error('the file "identity" was damaged while the node ran'))
    writeIdentity(disk, encodeIdentity({ ...found.identity, admission }, found.format), done)
  })
}
