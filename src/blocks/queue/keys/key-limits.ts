import { text, utf8 } from '../../../foundation/bytes.ts'
import { checkNames, type Names } from '../../../foundation/check-names.ts'
import { DureError } from '../../../foundation/errors.ts'
import { described } from '../../../foundation/text/described.ts'
import type { Comparison, ReadOptions, Stored } from '../../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { isTransient } from '../../core/classify-error.ts'
import { logOf } from '../../core/monitor.ts'
import { WorkerSetup } from '../../core/worker-setup.ts'
import { partRange, rowKey } from '../job-rows.ts'
import { putNotice, Section } from './group-rows.ts'
import { KEY_CHARACTERS_MAX } from './long-keys.ts'

/**
 * The highest allowed `perKey.concurrency`. It is limited because a worker reads all occupied concurrency slots of a
 * key whenever it starts one of its jobs.
 */
export const CONCURRENCY_MAX = 1_000

/** Limits that apply to each key separately, across all workers. */
export interface PerKey {
  /**
   * Maximum number of jobs of one key that run at a time, from 1 to 1,000. With 1, they run in the order in which
   * they were added, and a job that waits for a retry holds back the others.
   */
  readonly concurrency?: number | undefined
  /** Maximum number of attempts per second for one key. Further jobs wait; none is dropped. */
  readonly perSecond?: number | undefined
}

/** The options of a queue or a saga that concern keys. */
export interface KeyOptions<Data> {
  /**
   * Returns the key of a job or a saga run, such as its tenant. Workers serve the keys in round-robin order, so the
   * backlog of one key does not delay the others. Work for which it returns `undefined` is not limited.
   */
  readonly key?: ((data: Data) => string | undefined) | undefined
  /**
   * The limits `concurrency` and `perSecond` for each key, across all workers (none by default). They are stored when a
   * worker starts, and then applied by all workers. `{}` removes the stored limits.
   */
  readonly perKey?: PerKey | undefined
}

const perKeyNames: Names<PerKey> = { concurrency: true, perSecond: true }

/** Validates the options, and returns a copy. */
export function checkKeyOptions<Data>({ key, perKey }: KeyOptions<Data>): KeyOptions<Data> {
  if (key !== undefined && typeof key !== 'function')
    refuseArgument(
      `key is ${described(key)}`,
      'pass a function that returns the key, such as (data) => data.tenant',
    )
  return perKey === undefined ? { key } : { key, perKey: checkPerKey('perKey', perKey) }
}

/** Validates limits, and returns a copy. `what` names them in errors. */
export function checkPerKey(what: string, perKey: PerKey): PerKey {
  checkNames(what, perKey, perKeyNames)
  const { concurrency, perSecond } = perKey
  if (
    concurrency !== undefined &&
    !(Number.isInteger(concurrency) && concurrency > 0 && concurrency <= CONCURRENCY_MAX)
  )
    refuseArgument(
      `${what}.concurrency is ${described(concurrency)}`,
      `use an integer from 1 to ${CONCURRENCY_MAX}`,
    )
  if (perSecond !== undefined && !(Number.isFinite(perSecond) && perSecond >= 1e-6))
    refuseArgument(`${what}.perSecond is ${described(perSecond)}`, 'use a number above 0')
  return { ...(concurrency !== undefined && { concurrency }), ...(perSecond !== undefined && { perSecond }) }
}

/** Returns the key of a job: the explicit one, or else the result of the function. Throws `invalid` for a bad key. */
export function keyOf<Data>(
  { key: derive }: KeyOptions<Data>,
  data: Data,
  explicit: string | undefined,
): string | undefined {
  const key: unknown = explicit === undefined ? derive?.(data) : explicit
  if (key === undefined) return undefined
  if (typeof key === 'string' && key !== '' && key.length <= KEY_CHARACTERS_MAX && key.isWellFormed())
    return key
  return refuseArgument(
    `${explicit === undefined ? 'the key function returned' : 'key is'} ${described(key)}`,
    `use a string of 1 to ${KEY_CHARACTERS_MAX} characters (convert a number with String(…)), or undefined for no key`,
  )
}

/**
 * A queue's stored per-key limits. Commits that start keyed jobs are conditional on `row`, so that no worker applies
 * outdated limits.
 */
export interface StoredLimits extends PerKey {
  readonly row: Comparison
}

export async function readLimits(
  { store }: Pick<BlockContext, 'store'>,
  queue: string,
  options?: ReadOptions,
): Promise<StoredLimits> {
  return decodeLimits(queue, await store.get(rowKey(queue, 'limits'), options))
}

export function decodeLimits(queue: string, { value, version }: Stored): StoredLimits {
  try {
    const perKey = checkPerKey('perKey', value === undefined ? {} : JSON.parse(text(value)))
    return { ...perKey, row: { key: rowKey(queue, 'limits'), version } }
  } catch (cause) {
    const message = `the stored perKey limits of ${queue} are malformed: start a worker with perKey to replace them`
    throw new DureError('corrupt', message, { cause })
  }
}

interface LimitedQueue {
  readonly queue: string
  readonly where: string
}

/**
 * Stores the limits of a starting worker. If the store is down, it resolves with an incomplete setup, which the worker
 * completes before it claims a job. The first attempt gets its full timeout, so that a slow refusal, as of a
 * wrong password, still rejects.
 */
export async function setUpLimits(
  context: BlockContext,
  queue: LimitedQueue,
  perKey: PerKey,
): Promise<WorkerSetup> {
  const setup = new WorkerSetup(limitsWriter(context, queue, perKey))
  try {
    await setup.complete()
  } catch (error) {
    // The worker retries, and reports the outage.
    if (!isTransient(error)) throw error
  }
  return setup
}

/** Stores the limits, and warns if they replace different ones. */
export const storeLimits = (context: BlockContext, queue: LimitedQueue, perKey: PerKey): Promise<void> =>
  limitsWriter(context, queue, perKey)()

/** Returns a function that stores the limits. It can be retried after a failure at any point. */
function limitsWriter(
  context: BlockContext,
  { queue, where }: LimitedQueue,
  perKey: PerKey,
): () => Promise<void> {
  const key = rowKey(queue, 'limits')
  const after = describeLimits(perKey)
  // A retry may find the limits that a failed attempt has written, and must still wake the keys.
  let before: string | undefined
  return async () => {
    const { value } = await context.store.get(key)
    const found = value && text(value)
    if (found !== after) {
      before = found
      await context.store.put(key, utf8(after))
    }
    if (before === undefined) return
    logOf(context).warn(
      { event: 'limits-changed', where },
      `${where}: perKey changed from ${before} to ${after} for all workers, because the worker that starts last decides`,
    )
    await wakeKeys(context, queue)
  }
}

/** Has the workers look at each key that occupies a slot. Otherwise it would wait until one of its jobs has ended. */
async function wakeKeys({ store }: BlockContext, queue: string): Promise<void> {
  const limit = limits.commitOperationsMax
  const { from: prefix, to } = partRange(queue, 'group')
  for (let from = prefix; ;) {
    const blocked = new Set<string>()
    let last: string | undefined
    for await (const { key } of store.range({ from, to }, { limit, valueBytesMax: 0 })) {
      const [hash, section] = text(key.subarray(prefix.length)).split('\0')
      if (section === Section.slots) blocked.add(hash!)
      last = hash
    }
    if (last === undefined) return
    // The remaining rows of the last key are skipped, and may include its slots.
    await store.commit({ operations: [...blocked.add(last)].map((hash) => putNotice(queue, hash)) })
    from = rowKey(queue, 'group', `${last}\x01`)
  }
}

export const describeLimits = ({ concurrency, perSecond }: PerKey): string =>
  JSON.stringify({ concurrency, perSecond })
