import { mkdirSync } from 'node:fs'
import { diskError } from './disk-error.ts'
import { lockOnPosix } from './lock/posix-lock.ts'
import { lockOnWindows } from './lock/windows-lock.ts'

/**
 * Locks a directory against every other process until this one exits, for whatever reason. The kernel holds the lock,
 * so it is never stale, and no file operation of this process releases it. `src/runtime/DESIGN.md` compares the
 * alternatives.
 */
export class DirectoryLock {
  #unlock: (() => void) | undefined

  /** Throws a `DiskError`: `locked` when another process holds the directory, `read-only` when it cannot be locked. */
  async acquire(directory: string): Promise<void> {
    if (this.#unlock !== undefined) return
    try {
      mkdirSync(directory, { recursive: true })
    } catch (error) {
      throw diskError('create the data directory', directory, error as NodeJS.ErrnoException)
    }
    const lock = process.platform === 'win32' ? lockOnWindows : lockOnPosix
    this.#unlock = await lock(directory)
  }

  release(): void {
    this.#unlock?.()
    this.#unlock = undefined
  }
}
