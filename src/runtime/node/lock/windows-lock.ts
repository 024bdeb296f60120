import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import type { DatabaseSync } from 'node:sqlite'
import { DiskError } from '../../disk.ts'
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
  try {
    // Check for write access first: SQLite would also open a read-only file, and its lock would then exclude no one.
    closeSync(openSync(path, 'a'))
  } catch (error) {
    throw diskError('lock', path, error as NodeJS.ErrnoException)
  }
  const { DatabaseSync } = await loadSqlite(path)
  let database: DatabaseSync | undefined
  try {
    database = new DatabaseSync(path)
    database.exec('PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE')
  } catch (thrown) {
    database?.close()
    const error = thrown as Error & { errcode?: number }
    throw error.errcode === SQLITE_BUSY ? inUse(directory, error) : diskError('lock', path, error)
  }
  const held = database
  return () => held.close()
}

async function loadSqlite(path: string): Promise<typeof import('node:sqlite')> {
  const { emitWarning } = process
  try {
    // Some Node versions warn that `node:sqlite` is experimental. Only SQLite's locking is used, which is stable.
    process.emitWarning = ((...args: Parameters<typeof emitWarning>) => {
      if (!String(args[0]).startsWith('SQLite is an experimental')) emitWarning.apply(process, args)
    }) as typeof emitWarning
    return await import('node:sqlite')
  } catch (cause) {
    throw new DiskError(
      'failed',
      path,
      `cannot lock ${path}: this Node (${process.version}) comes without node:sqlite; use Node 22.13 or newer`,
      cause,
    )
  } finally {
    process.emitWarning = emitWarning
  }
}
