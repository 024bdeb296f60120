import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { rowKey } from '../job-rows.ts'
import { NO_CONTROL } from '../keys/control-rows.ts'
import { groupKey, hashOf } from '../keys/group-rows.ts'
import { SLOTLESS_MARK, SlotlessJobs } from '../keys/slotless-jobs.ts'
import { changeKey, type KeyScope } from './change-key.ts'

/**
 * Removes the limits and the pause of a key that has no jobs. It also deletes the rows that changes write for the
 * workers, because a queue may have none, such as that of a retired version of a saga.
 */
export async function purgeKey(scope: KeyScope, key: string, call: CallOptions): Promise<void> {
  await changeKey(scope, key, NO_CONTROL, call)
  for (const queue of await scope.queues(call)) await deleteUnneededRows(scope, queue, hashOf(key), call)
}

async function deleteUnneededRows(
  { context: { store } }: KeyScope,
  queue: string,
  hash: string,
  call: CallOptions,
): Promise<void> {
  const deleteIfUnchanged = (key: Uint8Array, { version }: { readonly version: Version }) =>
    store.commit({ comparisons: [{ key, version }], operations: [{ kind: 'delete', key }] }, call)
  const markKey = groupKey(queue, hash, SLOTLESS_MARK)
  const mark = await store.get(markKey, call)
  if (mark.exists && (await new SlotlessJobs(store, queue).count(hash)) === 0)
    await deleteIfUnchanged(markKey, mark)
  // A job that is added after this read writes the notice again, so the comparison fails.
  const noticeKey = rowKey(queue, 'new', hash)
  const notice = await store.get(noticeKey, call)
  if (!notice.exists) return
  for await (const _ of store.range(prefixRange(groupKey(queue, hash)), { ...call, limit: 1 })) return
  await deleteIfUnchanged(noticeKey, notice)
}
