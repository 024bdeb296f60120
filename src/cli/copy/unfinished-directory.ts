import { existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { restoredPositions, tablesKey } from '../../cluster/node/backup/seed-directory.ts'
import type { RestoreTarget } from '../../cluster/node/backup/seed-keyspaces.ts'
import { UNFINISHED_RESTORE } from '../../cluster/storage/identity/unfinished-restore.ts'
import { DureError } from '../../foundation/errors.ts'
import { requireEmpty } from '../backup/create-store.ts'
import type { DirectoryTarget } from './target-options.ts'

// The files that `dure copy` keeps in `unfinished-restore`, beside the tables.

/** The id of the copying process. Empty once that process has stopped copying. */
const OWNER_NAME = 'copy.pid'
/** The `Layout` of the tables. */
const LAYOUT_NAME = 'copy.json'

interface Layout {
  /** For each node, its `tablesKey` and its groups. */
  readonly groups: string
  /** The log index of each of those groups. */
  readonly indexes: readonly number[]
}

const ownerFileOf = ({ path }: DirectoryTarget): string => join(path, UNFINISHED_RESTORE, OWNER_NAME)

function ownerOf(target: DirectoryTarget): number | undefined {
  const file = ownerFileOf(target)
  return existsSync(file) ? Number(readFileSync(file, 'utf8')) : undefined
}

/** Errors: those of `requireEmpty` unless the directory holds an unfinished copy; `invalid` if that copy is still running. */
export function requireAvailable(target: DirectoryTarget): void {
  const pid = ownerOf(target)
  if (pid === undefined) return requireEmpty(target.path, 'copy')
  if (pid > 0 && pid !== process.pid && isRunning(pid)) {
    const advice = `wait for it to end. If that process is not dure copy, empty the file ${ownerFileOf(target)}`
    throw new DureError('invalid', `process ${pid} is copying into ${target.name}: ${advice}`)
  }
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

/**
 * Claims the directory. An earlier attempt's tables are kept if they have the same groups, and none is at a later
 * position, since the position of a table never goes back. Their rows need no check: `ResumingSeeder` corrects them.
 */
export function beginAttempt(staging: string, nodes: readonly RestoreTarget[]): void {
  writeFileSync(join(staging, OWNER_NAME), String(process.pid), { flush: true })
  const file = join(staging, LAYOUT_NAME)
  const layout = layoutOf(nodes)
  const earlier: Layout | undefined = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined
  // An attempt that was killed in its last step has moved some nodes out of `staging`.
  removeAllBut(dirname(staging), UNFINISHED_RESTORE)
  if (earlier?.groups !== layout.groups || earlier.indexes.some((index, i) => index > layout.indexes[i]!)) {
    // Remove the layout file first, so that partly removed tables are never resumed after a crash.
    rmSync(file, { force: true })
    removeAllBut(staging, OWNER_NAME)
  }
  writeFileSync(`${file}.new`, JSON.stringify(layout), { flush: true })
  renameSync(`${file}.new`, file)
}

/** Releases the claim on an unfinished directory, because the system may later reuse this process's id. */
export function endAttempt(target: DirectoryTarget): void {
  if (ownerOf(target) === process.pid) writeFileSync(ownerFileOf(target), '')
}

function layoutOf(nodes: readonly RestoreTarget[]): Layout {
  const positions = nodes.map(({ header, nodes, node }) => restoredPositions(header, nodes, node))
  return {
    groups: nodes.map((node, i) => `${tablesKey(node)}: ${[...positions[i]!.keys()]}`).join('; '),
    indexes: positions.flatMap((groups) => [...groups.values()].map(({ index }) => index)),
  }
}

function removeAllBut(directory: string, kept: string): void {
  for (const name of readdirSync(directory))
    if (name !== kept) rmSync(join(directory, name), { recursive: true, force: true })
}
