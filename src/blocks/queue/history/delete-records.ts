import { utf8 } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { CallOptions, Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { isOfEarlierJob } from '../find-job.ts'
import { type QueueRef, rowKey } from '../job-rows.ts'
import { belongsTo, deleteRecord, idOfRecord, nameOfRecord } from './record-rows.ts'

/** A record takes up to five operations. */
const RECORDS_PER_COMMIT = 25
/** The end of an outcome whose handler has called `tx.confirm`, and has yet to return. */
const PENDING = /"pending":\{"session":("[^"]*"),"token":\d+\}\}$/
const PENDING_BYTES_MAX = 200

/**
 * Deletes records with their outcomes and progress, and returns how many. Dead letters and idempotency keys stay. So does a
 * job whose result is still to come, and one that has changed since `rows` were read.
 */
export async function deleteRecords(
  ref: QueueRef,
  rows: readonly Comparison[],
  call: CallOptions,
): Promise<number> {
  let count = 0
  for (let at = 0; at < rows.length; at += RECORDS_PER_COMMIT) {
    const some = rows.slice(at, at + RECORDS_PER_COMMIT)
    const deleted = await deleteTogether(ref, some, call)
    if (deleted !== undefined) count += deleted
    else for (const row of some) count += (await deleteTogether(ref, [row], call)) ?? 0
  }
  return count
}

/** Returns undefined if one of the jobs has changed. */
async function deleteTogether(
  { context: { store }, queue }: QueueRef,
  rows: readonly Comparison[],
  call: CallOptions,
): Promise<number | undefined> {
  const names = rows.map(({ key }) => nameOfRecord(key))
  const keys = names.flatMap((name) => [
    rowKey(queue, 'end', idOfRecord(name)),
    rowKey(queue, 'used', idOfRecord(name)),
  ])
  const stored = await getMany(store, keys, call)
  const comparisons: Comparison[] = []
  const operations: Operation[] = []
  let count = 0
  for (const [at, name] of names.entries()) {
    const [end, used] = [stored[2 * at]!, stored[2 * at + 1]!]
    if (belongsTo(end.value, name)) {
      const session = PENDING.exec(Buffer.from(end.value!.subarray(-PENDING_BYTES_MAX)).toString())?.[1]
      if (session !== undefined && (await store.get(utf8(JSON.parse(session)), call)).exists) continue
      for (const index of [2 * at, 2 * at + 1])
        comparisons.push({ key: keys[index]!, version: stored[index]!.version })
      operations.push({ kind: 'delete', key: keys[2 * at]! })
      if (!isOfEarlierJob(end, used))
        operations.push({ kind: 'delete', key: rowKey(queue, 'checkpoint', idOfRecord(name)) })
    }
    comparisons.push({ key: rows[at]!.key, version: rows[at]!.version })
    operations.push(...deleteRecord(queue, name))
    count++
  }
  if (count === 0) return 0
  return (await store.commit({ comparisons, operations }, call)).committed ? count : undefined
}
