import { chmodSync, lstatSync, mkdirSync, openSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { isWindows } from './system.ts'

// Whatever can hold a user's data is created here, so that it is private from the first moment. The umask is left
// alone, because it belongs to the application. Windows ignores modes: there, a file inherits its directory's ACL.

const SETGID = 0o2000
const OTHERS = 0o007
const GROUP = 0o070

/** The mode with which to create a file. The umask still applies. */
export const privateFileMode = (path: string): number => (isSharedWithGroup(path) ? 0o660 : 0o600)

export const privateDirectoryMode = (path: string): number => (isSharedWithGroup(path) ? 0o770 : 0o700)

/** A setgid directory is meant to be shared with its group. Kubernetes sets that bit on the volumes of an `fsGroup`. */
function isSharedWithGroup(path: string): boolean {
  try {
    return (statSync(dirname(resolve(path))).mode & SETGID) !== 0
  } catch {
    // Creating the entry fails next, with an error that names its path.
    return false
  }
}

/** Creates a directory unless it exists. Missing parents get the usual mode, because they may come to hold other files. */
export function makePrivateDirectorySync(path: string): void {
  mkdirSync(dirname(resolve(path)), { recursive: true })
  mkdirSync(path, { recursive: true, mode: privateDirectoryMode(path) })
}

export const openPrivate = (path: string, flags: string): Promise<FileHandle> =>
  open(path, flags, privateFileMode(path))

export const openPrivateSync = (path: string, flags: string | number): number =>
  openSync(path, flags, privateFileMode(path))

/** Writes a file, and syncs its contents. */
export function writePrivateFileSync(path: string, text: string): void {
  writeFileSync(path, text, { mode: privateFileMode(path), flush: true })
}

/**
 * Removes the access of other users from Dure's entries in a directory. `own` matches their relative paths, with `/`.
 * The directory itself keeps its mode, and so does a subdirectory that also holds something else. Never throws.
 */
export function closeToOthers(directory: string, own: RegExp): void {
  if (isWindows) return
  /** Returns whether all entries were Dure's. */
  const closeEntries = (prefix: string): boolean => {
    const paths = readdirSync(join(directory, prefix)).map((name) => prefix + name)
    const ownPaths = paths.filter((path) => own.test(path))
    for (const path of ownPaths) ifPermitted(() => close(path))
    return ownPaths.length === paths.length
  }
  const close = (path: string): void => {
    const full = join(directory, path)
    if (statSync(full).isDirectory() && !closeEntries(`${path}/`)) return
    // An operator made the link, and the directory to which it leads.
    const found = lstatSync(full)
    const unwanted = isSharedWithGroup(full) ? OTHERS : GROUP | OTHERS
    if (!found.isSymbolicLink() && (found.mode & unwanted) !== 0)
      chmodSync(full, found.mode & 0o7777 & ~unwanted)
  }
  ifPermitted(() => closeEntries(''))
}

function ifPermitted(change: () => void): void {
  try {
    change()
  } catch {
    // The entry has another owner or was just removed, or its file system is read-only or has no modes. None of that
    // is a reason not to start.
  }
}
