import { type StatsFs, statfsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { RootDatabase } from 'lmdb'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { nativePackage } from '../../../../runtime/node/native-package.ts'
import { syncDirectorySync } from '../../../../runtime/node/platform/files.ts'
import { makePrivateDirectorySync, privateFileMode } from '../../../../runtime/node/platform/private-files.ts'
import { REPLACE_NODE } from '../../identity/replace-node.ts'
import type { DiskSpace } from '../table.ts'
import { FORMAT_KEY } from './key.ts'

export type Database = RootDatabase<Uint8Array, Uint8Array>

/**
 * The size of LMDB's memory map. It takes address space, not disk space: the file is only as large as its rows need.
 * LMDB can grow the map only while no thread has a transaction, so it starts large.
 */
const MAP_BYTES = 256 * 2 ** 30

const FORMAT = 1

/** Makes lmdb start a batch only in the event-loop iteration after it is complete, which `writeBatch` relies on. */
const WHOLE_BATCHES = {
  eventTurnBatching: false,
  txnStartThreshold: Number.POSITIVE_INFINITY,
  batchStartThreshold: Number.POSITIVE_INFINITY,
}

/**
 * Opens the LMDB database. `overlappingSync: false` makes a commit return only after it is synced to disk. The cache of
 * decoded values is off: rows are raw bytes with our own checksums, so it would only cost memory.
 */
export function openDatabase(directory: string): Database {
  const { open } = nativePackage('lmdb') as typeof import('lmdb')
  // lmdb passes this option to `mdb_env_open`, but its types do not declare it.
  const mode = { permissionsMode: privateFileMode(join(directory, 'data.mdb')) }
  return open<Uint8Array, Uint8Array>({
    path: directory,
    noSubdir: false,
    keyEncoding: 'binary',
    encoding: 'binary',
    cache: false,
    overlappingSync: false,
    mapSize: MAP_BYTES,
    maxReaders: 1_024,
    ...WHOLE_BATCHES,
    ...mode,
  })
}

/** Opens or creates the environment, and checks its format. Throws a `DureError`. */
export function openEnvironment(directory: string): Database {
  let database: Database | undefined
  try {
    makePrivateDirectorySync(directory)
    database = openDatabase(directory)
    const found = database.get(FORMAT_KEY)
    if (found === undefined) database.putSync(FORMAT_KEY, utf8(String(FORMAT)))
    else checkFormat(directory, text(found))
    // Sync the directories, because LMDB syncs the contents of its files but not their directory entries.
    syncDirectorySync(directory)
    syncDirectorySync(dirname(directory))
    return database
  } catch (error) {
    void database?.close()
    throw error instanceof DureError ? error : tableError(directory, error as Error)
  }
}

type PageCounts = Record<
  'pageSize' | 'lastPageNumber' | 'treeBranchPageCount' | 'treeLeafPageCount' | 'overflowPages',
  number
>

/** Free pages of the database file make up at most half of the free space, because logs cannot use them. */
export function diskSpaceOf(database: Database, directory: string): DiskSpace | undefined {
  let disk: StatsFs
  try {
    disk = statfsSync(directory)
  } catch {
    // Not every file system reports its size. If the disk is faulty, the next write reports that.
    return undefined
  }
  if (disk.blocks === 0) return undefined
  const diskBytes = disk.bavail * disk.bsize
  const pages = database.getStats() as PageCounts
  const used = pages.treeBranchPageCount + pages.treeLeafPageCount + pages.overflowPages
  const deletedBytes = (pages.lastPageNumber - used) * pages.pageSize
  return {
    freeBytes: diskBytes + Math.min(diskBytes, deletedBytes),
    reusableBytes: Math.max(0, deletedBytes - diskBytes),
    sizeBytes: disk.blocks * disk.bsize,
    tablesBytes: used * pages.pageSize,
  }
}

function checkFormat(directory: string, found: string): void {
  if (found === String(FORMAT)) return
  throw new DureError(
    'data-directory',
    `the tables in ${directory} have format ${found}, but this version of Dure reads ${FORMAT}: start the version that wrote them, or a later one`,
  )
}

/** The error codes for no space, file too large and quota exceeded. Node reports names, and LMDB reports numbers. */
const fullCodes: readonly unknown[] = ['ENOSPC', 'EFBIG', 'EDQUOT', 28, 27, 122]

/** Converts an error of LMDB or the operating system to a `DureError` with advice. */
export function tableError(
  directory: string,
  cause: { readonly message: string; readonly code?: unknown },
): DureError {
  const { message } = cause
  if (message.includes('MDB_MAP_FULL')) {
    return new DureError(
      'disk',
      `the tables in ${directory} need more address space than this process may have: raise its limit (${message})`,
      { cause },
    )
  }
  if (/MDB_(INVALID|CORRUPTED|PAGE_NOTFOUND|PANIC|VERSION_MISMATCH)/.test(message)) {
    return new DureError(
      'corrupt',
      `the tables in ${directory} are damaged (${message}): stop this node, and ${REPLACE_NODE}`,
      { cause },
    )
  }
  if (
    /ENOSPC|EFBIG|EDQUOT|No space left|File too large|quota/i.test(message) ||
    fullCodes.includes(cause.code)
  ) {
    return new DureError(
      'disk',
      `cannot write the tables in ${directory}: no space is left; free some, then restart`,
      { cause },
    )
  }
  // LMDB also reports EIO for a partial write, as happens on a full disk. glibc and musl word it differently.
  if (/EIO|Input\/output error|I\/O error/i.test(message)) {
    return new DureError(
      'disk',
      `cannot write the tables in ${directory}: the disk failed or is full (${message}); check its space and its health, then restart`,
      { cause },
    )
  }
  if (/EROFS|EACCES|EPERM|Read-only|Permission denied/i.test(message)) {
    return new DureError(
      'disk',
      `cannot write the tables in ${directory}: this process has no write permission; check the mount and the owner (${message})`,
      { cause },
    )
  }
  return new DureError('disk', `cannot use the tables in ${directory}: ${message}`, { cause })
}
