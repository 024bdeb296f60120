import { text, utf8 } from '../../foundation/bytes.ts'
import type { CallOptions, Operation, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { awaitRange } from '../core/rows/await-row.ts'
import { abortedKey } from './debounce.ts'
import { attemptName, partRange, type QueueRef, rowKey, type StoredJob } from './job-rows.ts'
import { abortedSlotKey, hashOf, putNotice } from './keys/group-rows.ts'

// A cancellation, a timeout or a shutdown ends an attempt at once, but cannot stop its handler. Until the handler has
// returned, marks hold back what must not run beside it: the next job of its key or debounce key, and the compensation of
// its saga. The marks expire after the grace period. An erasure waits for longer, so it also reads the overrun mark.

/** How often to check on a mark. No row of the queue changes when its worker dies. */
export const ABORTED_POLL_MS = 1_000

/** The value of each mark of an attempt. It is stored as JSON, so the field names are fixed. */
interface Mark {
  readonly session: string
  /** The keys of the rows to delete when the handler has returned. */
  readonly keys: readonly string[]
  /** The hash of the job's key, if the job occupies a slot. */
  readonly hash?: string | undefined
  /** The hash of the job's key, for an erasure. */
  readonly keyHash?: string | undefined
}

/** Whether other work has to wait for an aborted handler of this job. */
export const holdsBackOthers = ({ slot, debounce, callback, isExclusive }: StoredJob): boolean =>
  slot !== undefined || debounce !== undefined || callback !== undefined || isExclusive === true

/** Whether other work, or the erasure of its key, has to wait for an aborted handler of this job. */
export const needsMarks = (job: StoredJob): boolean => job.group !== undefined || holdsBackOthers(job)

/** Returns the operations that mark the handler of a claimed job as still running. */
export function markAborted(
  queue: string,
  job: StoredJob & { readonly session: string },
  graceMs: number,
): Operation[] {
  if (!needsMarks(job) || graceMs === 0) return []
  const { id, version, group, slot, debounce, session } = job
  const ttlMs = Math.min(Math.max(Math.ceil(graceMs), limits.ttlMsMin), limits.ttlMsMax)
  const hash = slot === undefined ? undefined : hashOf(group!)
  const marks = [rowKey(queue, 'aborted', attemptName(id, version))]
  if (debounce !== undefined) marks.push(abortedKey(queue, debounce.key, version))
  if (hash !== undefined) marks.push(abortedSlotKey(queue, hash, slot!, version))
  const keys = marks.map((key) => text(key))
  const value = utf8(JSON.stringify({ session, keys, hash, keyHash: group && hashOf(group) } satisfies Mark))
  return marks.map((key): Operation => ({ kind: 'put', key, value, ttlMs }))
}

/** Begins the names of overrun marks, so that no search by job id finds them. */
export const OVERRUN = '\0'

/** The mark that a worker keeps until an aborted handler has returned, even after the grace period. It holds back no job. */
export const overrunMark = (
  queue: string,
  { id, version, group, session }: StoredJob & { readonly session: string },
): { readonly key: Uint8Array; readonly value: Uint8Array } => ({
  key: rowKey(queue, 'aborted', OVERRUN + attemptName(id, version)),
  value: utf8(JSON.stringify({ session, keys: [], keyHash: group && hashOf(group) } satisfies Mark)),
})

/** Returns the id of a job with this key whose aborted handler may be running. */
export async function findAbortedHandler(
  { context, queue }: QueueRef,
  key: string,
  call: CallOptions,
): Promise<string | undefined> {
  const hash = hashOf(key)
  for await (const row of context.store.range(partRange(queue, 'aborted'), call))
    if ((JSON.parse(text(row.value)) as Mark).keyHash === hash && (await isMarkValid(context, row, call)))
      return text(row.key).split('\0').at(-2)
  return undefined
}

/** Deletes the marks of an attempt, if it has any, and lets its key continue. */
export async function unmarkAborted(
  { store }: BlockContext,
  queue: string,
  { id, token }: { readonly id: string; readonly token: number },
  call?: CallOptions,
): Promise<void> {
  const key = rowKey(queue, 'aborted', attemptName(id, token))
  const { value, version } = await store.get(key, call)
  if (value === undefined) return
  const { keys, hash } = JSON.parse(text(value)) as Mark
  const operations = keys.map((each): Operation => ({ kind: 'delete', key: utf8(each) }))
  if (hash !== undefined) operations.push(putNotice(queue, hash))
  await store.commit({ comparisons: [{ key, version }], operations }, call)
}

/** Whether the worker that a mark names is alive. */
export async function isMarkValid(
  { store }: BlockContext,
  { value }: StoredRow,
  call?: CallOptions,
): Promise<boolean> {
  return (await store.get(utf8((JSON.parse(text(value)) as Mark).session), call)).exists
}

/** Whether an aborted handler may be running for a job whose id starts with `idPrefix`. */
export async function hasAbortedHandler(
  context: BlockContext,
  queue: string,
  idPrefix: string,
  call?: CallOptions,
): Promise<boolean> {
  for await (const row of context.store.range(prefixRange(rowKey(queue, 'aborted', idPrefix)), call))
    if (await isMarkValid(context, row, call)) return true
  return false
}

/** Waits until no aborted handler is running for any job whose id starts with `idPrefix`. */
export async function awaitAbortedHandlers(
  context: BlockContext,
  queue: string,
  idPrefix: string,
  signal: AbortSignal,
): Promise<void> {
  const range = prefixRange(rowKey(queue, 'aborted', idPrefix))
  await awaitRange(
    context,
    range,
    { signal },
    {
      poll: async (call) => ((await hasAbortedHandler(context, queue, idPrefix, call)) ? undefined : true),
      pollMs: () => ABORTED_POLL_MS,
      timeoutMessage: () => `handlers of the queue ${queue} are still running`,
    },
  )
}
