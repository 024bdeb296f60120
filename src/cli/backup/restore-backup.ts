import {
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmdirSync,
  rmSync,
} from 'node:fs'
import { cp } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { type BackupSummary, readBackup, verifyBackup } from '../../cluster/node/backup/file/read-backup.ts'
import type { Paused } from '../../cluster/node/backup/isolation.ts'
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
import { newClusterId, writeClusterFile } from '../cluster/cluster-file.ts'
import { layoutOf } from '../cluster/layout.ts'

export interface RestoreOptions {
  readonly file: string
  /** Must be empty or not exist. */
  readonly into: string
  /** `embedded` for a directory that `open({ directory })` opens; otherwise a cluster for `dure up --directory`. */
  readonly shape: 'embedded' | { readonly nodes: number; readonly basePort: number | undefined }
  /** The passphrase of a sealed backup. */
  readonly passphrase?: string | undefined
  readonly signal: AbortSignal
  readonly onVerified: (found: BackupSummary) => void
  /**
   * Called if the disk fails or fills up during the restore. The partial output has been removed, and the process
   * must exit.
   */
  readonly onDiskFailure: (error: Error) => void
}

export interface Restored extends BackupSummary {
  readonly clusterId: string
  readonly position: TablePosition
  readonly paused: Paused
}

/**
 * Creates the data directory of a new cluster from a backup, which is fully verified before anything is written. The
 * new cluster has its own id, so it rejects the nodes, clients and cursors of the original.
 *
 * 1. `unfinished-restore` is created in the directory. No node starts on the directory while it exists.
 * 2. The log, identity and tables of each node are created inside it.
 * 3. The nodes' directories are moved into place, `cluster.json` is written, and `unfinished-restore` is removed.
 *
 * Errors: those of reading a backup; `invalid` if the directory is not empty, `data-directory` if an earlier restore
 * did not finish, `disk`, `aborted`. An error leaves nothing behind. After a crash, every later start is refused with
 * a message that names the unfinished restore.
 */
export async function restoreBackup(options: RestoreOptions): Promise<Restored> {
  const { file, into, shape, signal, passphrase } = options
  requireEmpty(into)
  const found = await verifyBackup(file, signal, passphrase)
  options.onVerified(found)
  const isNew = !existsSync(into)
  try {
    return { ...found, ...(await restore(options, found.header)) }
  } catch (error) {
    cleanUp(into, isNew)
    throw error
  }

  function restore(
    given: RestoreOptions,
    header: BackupHeader,
  ): Promise<Pick<Restored, 'clusterId' | 'position' | 'paused'>> {
    // An error on the table's thread has no caller to reject, so clean up and let the process exit.
    const abort = (error: Error): void => {
      cleanUp(into, isNew)
      given.onDiskFailure(error)
    }
    return shape === 'embedded'
      ? restoreEmbedded(given, header, abort)
      : restoreCluster(given, shape, header, abort)
  }
}

async function restoreCluster(
  { file, into, signal, passphrase }: RestoreOptions,
  { nodes, basePort }: { readonly nodes: number; readonly basePort: number | undefined },
  header: BackupHeader,
  abort: (error: Error) => void,
): Promise<Pick<Restored, 'clusterId' | 'position' | 'paused'>> {
  const clusterId = newClusterId()
  const ids = Array.from({ length: nodes }, (_, i) => nodeId(i + 1))
  const staging = makeStaging(into)
  /** For each set of groups, the directory in which its tables were first created. */
  const made = new Map<string, string>()
  let paused: Paused | undefined
  for (const id of ids) {
    signal.throwIfAborted()
    const places = restoredPositions(header, ids, id)
    const node = join(staging, `node-${id}`)
    await makeNode(node, { clusterId, id, places })
    const target = { header, clusterId, nodes: ids, node: id }
    const groups = tablesKey(target)
    const same = made.get(groups)
    // Tables do not record their node, so nodes with the same groups can share a copy.
    if (same !== undefined) await copyTables(same, join(node, 'tables'))
    else paused = await makeTables(join(node, 'tables'), target, readBackup(file, signal, passphrase), abort)
    made.set(groups, join(node, 'tables'))
  }
  const position = restoredPositions(header, ids, ids[0]!).get(groupId(0))!
  for (const id of ids) move(join(staging, `node-${id}`), into)
  syncName(into)
  writeClusterFile(into, { format: 1, clusterId, ...layoutOf(nodes, basePort), initialized: ids })
  finish(staging, into)
  return { clusterId, position, paused: paused! }
}

async function restoreEmbedded(
  { file, into, signal, passphrase }: RestoreOptions,
  header: BackupHeader,
  abort: (error: Error) => void,
): Promise<Pick<Restored, 'clusterId' | 'position' | 'paused'>> {
  const id = nodeId(1)
  const clusterId = embeddedClusterId(newClusterId())
  const places = restoredPositions(header, [id], id)
  const staging = makeStaging(into)
  await makeNode(join(staging, 'node'), { clusterId, id, places })
  const target = { header, clusterId, nodes: [id], node: id }
  const paused = await makeTables(
    join(staging, 'node', 'tables'),
    target,
    readBackup(file, signal, passphrase),
    abort,
  )
  for (const name of ['log', 'tables', 'identity']) move(join(staging, 'node', name), into)
  rmSync(join(staging, 'node'), { recursive: true })
  finish(staging, into)
  return { clusterId, position: places.get(groupId(0))!, paused }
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

function makeTables(
  directory: string,
  target: RestoreTarget,
  chunks: AsyncIterable<readonly Row[]>,
  abort: (error: Error) => void,
): Promise<Paused> {
  return seedTables((done) => openLmdbTables({ directory, abort }, done), target, chunks)
}

async function copyTables(from: string, to: string): Promise<void> {
  // Uses copy-on-write where the file system supports it. LMDB's lock file is specific to the processes that have it
  // open.
  await cp(from, to, {
    recursive: true,
    mode: constants.COPYFILE_FICLONE,
    filter: (path) => basename(path) !== 'lock.mdb',
  })
  for (const name of readdirSync(to)) syncName(join(to, name))
  syncName(to)
  syncName(dirname(to))
}

function requireEmpty(into: string): void {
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
    `${into} is not empty (${some}): a restore creates a new cluster and never overwrites one; name a directory that is empty or does not exist`,
  )
}

function makeStaging(into: string): string {
  const staging = join(into, UNFINISHED_RESTORE)
  try {
    mkdirSync(staging, { recursive: true })
  } catch (cause) {
    const advice = 'choose a writable directory'
    throw new DureError('disk', `${into} cannot be written (${(cause as Error).message}): ${advice}`, {
      cause,
    })
  }
  syncName(into)
  syncName(dirname(into))
  return staging
}

function move(path: string, into: string): void {
  renameSync(path, join(into, basename(path)))
}

function finish(staging: string, into: string): void {
  syncName(into)
  rmdirSync(staging)
  syncName(into)
}

/** Safe to delete everything: the directory was empty when the restore started. */
function cleanUp(into: string, isNew: boolean): void {
  if (isNew) return rmSync(into, { recursive: true, force: true })
  for (const name of readdirSync(into)) rmSync(join(into, name), { recursive: true, force: true })
}

/** Calls fsync on a file or a directory. */
function syncName(path: string): void {
  // Windows cannot fsync a directory.
  if (process.platform === 'win32') return
  const descriptor = openSync(path, 'r')
  try {
    fsyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}
