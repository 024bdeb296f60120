import { closeSync, constants } from 'node:fs'
import { join } from 'node:path'
import { openPrivateSync } from '../../platform/private-files.ts'
import { diskError } from '../disk-error.ts'
import { inUse } from './in-use.ts'
import { loadKernelLocks } from './kernel-locks.ts'

const { O_CREAT, O_RDONLY, O_RDWR } = constants

/**
 * Locks the directory itself, which holds even if its `lock` file is removed or replaced. Then also locks that file,
 * because earlier releases of Dure lock only the file. Returns a function that releases both locks.
 */
export async function lockOnPosix(directory: string): Promise<() => void> {
  const { lockFile, lockDirectory } = await loadKernelLocks(directory)
  const held: number[] = []
  const unlock = (): void => {
    for (const descriptor of held.splice(0)) closeSync(descriptor)
  }
  const hold = (path: string, flags: number, lock: (descriptor: number) => void): void => {
    const descriptor = openPrivateSync(path, flags)
    held.push(descriptor)
    lock(descriptor)
  }
  let path = directory
  try {
    hold(path, O_RDONLY, lockDirectory)
    path = join(directory, 'lock')
    hold(path, O_RDWR | O_CREAT, lockFile)
    return unlock
  } catch (thrown) {
    unlock()
    const error = thrown as NodeJS.ErrnoException
    throw error.code === 'EAGAIN' ? inUse(directory, error) : diskError('lock', path, error)
  }
}
