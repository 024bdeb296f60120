import { detached } from '../../foundation/detached.ts'
import type { KeyValueStore, Operation, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { type BlockContext, housekeepingTimers, pause } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { closable } from '../core/graceful-close.ts'
import { logOf } from '../core/monitor.ts'
import { logMalformed } from '../core/rows/parse-row.ts'
import { readPages } from '../core/rows/read-pages.ts'
import { BlobRows, kindOf, parseOwner } from './blob-rows.ts'
import { listBlobStores } from './inspect.ts'

const FIRST_COLLECTION_MS = 1_000
export const COLLECTION_INTERVAL_MS = 60_000
/** Small, because other writes wait while the store frees the chunks. */
const DELETIONS_PER_COMMIT = 16

/** Collects at intervals until the client is closed. */
export function startCollector(context: BlockContext): void {
  // A cluster's leader collects for its clients, whose roles may not cover all blobs.
  if (kindOf(context.store) === 'cluster') return
  const closed = new AbortController()
  const { signal } = closed
  closable(context, 'blobs', { stop: async () => closed.abort(), release: () => {} })
  void detached(async () => {
    await pause(housekeepingTimers(context.runtime, 0), FIRST_COLLECTION_MS, signal)
    while (!signal.aborted) {
      let dueInMs = 0
      try {
        dueInMs = await collectAll(context)
      } catch (error) {
        // A user without access to all blobs leaves them to other processes.
        if (hasCode(error, 'forbidden') || hasCode(error, 'closed')) return
        warnOfFailure(context, 'blobs', error)
      }
      await pause(housekeepingTimers(context.runtime, dueInMs), COLLECTION_INTERVAL_MS, signal)
    }
  })
}

/** Calls `collect` for every blob store. An error of one is thrown after the others were collected. */
export async function collectAll(context: BlockContext): Promise<number> {
  const errors: unknown[] = []
  let dueInMs = Number.POSITIVE_INFINITY
  for (const name of await listBlobStores(context.store)) {
    try {
      dueInMs = Math.min(dueInMs, await collect(new BlobRows(context, name, {})))
    } catch (error) {
      errors.push(error)
    }
  }
  if (errors.length > 0) throw errors[0]
  return dueInMs
}

/** Collects as part of another call, whose result does not depend on it. */
export const collectOrWarn = (rows: BlobRows): Promise<unknown> =>
  collect(rows).catch((error) => rows.call.signal?.aborted || warnOfFailure(rows.context, rows.where, error))

const collectedNames = new WeakMap<KeyValueStore, Set<string>>()

/** Collects once for each client and blob store, because a short-lived process never reaches its periodic collection. */
export async function collectOnce(rows: BlobRows): Promise<void> {
  const { store } = rows.context
  const names = collectedNames.get(store) ?? new Set()
  if (kindOf(store) === 'cluster' || names.has(rows.name)) return
  collectedNames.set(store, names.add(rows.name))
  await collectOrWarn(rows)
}

const warnOfFailure = (context: BlockContext, where: string, err: unknown): void =>
  logOf(context).warn(
    { event: 'retrying', where, err },
    `${where}: cannot delete unused chunks, and will retry: ${errorText(err)}`,
  )

/** Deletes the chunks that no blob, upload or reader needs. Returns the time until more may be due. */
export async function collect(rows: BlobRows): Promise<number> {
  const { store, runtime } = rows.context
  const options = { ...rows.call, limit: 100 }
  const skipMalformed = (error: unknown): void => {
    if (!hasCode(error, 'corrupt')) throw error
    logMalformed(rows.context, rows.where)(error)
  }
  let dueInMs = Number.POSITIVE_INFINITY
  for await (const page of readPages(store, rows.uploads(), options)) {
    await Promise.all(page.map((row) => endIfAbandoned(rows, row).catch(skipMalformed)))
    dueInMs = 0
  }
  const nowMs = runtime.clock.wallMs()
  for await (const page of readPages(store, rows.queue, options)) {
    for (const row of page) {
      if (rows.dueAtMs(row) > nowMs) return Math.min(dueInMs, rows.dueAtMs(row) - nowMs)
      await removeIfUnused(rows, row).catch(skipMalformed)
      dueInMs = 0
    }
  }
  return dueInMs
}

async function endIfAbandoned(rows: BlobRows, row: StoredRow): Promise<void> {
  const { store } = rows.context
  const { key, version } = row
  const upload = parseOwner(row)
  const { isHeld, ...hold } = await rows.readHold(upload.id)
  if (isHeld) return
  // A comparison fails if the upload has continued or finished meanwhile.
  const comparisons = [{ key, version }, hold]
  await store.commit(
    { comparisons, operations: [{ kind: 'delete', key }, ...rows.retire(upload, 0)] },
    rows.call,
  )
}

async function removeIfUnused(rows: BlobRows, row: StoredRow): Promise<void> {
  const { store } = rows.context
  const { key, id } = parseOwner(row)
  // The queue's times come from clients' clocks. The manifest and the hold decide whether the chunks are needed.
  const { manifest, version } = await rows.readManifest(key)
  if (manifest?.id === id) {
    if (!rows.isOverdue(manifest)) return
    const comparisons = [{ key: rows.manifest(key), version }]
    const operations: Operation[] = [
      { kind: 'delete', key: rows.manifest(key) },
      { kind: 'delete', key: rows.order(id, manifest.ordinal) },
    ]
    if (!(await store.commit({ comparisons, operations }, rows.call)).committed) return
  }
  if ((await rows.readHold(id)).isHeld) return
  for await (const operations of chunkDeletions(rows, id, 0)) await store.commit({ operations }, rows.call)
  await store.commit({ operations: [rows.setHold(id, 0), { kind: 'delete', key: row.key }] }, rows.call)
}

/** Yields the commits that delete the chunks from the index `from` on, last first, so that a retry has less to do. */
export async function* chunkDeletions(rows: BlobRows, id: string, from: number): AsyncGenerator<Operation[]> {
  for (let end = await rows.chunksEnd(id); end > from; end -= DELETIONS_PER_COMMIT) {
    const length = Math.min(DELETIONS_PER_COMMIT, end - from)
    yield Array.from({ length }, (_, i) => ({ kind: 'delete', key: rows.chunk(id, end - 1 - i) }))
  }
}
