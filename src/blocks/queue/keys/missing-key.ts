import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { readJobData } from '../job-data.ts'
import type { KeyOptions } from './key-limits.ts'
import { withKey } from './with-key.ts'

/** The key of all jobs that reach a worker without one, if it has limits but no `key` function. */
const SHARED_KEY = '(no key)'

const hasLimits = ({ perKey }: KeyOptions<never>): boolean =>
  perKey?.concurrency !== undefined || perKey?.perSecond !== undefined

/** Refuses an add that would bypass the limits of its own queue. */
export function requireKey(queue: string, keys: KeyOptions<never>, key: string | undefined): void {
  if (key !== undefined || keys.key !== undefined || !hasLimits(keys)) return
  refuseArgument(
    `the queue ${queue} has perKey, but the job has no key`,
    'pass { key }, or give the queue a `key` function, which may return undefined for a job without limits',
  )
}

/** Whether a worker with these options may give a key to a job that has none. */
export const assignsKeys = (keys: KeyOptions<never>): boolean => keys.key !== undefined || hasLimits(keys)

/**
 * The key of a job whose producer, such as SQL or HTTP, did not have the queue's options. `data` is what the worker has
 * read from `bytes`. Throws if the `key` function does.
 */
export async function missingKeyOf(
  queue: string,
  keys: KeyOptions<never>,
  { bytes, data }: { readonly bytes: Uint8Array; readonly data: unknown },
): Promise<string | undefined> {
  if (keys.key === undefined) return SHARED_KEY
  const input = await readJobData(queue, bytes)
  return (await withKey(bytes, keys, { data: input, key: undefined, read: () => data })).group
}
