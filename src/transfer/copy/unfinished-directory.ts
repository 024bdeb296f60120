import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { restoredPositions, tablesKey } from '../../cluster/node/backup/seed-directory.ts'
import type { RestoreTarget } from '../../cluster/node/backup/seed-keyspaces.ts'
import { UNFINISHED_RESTORE } from '../../cluster/storage/identity/unfinished-restore.ts'
import { DureError } from '../../foundation/errors.ts'
import { removeSync, renameSync } from '../../runtime/node/platform/files.ts'
import { writePrivateFileSync } from '../../runtime/node/platform/private-files.ts'
import { isRunning } from '../../runtime/node/platform/processes.ts'
import { removeMoved, requireEmpty } from '../backup/create-store.ts'
import type { DirectoryTarget } from './target.ts'

// While `dure copy` writes a directory, its output is in the subdirectory `unfinished-restore`. This module manages the
// bookkeeping files there that let an interrupted copy be resumed.

/** The file that holds the id of the copying process. It is emptied once that process has stopped copying. */
const OWNER_NAME = 'copy.pid'
/**
 * The file that records which Raft groups the written tables hold (a `Layout`), to decide whether they can be resumed.
 */
const LAYOUT_NAME = 'copy.json'

interface Layout {
  /**
   * A string that describes which Raft groups each node holds. Two copy attempts are compatible only if it is equal.
   */
  readonly groups: string
  /** The Raft log index at which each group's data was copied. */
  readonly indexes: readonly number[]
}

const ownerFileOf = ({ path }: DirectoryTarget): string => join(path, UNFINISHED_RESTORE, OWNER_NAME)

function ownerOf(target: DirectoryTarget): number | undefined {
  const file = ownerFileOf(target)
  return existsSync(file) ? Number(readFileSync(file, 'utf8')) : undefined
}

/**
 * Checks that a copy may write to the target directory. It must be empty (see `requireEmpty` for the errors), or hold
 * an unfinished copy whose process has ended. Throws `invalid` if that process is still running.
 */
export function requireAvailable(target: DirectoryTarget): void {
  const pid = ownerOf(target)
  if (pid === undefined) return requireEmpty(target.path, 'copy')
  if (pid > 0 && pid !== process.pid && isRunning(pid)) {
    const advice = `wait for it to end. If that process is not dure copy, empty the file ${ownerFileOf(target)}`
    throw new DureError('invalid', `process ${pid} is copying into ${target.name}: ${advice}`)
  }
}

/**
 * Marks the directory as being written by this process, and keeps or deletes the storage tables of an interrupted
 * attempt. The tables are kept if they hold the same Raft groups at log indexes no higher than this attempt needs,
 * because a log index cannot be lowered. Outdated rows in them are corrected later by `ResumingSeeder`.
 */
export function beginAttempt(staging: string, nodes: readonly RestoreTarget[]): void {
  writePrivateFileSync(join(staging, OWNER_NAME), String(process.pid))
  const file = join(staging, LAYOUT_NAME)
  const layout = layoutOf(nodes)
  const earlier: Layout | undefined = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined
  // Remove any node directories that an earlier attempt had already moved out of `staging` when it was killed.
  removeMoved(dirname(staging))
  if (earlier?.groups !== layout.groups || earlier.indexes.some((index, i) => index > layout.indexes[i]!)) {
    // Remove the layout file first, so that partly removed tables are never resumed after a crash.
    removeSync(file)
    removeAllBut(staging, OWNER_NAME)
  }
  writePrivateFileSync(`${file}.new`, JSON.stringify(layout))
  renameSync(`${file}.new`, file)
}

/**
 * Clears this process's id from the PID file of an unfinished copy. Otherwise the copy would appear to be still running
 * once the operating system reused that id.
 */
export function endAttempt(target: DirectoryTarget): void {
  if (ownerOf(target) === process.pid) writePrivateFileSync(ownerFileOf(target), '')
}

function layoutOf(nodes: readonly RestoreTarget[]): Layout {
  const positions = nodes.map(({ header, nodes, node }) => restoredPositions(header, nodes, node))
  return {
    groups: nodes.map((node, i) => `${tablesKey(node)}: ${[...positions[i]!.keys()]}`).join('; '),
    indexes: positions.flatMap((groups) => [...groups.values()].map(({ index }) => index)),
  }
}

function removeAllBut(directory: string, kept: string): void {
  for (const name of readdirSync(directory)) if (name !== kept) removeSync(join(directory, name))
}
