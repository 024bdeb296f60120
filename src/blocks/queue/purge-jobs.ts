import { text, utf8 } from '../../foundation/bytes.ts'
import type { Names } from '../../foundation/check-names.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions, Operation } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { refuseUnknownOptions } from '../core/refuse-unknown-options.ts'
import { readPages } from '../core/rows/read-pages.ts'
import { forgetKey } from './activity/record-activity.ts'
import { decodeLetter } from './dead-letter/dead-letter-rows.ts'
import { debounceKey } from './debounce.ts'
import { decodeLocator, isOfEarlierJob } from './find-job.ts'
import { decodeOutcome } from './job-outcome.ts'
import { decodeJob, partRange, positionOf, type QueueRef, rowKey, withoutLabel } from './job-rows.ts'
import { groupKey, hashOf } from './keys/group-rows.ts'
import { keyOf } from './keys/key-limits.ts'

const PAGE_ROWS = 64

export interface PurgeOptions extends CallOptions {
  /** The key, such as a customer, whose data is deleted. */
  readonly key: string
}

export interface PurgedJobs {
  /** The number of deleted jobs. */
  readonly jobs: number
  /** The jobs that stay, because they have not ended. `waiting` includes delayed jobs. */
  readonly kept: readonly { readonly id: string; readonly state: 'waiting' | 'running' }[]
}

const names: Names<PurgeOptions> = { key: 'name the key whose data is to be deleted', ...callNames }

/** Refuses an unknown option, because ignoring a filter would delete more than the caller intended. */
export function checkPurge(context: BlockContext, call: string, options: PurgeOptions): CallOptions {
  refuseUnknownOptions(call, options, {
    names,
    advice: 'it deletes everything that has the key and has ended',
  })
  checkOptionNames(context, options, { call, names })
  if (keyOf({}, undefined, options.key) === undefined) refuseArgument(`${call} has no key`, `${names.key}`)
  return { signal: options.signal, timeoutMs: options.timeoutMs }
}

export async function purgeQueue(ref: QueueRef, options: PurgeOptions): Promise<PurgedJobs> {
  const call = checkPurge(ref.context, 'queue.purge', options)
  const { key } = options
  const kept = new Map<string, 'waiting' | 'running'>()
  const waiting = prefixRange(groupKey(ref.queue, hashOf(key)))
  // Jobs move in both directions, so the waiting ones are read before and after the running ones.
  for (const range of [waiting, partRange(ref.queue, 'run'), waiting]) {
    for await (const row of ref.context.store.range(
      range,
      range === waiting ? { ...call, valueBytesMax: 0 } : call,
    )) {
      const id = positionOf(row.key)?.id
      if (id === undefined) continue
      if (range === waiting) kept.set(id, 'waiting')
      else if (decodeJob(withoutLabel(row).row).group === key) kept.set(id, 'running')
    }
  }
  const { jobs, busy } = await deleteEndedJobs(ref, { key }, call)
  for (const id of busy) kept.set(id, 'running')
  await forgetKey(ref.context, ref.queue, key, call)
  return { jobs, kept: [...kept].map(([id, state]) => ({ id, state })) }
}

/** Finds a job that has not ended, among those whose idempotency keys have this prefix. */
export async function findOpenJob(
  { context, queue }: QueueRef,
  idPrefix: string,
  call: CallOptions,
): Promise<string | undefined> {
  for await (const row of context.store.range(prefixRange(rowKey(queue, 'used', idPrefix)), call))
    if (!decodeLocator(row).hasEnded) return idOf(row.key)
  return undefined
}

/**
 * Deletes ended jobs, each in one commit. `busy` lists those that stay: they changed meanwhile, or their handler has yet
 * to store its result after `tx.confirm`.
 */
export async function deleteEndedJobs(
  { context: { store }, queue }: QueueRef,
  { key, idPrefix }: { readonly key?: string; readonly idPrefix?: string },
  call: CallOptions,
): Promise<{ readonly jobs: number; readonly busy: readonly string[] }> {
  const busy: string[] = []
  let jobs = 0
  for (const kind of ['dead', 'end'] as const) {
    const range = prefixRange(rowKey(queue, kind, idPrefix))
    for await (const page of readPages(store, range, { ...call, limit: PAGE_ROWS })) {
      const deletions = page.map(async (row) => {
        const id = idOf(row.key)
        const letter = kind === 'dead' ? decodeLetter(row).metadata : undefined
        const { job, pending } = kind === 'end' ? decodeOutcome(queue, id, row.value) : {}
        if (key !== undefined && (letter?.group ?? job?.[3]) !== key) return
        if (pending && (await store.get(utf8(pending.session), call)).exists) return void busy.push(id)
        const related = (['used', 'end', 'checkpoint'] as const).map((each) => rowKey(queue, each, id))
        if (letter?.debounce) related.push(debounceKey(queue, letter.debounce.key, 'dead'))
        const stored = await getMany(store, related, call)
        const [used, end, , debounced] = stored
        // The other rows may belong to a later job with the same idempotency key or debounce key.
        const keys = isOfEarlierJob(row, used, end) ? [] : related.slice(0, 3)
        if (kind === 'dead' || keys.length === 0) keys.push(row.key)
        if (debounced?.exists && text(debounced.value) === id) keys.push(related[3]!)
        for await (const notice of store.range(prefixRange(rowKey(queue, 'cancel', `${id}\0`)), call))
          if (notice.version === row.version) keys.push(notice.key)
        const comparisons = related.map((key, at) => ({ key, version: stored[at]!.version }))
        comparisons.push({ key: row.key, version: row.version })
        const operations = keys.map((key): Operation => ({ kind: 'delete', key }))
        if ((await store.commit({ comparisons, operations }, call)).committed) jobs++
        else busy.push(id)
      })
      await Promise.all(deletions)
    }
  }
  return { jobs, busy }
}

const idOf = (key: Uint8Array): string => text(key).split('\0')[3]!
