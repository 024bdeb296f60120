import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { belongsToLease, internalSpaceOf } from '../../cluster/node/backup/portable-rows.ts'
import { QUORUM_REPLICAS_GROUP } from '../../cluster/node/backup/recovery/recover.ts'
import { restoredPositions, tablesKey } from '../../cluster/node/backup/seed-directory.ts'
import { keepsReplica, type RestoreTarget } from '../../cluster/node/backup/seed-keyspaces.ts'
import { space, userSpaceEnd } from '../../cluster/node/state-machine/row.ts'
import { UNFINISHED_RESTORE } from '../../cluster/storage/identity/unfinished-restore.ts'
import { rowOfGroup } from '../../cluster/storage/snapshot/partition-rows.ts'
import { openLmdbTables } from '../../cluster/storage/table/lmdb/lmdb-table-store.ts'
import type { Row, TableStore } from '../../cluster/storage/table/table.ts'
import { DureError } from '../../foundation/errors.ts'
import { cleanUp, createStore, requireEmpty } from '../backup/create-store.ts'
import { Checksum } from './checksum.ts'
import type { Sink, Transfer, Transferred } from './sink.ts'
import { isApplicationRow } from './survey.ts'
import type { DirectoryTarget } from './target-options.ts'

/** A file in the staging directory, with the id of the copying process. */
const OWNER_NAME = 'copy.pid'
/** A long scan lets signals and the progress line through after this many rows. */
const SCAN_STEP_ROWS = 10_000

/** A directory can hold everything. What a killed copy has left in it is removed. */
export function openDirectoryTarget(target: DirectoryTarget, onDiskFailure: (error: Error) => void): Sink {
  const ownerFile = join(target.path, UNFINISHED_RESTORE, OWNER_NAME)
  if (existsSync(ownerFile)) {
    const pid = Number(readFileSync(ownerFile, 'utf8'))
    if (pid > 0 && pid !== process.pid && isRunning(pid))
      throw new DureError('invalid', `process ${pid} is copying into ${target.name}: wait for it to end`)
    cleanUp(target.path, false)
  }
  requireEmpty(target.path, 'copy')
  return { check() {}, fill: (transfer) => fill(target, transfer, onDiskFailure), close: async () => {} }
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

async function fill(
  { path: into, shape, name }: DirectoryTarget,
  transfer: Transfer,
  onDiskFailure: (error: Error) => void,
): Promise<Transferred> {
  const { snapshot, signal, onProgress, purpose, beforeFinish } = transfer
  /** By `tablesKey`. */
  const expected = new Map<string, Checksum>()
  let verified: Checksum | undefined
  const stepOn = (step: string, { node }: RestoreTarget): string =>
    shape === 'embedded' ? step : `${step} node ${node}`
  const { position, paused } = await createStore({
    ...{ into, shape, signal, purpose, onDiskFailure, beforeFinish },
    header: snapshot.header,
    lacksExpiryIndex: snapshot.isConverted,
    note: { name: OWNER_NAME, text: String(process.pid) },
    async *chunks(node) {
      const checksum = new Checksum()
      expected.set(tablesKey(node), checksum)
      const groups = restoredPositions(node.header, node.nodes, node.node)
      for await (const chunk of snapshot.chunks()) {
        signal.throwIfAborted()
        const rows = chunk.filter((row) => !belongsToLease(row))
        for (const { group, row } of rows.map(rowOfGroup)) {
          if (!groups.has(group) || !isVerified(row)) continue
          if (group !== QUORUM_REPLICAS_GROUP || keepsReplica(node, row.key.subarray(1)))
            checksum.add(row.key, row.value, group)
        }
        onProgress(stepOn('writing', node), checksum.rows)
        yield rows
      }
    },
    async verify(node, directory, abort) {
      const found = await readBack(node, { directory, abort }, (rows) => {
        signal.throwIfAborted()
        onProgress(stepOn('verifying', node), rows)
      })
      expected.get(tablesKey(node))!.requireEqual(found, name)
      verified ??= found
    },
  })
  return { verified: verified!, resumedRows: 0, counter: position.index, paused, leftBehind: [] }
}

/** `Isolation` drops the registrations of service instances, including those with a TTL. */
const isVerified = (row: Row): boolean => isApplicationRow(row) && internalSpaceOf(row.key) !== '+service'

async function readBack(
  { header, nodes, node }: RestoreTarget,
  files: Parameters<typeof openLmdbTables>[0],
  onProgress: (rows: number) => void,
): Promise<Checksum> {
  const tables = await new Promise<TableStore>((resolve, reject) =>
    openLmdbTables(files, (error, opened) => (opened === undefined ? reject(error) : resolve(opened))),
  )
  const found = new Checksum()
  try {
    const groups = [...restoredPositions(header, nodes, node)].sort(([left], [right]) => left - right)
    for (const [group, { membership }] of groups) {
      const table = tables.open(group, membership)
      for (let from: Uint8Array | undefined = Uint8Array.of(space.sequence); from !== undefined; ) {
        const rows: Iterable<Row> = table.scan(from, userSpaceEnd)
        let count = 0
        from = undefined
        for (const row of rows) {
          if (++count > SCAN_STEP_ROWS) {
            from = new Uint8Array(row.key)
            break
          }
          if (isVerified(row)) found.add(row.key, row.value, group)
        }
        onProgress(found.rows)
        await new Promise((resolve) => setImmediate(resolve))
      }
    }
    return found
  } finally {
    await new Promise<void>((resolve) => tables.close(resolve))
  }
}
