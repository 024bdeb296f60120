import { accessSync, constants } from 'node:fs'
import { belongsToLease, internalSpaceOf } from '../../cluster/node/backup/portable-rows.ts'
import { restoredPositions, tablesKey } from '../../cluster/node/backup/seed-directory.ts'
import { keepsReplica, type RestoreTarget } from '../../cluster/node/backup/seed-keyspaces.ts'
import { QUORUM_REPLICAS_GROUP } from '../../cluster/node/group/startup/recover.ts'
import { space, userSpaceEnd } from '../../cluster/node/state-machine/row.ts'
import { rowOfGroup } from '../../cluster/storage/snapshot/partition-rows.ts'
import { openLmdbTables } from '../../cluster/storage/table/lmdb/lmdb-table-store.ts'
import type { Row, TableStore } from '../../cluster/storage/table/table.ts'
import { messageOf } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import { makePrivateDirectorySync } from '../../runtime/node/platform/private-files.ts'
import { createStore } from '../backup/create-store.ts'
import { Checksum } from './checksum.ts'
import type { Sink, Transfer, Transferred } from './sink.ts'
import { isApplicationRow } from './survey.ts'
import type { DirectoryTarget } from './target.ts'
import { beginAttempt, endAttempt, requireAvailable } from './unfinished-directory.ts'

/** A long scan yields to the event loop after this many rows, so that signals and progress updates are handled. */
const SCAN_STEP_ROWS = 10_000

/** Opens a directory as the target. It supports every kind of data, and resumes an interrupted copy into it. */
export function openDirectoryTarget(target: DirectoryTarget, onDiskFailure: (error: Error) => void): Sink {
  requireAvailable(target)
  return {
    check() {},
    prepare: async () => requireWritable(target),
    fill: (transfer) => fill(target, transfer, onDiskFailure),
    close: async () => endAttempt(target),
  }
}

function requireWritable({ path, name }: DirectoryTarget): void {
  try {
    makePrivateDirectorySync(path)
    accessSync(path, constants.W_OK)
  } catch (cause) {
    const found = `${name} cannot be written (${messageOf(cause)})`
    throw new DureError('disk', `${found}: choose a writable directory`, { cause })
  }
}

async function fill(
  target: DirectoryTarget,
  transfer: Transfer,
  onDiskFailure: (error: Error) => void,
): Promise<Transferred> {
  const { path: into, shape, name } = target
  const { snapshot, signal, onProgress, purpose, beforeFinish } = transfer
  /** The expected checksum of each distinct set of tables, keyed by `tablesKey`. */
  const expected = new Map<string, Checksum>()
  let verified: Checksum | undefined
  let resumedRows = 0
  const stepOn = (step: string, { node }: RestoreTarget): string =>
    shape === 'embedded' ? step : `${step} node ${node}`
  // Check the directory again, because reading the source may have taken a long time.
  requireAvailable(target)
  const { position, paused } = await createStore({
    into,
    shape,
    signal,
    purpose,
    onDiskFailure,
    beforeFinish,
    header: snapshot.header,
    lacksExpiryIndex: snapshot.isConverted,
    resume: {
      prepare: beginAttempt,
      onKept(row) {
        if (verified === undefined && isVerified(row)) resumedRows++
      },
    },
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
  return { verified: verified!, resumedRows, counter: position.index, paused, leftBehind: [] }
}

/**
 * Whether a row is included in the checksum that verifies the copy. Service registrations are excluded because they are
 * never copied (see `Isolation`).
 */
const isVerified = (row: Row): boolean =>
  isApplicationRow(row) && !['+service', '+instance'].includes(internalSpaceOf(row.key) ?? '')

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
      for (let from: Uint8Array | undefined = Uint8Array.of(space.sequence); from !== undefined;) {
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
