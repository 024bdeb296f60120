import { closeSync, constants } from 'node:fs'
import { join } from 'node:path'
import type { DatabaseSync } from 'node:sqlite'
import { openPrivateSync } from '../../platform/private-files.ts'
import { diskError } from '../disk-error.ts'
import { inUse } from './in-use.ts'

const SQLITE_BUSY = 5

/**
 * Locks a directory by holding an exclusive SQLite transaction, which writes nothing, on its `lock` file. On Windows
 * this lock belongs to the open file handle, not the process, and prevents removing or replacing the file. Returns a
 * function that releases the lock.
 */
export async function lockOnWindows(directory: string): Promise<() => void> {
  const path = join(directory, 'lock')
  const sqlite = await import('node:sqlite')
  try {
    // This also checks for write access: SQLite would open a read-only file, and its lock would then exclude no one.
    closeSync(openPrivateSync(path, constants.O_RDWR | constants.O_CREAT))
  } catch (thrown) {
    const error = thrown as NodeJS.ErrnoException
    throw error.code === 'EBUSY' ? inUse(directory, error) : diskError('lock', path, error)
  }
  let database: DatabaseSync | undefined
  try {
    database = new sqlite.DatabaseSync(path)
    database.exec('PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE')
  } catch (thrown) {
    database?.close()
    const error = thrown as Error & { errcode?: number }
    throw error.errcode === SQLITE_BUSY ? inUse(directory, error) : diskError('lock', path, error)
  }
  const held = database
  return () => held.close()
}
