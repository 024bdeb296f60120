import { constants, existsSync, readdirSync, rmdirSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { newClusterId, writeClusterFile } from '../../cluster/local/cluster-file.ts'
import { layoutOf } from '../../cluster/local/layout.ts'
import type { Paused, Purpose } from '../../cluster/node/backup/isolation.ts'
import {
  type RestoredPositions,
  restoredPositions,
  seedLog,
  seedTables,
  tablesKey,
} from '../../cluster/node/backup/seed-directory.ts'
import type { RestoreTarget } from '../../cluster/node/backup/seed-keyspaces.ts'
import { embeddedClusterId } from '../../cluster/node/host/open-directory.ts'
import { UNFINISHED_RESTORE, unfinishedRestore } from '../../cluster/storage/identity/unfinished-restore.ts'
import type { BackupHeader } from '../../cluster/storage/snapshot/backup-format.ts'
import { openLmdbTables } from '../../cluster/storage/table/lmdb/lmdb-table-store.ts'
import type { Row, TablePosition } from '../../cluster/storage/table/table.ts'
import { tcpFraming } from '../../cluster/wire/frame/tcp-framing.ts'
import { DureError } from '../../foundation/errors.ts'
import { groupId, type NodeId, nodeId } from '../../foundation/ids.ts'
import { createNodeRuntime } from '../../runtime/node/node-runtime.ts'
import { removeSync, renameSync, syncDirectorySync, syncFileSync } from '../../runtime/node/platform/files.ts'
import { makePrivateDirectorySync } from '../../runtime/node/platform/private-files.ts'

/**
 * The error codes after which the partly written store is deleted, even if `resume` is set. After `corrupt` or
 * `comparison-failed` it cannot be resumed, and after `disk` its space must be freed.
 */
const FINAL_ERRORS: ReadonlySet<string> = new Set(['corrupt', 'comparison-failed', 'disk'])

/** The kind of store to create: `embedded` for `open({ directory })`, or a local cluster for `dure up --directory`. */
export type StoreShape = 'embedded' | { readonly nodes: number; readonly basePort: number | undefined }

export interface CreateOptions {
  /**
   * The directory to create the store in. It must be empty or not exist; with `resume`, it may hold an unfinished
   * attempt.
   */
  readonly into: string
  readonly shape: StoreShape
  readonly purpose: Purpose
  readonly header: BackupHeader
  /** Yields the backup rows for a node. If several nodes hold the same Raft groups, it is called only for the first. */
  readonly chunks: (node: RestoreTarget) => AsyncIterable<readonly Row[]>
  readonly lacksExpiryIndex?: boolean
  readonly signal: AbortSignal
  /** If set, an interrupted attempt keeps its tables, and the next attempt resumes writing to them. */
  readonly resume?: {
    /** Called synchronously before anything is written. It must remove the tables that cannot be resumed. */
    readonly prepare: (staging: string, nodes: readonly RestoreTarget[]) => void
    /** Called for each row that an earlier attempt has already written, and that is therefore skipped. */
    readonly onKept: (row: Row) => void
  }
  /** Verifies a node's storage tables after they have been written and closed. */
  readonly verify?: (node: RestoreTarget, tables: string, abort: (error: Error) => void) => Promise<void>
  /** Runs as the last step before the directory becomes usable. */
  readonly beforeFinish?: () => Promise<void>
  /** Called if the disk fails or fills up. The partial output has been removed, and the process must exit. */
  readonly onDiskFailure: (error: Error) => void
}

export interface CreatedStore {
  readonly clusterId: string
  readonly position: TablePosition
  readonly paused: Paused
}

/**
 * Creates the data directory of a new cluster from the rows of a backup. The new cluster has its own id, so it rejects
 * the nodes, clients and cursors of the original.
 *
 * 1. The subdirectory `unfinished-restore` is created. While it exists, nodes refuse to start.
 * 2. The tables of each node are created inside it. Once all are verified, each node gets its log and identity.
 * 3. The nodes' directories are moved into place, `cluster.json` is written, and `unfinished-restore` is removed.
 *
 * Errors: `disk`, `aborted`, and those of the callbacks. An error leaves nothing behind, unless `resume` can continue
 * after it. In that case, and after a crash, nodes refuse to start with a message that names the unfinished restore.
 */
export async function createStore(options: CreateOptions): Promise<CreatedStore> {
  const { into } = options
  // Check again that the directory is empty: the caller may have checked long ago, and the cleanup after an error
  // would remove a store in it.
  if (options.resume === undefined) requireEmpty(into, options.purpose)
  const isNew = !existsSync(into)
  // Handles an error on the storage engine's background thread. There is no promise to reject, so remove the partial
  // output and call `onDiskFailure`, which ends the process.
  const abort = (error: Error): void => {
    try {
      cleanUp(into, isNew)
    } finally {
      // On Windows the cleanup fails, because the tables are still open. Nodes refuse to start on what remains.
      options.onDiskFailure(error)
    }
  }
  try {
    return await create(options, abort)
  } catch (error) {
    const isFinal = error instanceof DureError && FINAL_ERRORS.has(error.code)
    if (options.resume === undefined || isFinal) cleanUp(into, isNew)
    throw error
  }
}

async function create(options: CreateOptions, abort: (error: Error) => void): Promise<CreatedStore> {
  const { into, shape, header, signal } = options
  const clusterId = shape === 'embedded' ? embeddedClusterId(newClusterId()) : newClusterId()
  const ids = Array.from({ length: shape === 'embedded' ? 1 : shape.nodes }, (_, i) => nodeId(i + 1))
  const staging = makeStaging(into)
  const targets = ids.map((node): RestoreTarget => ({ header, clusterId, nodes: ids, node }))
  const tablesOf = (id: NodeId): string => join(staging, `tables-${id}`)
  options.resume?.prepare(staging, targets)
  /** Maps each set of Raft groups to the directory in which its storage tables have already been written. */
  const made = new Map<string, string>()
  let paused: Paused | undefined
  for (const target of targets) {
    signal.throwIfAborted()
    const directory = tablesOf(target.node)
    const same = made.get(tablesKey(target))
    // Storage tables do not record which node owns them, so a node that holds the same Raft groups as an earlier node
    // gets a copy of that node's files.
    if (same !== undefined) await copyTables(same, directory)
    else
      paused = await seedTables(
        (done) => openLmdbTables({ directory, abort }, done),
        target,
        options.chunks(target),
        options,
      )
    made.set(tablesKey(target), directory)
    await options.verify?.(target, directory, abort)
  }
  await options.beforeFinish?.()
  for (const id of ids) {
    const directory = join(staging, `node-${id}`)
    removeSync(directory)
    await makeNode(directory, { clusterId, id, places: restoredPositions(header, ids, id) })
    renameSync(tablesOf(id), join(directory, 'tables'))
    syncDirectorySync(directory)
  }
  if (shape === 'embedded') {
    for (const name of ['log', 'tables', 'identity']) move(join(staging, 'node-1', name), into)
  } else {
    for (const id of ids) move(join(staging, `node-${id}`), into)
    syncDirectorySync(into)
    writeClusterFile(into, {
      format: 1,
      clusterId,
      ...layoutOf(shape.nodes, shape.basePort),
      initialized: ids,
    })
  }
  finish(staging, into)
  return { clusterId, position: restoredPositions(header, ids, ids[0]!).get(groupId(0))!, paused: paused! }
}

async function makeNode(
  directory: string,
  { clusterId, id, places }: { clusterId: string; id: NodeId; places: RestoredPositions },
): Promise<void> {
  const network = { framing: tcpFraming, clusterId, nodeId: id }
  const runtime = await createNodeRuntime({ directory, network })
  try {
    await seedLog(runtime, { clusterId, nodeId: id, places })
  } finally {
    await runtime.close()
  }
}

async function copyTables(from: string, to: string): Promise<void> {
  // Remove the destination first, because an interrupted attempt may have left a partly copied file.
  removeSync(to)
  // Copy the tables, with copy-on-write where the file system supports it. Skip LMDB's lock file, which is specific to
  // the processes that have the database open.
  await cp(from, to, {
    recursive: true,
    mode: constants.COPYFILE_FICLONE,
    filter: (path) => basename(path) !== 'lock.mdb',
  })
  for (const name of readdirSync(to)) syncFileSync(join(to, name))
  syncDirectorySync(to)
  syncDirectorySync(dirname(to))
}

/**
 * Checks that the target directory is empty. Throws `invalid` if it is not, and `data-directory` if it holds an
 * unfinished restore.
 */
export function requireEmpty(into: string, purpose: Purpose): void {
  let names: string[]
  try {
    names = readdirSync(into)
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    if (code === 'ENOENT') return
    const found = code === 'ENOTDIR' ? 'is a file' : `cannot be read (${message})`
    throw new DureError('invalid', `${into} ${found}: name a directory that is empty or does not exist`, {
      cause,
    })
  }
  if (names.includes(UNFINISHED_RESTORE)) throw new DureError('data-directory', unfinishedRestore(into))
  if (names.length === 0) return
  const some = names.slice(0, 3).join(', ') + (names.length > 3 ? ', …' : '')
  throw new DureError(
    'invalid',
    `${into} is not empty (${some}): a ${purpose} creates a new store and never overwrites one; name a directory that is empty or does not exist`,
  )
}

function makeStaging(into: string): string {
  const staging = join(into, UNFINISHED_RESTORE)
  try {
    makePrivateDirectorySync(into)
    makePrivateDirectorySync(staging)
  } catch (cause) {
    const advice = 'choose a writable directory'
    throw new DureError('disk', `${into} cannot be written (${(cause as Error).message}): ${advice}`, {
      cause,
    })
  }
  syncDirectorySync(into)
  syncDirectorySync(dirname(into))
  return staging
}

function move(path: string, into: string): void {
  renameSync(path, join(into, basename(path)))
}

function finish(staging: string, into: string): void {
  syncDirectorySync(into)
  removeSync(staging)
  syncDirectorySync(into)
}

/** Removes what a failed restore has written. Files that others have put into the directory since it started remain. */
function cleanUp(into: string, isNew: boolean): void {
  if (!existsSync(into)) return
  removeMoved(into)
  removeSync(join(into, UNFINISHED_RESTORE))
  if (isNew && readdirSync(into).length === 0) rmdirSync(into)
}

/** Removes the parts of a store that an unfinished attempt has already moved into place. */
export function removeMoved(into: string): void {
  for (const name of readdirSync(into))
    if (/^(log|tables|identity|node-\d+|cluster\.json(\.new)?)$/.test(name)) removeSync(join(into, name))
}
