import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { readJobData } from '../job-data.ts'
import { hasLimits } from './control-rows.ts'
import type { KeyOptions } from './key-limits.ts'
import { withKey } from './with-key.ts'

/** The key of all jobs and runs that reach a worker without one, if there are limits but no `key` function. */
const SHARED_KEY = '(no key)'

/** Whether a worker with these options may give a key to work that has none. Other workers follow the stored limits. */
export const assignsKeys = ({ key, perKey = {} }: KeyOptions<never>): boolean =>
  key !== undefined || hasLimits(perKey)

/** Refuses an add or a start that would bypass the limits of its own queue or saga. */
export function requireKey(
  kind: 'queue' | 'saga',
  name: string,
  keys: KeyOptions<never>,
  key: string | undefined,
): void {
  if (key !== undefined || keys.key !== undefined || !assignsKeys(keys)) return
  const work = kind === 'queue' ? 'job' : 'run'
  refuseArgument(
    `the ${kind} ${name} has perKey, but the ${work} has no key`,
    `pass { key }, or give the ${kind} a \`key\` function, which may return undefined for a ${work} without limits`,
  )
}

/**
 * The key of work whose producer, such as SQL or HTTP, did not have the options of the queue or saga. `read` returns
 * `input` as the schema reads it. Throws if the `key` function does.
 */
export async function missingKeyOf(
  keys: KeyOptions<never>,
  input: unknown,
  read: (() => unknown) | undefined,
): Promise<string | undefined> {
  if (keys.key === undefined) return SHARED_KEY
  return (await withKey(new Uint8Array(), keys, { data: input, key: undefined, read })).group
}

/** `missingKeyOf` for a job. `data` is what the worker has read from `bytes`. */
export async function missingJobKeyOf(
  queue: string,
  keys: KeyOptions<never>,
  { bytes, data }: { readonly bytes: Uint8Array; readonly data: unknown },
): Promise<string | undefined> {
  return missingKeyOf(keys, keys.key && (await readJobData(queue, bytes)), () => data)
}
