import { makePrivateDirectorySync } from '../platform/private-files.ts'
import { isWindows } from '../platform/system.ts'
import { diskError } from './disk-error.ts'
import { lockOnPosix } from './lock/posix-lock.ts'
import { lockOnWindows } from './lock/windows-lock.ts'

/**
 * An exclusive lock on a directory. The kernel releases it when this process exits or crashes, so it is never stale. No
 * file operation of this process can release it by accident. `src/runtime/DESIGN.md` compares the alternatives.
 */
export class DirectoryLock {
  #unlock: (() => void) | undefined

  /** Throws a `DiskError`: `locked` when another process holds the directory, `read-only` when it cannot be locked. */
  async acquire(directory: string): Promise<void> {
    if (this.#unlock !== undefined) return
    try {
      makePrivateDirectorySync(directory)
    } catch (error) {
      throw diskError('create the data directory', directory, error as NodeJS.ErrnoException)
    }
    const lock = isWindows ? lockOnWindows : lockOnPosix
    this.#unlock = await lock(directory)
  }

  release(): void {
    this.#unlock?.()
    this.#unlock = undefined
  }
}
