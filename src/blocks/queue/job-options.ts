import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { checkDelay } from '../core/failure-policy.ts'
import { type JobSettings, jobSettingNames, parseJobSettings } from '../core/job-settings.ts'
import { checkDebounce, type Debounce } from './debounce.ts'
import { PRIORITY_MAX } from './job-rows.ts'

export interface JobOptions extends JobSettings {
  /** Delays the first attempt by this many milliseconds, up to 1,000 years. */
  readonly delayMs?: number
  /**
   * Delays the first attempt until this time: a `Date`, or milliseconds since 1970, up to 1,000 years ahead. A time in
   * the past means now.
   */
  readonly runAt?: Date | number
  /** Drops the job if its first attempt has not started this long after it became due. */
  readonly expiresInMs?: number
  /**
   * Merges this call of `add` with others that have the same job key and debounce key into one job. All callers get the
   * id and the result of that job.
   */
  readonly debounce?: Debounce
  /** An integer from -9 to 9 (default 0). Jobs of a higher priority are claimed first, but never interrupt a running job. */
  readonly priority?: number
  /**
   * Adds no job while another with this key is pending. If that job waits for a retry, or its running attempt fails, it starts
   * again with the data and options of this add. The key is free as soon as that job has ended.
   */
  readonly uniqueKey?: string | undefined
  /**
   * Adds no job until a day after the one with this key has finished. Cancelling that job, or discarding its dead
   * letter, frees the key. The key becomes the job's id.
   */
  readonly idempotencyKey?: string
  /**
   * The tenant or entity that the job belongs to, for round-robin and for the `perKey` limits. It replaces the result
   * of the queue's `key` function.
   */
  readonly key?: string
}

export const jobNames: Names<JobOptions> = {
  ...jobSettingNames,
  delayMs: true,
  runAt: true,
  expiresInMs: true,
  debounce: true,
  priority: true,
  uniqueKey: true,
  idempotencyKey: true,
  key: true,
}

/** Copies the options of a job out of those of a call, so that later changes by the caller have no effect. */
export function jobOptionsOf(options: JobOptions): JobOptions {
  const { delayMs, expiresInMs, priority, idempotencyKey, key } = options
  const uniqueKey = options.uniqueKey ?? undefined
  const runAt = options.runAt instanceof Date ? options.runAt.getTime() : options.runAt
  const debounce = options.debounce === undefined ? undefined : checkDebounce(options.debounce)
  const own = { priority, uniqueKey, idempotencyKey, key, delayMs, runAt, expiresInMs, debounce }
  return Object.assign(own, parseJobSettings(options))
}

const EXCLUSIVE: readonly (readonly [keyof JobOptions, keyof JobOptions, reason?: string])[] = [
  ['delayMs', 'runAt'],
  ['delayMs', 'debounce'],
  ['runAt', 'debounce'],
  ['debounce', 'idempotencyKey', 'a duplicate is dropped, but a debounced add replaces the data'],
  ['debounce', 'uniqueKey', 'a duplicate is dropped, but a debounced add replaces the data'],
  ['debounce', 'expiresInMs', 'an expired job would drop the later adds that were merged into it'],
  [
    'uniqueKey',
    'idempotencyKey',
    'a unique key is free when its job ends, and an idempotency key a day later',
  ],
]

/** Validates the options that are stored as they are, and their combination. */
export function checkJobOptions(options: JobOptions): void {
  const { expiresInMs, priority = 0 } = options
  if (expiresInMs !== undefined) checkDelay('expiresInMs', expiresInMs)
  if (!(Number.isInteger(priority) && Math.abs(priority) <= PRIORITY_MAX)) {
    refuseArgument(
      `priority is ${described(priority)}`,
      `use an integer from -${PRIORITY_MAX} to ${PRIORITY_MAX}`,
    )
  }
  for (const [first, second, reason] of EXCLUSIVE) {
    if (options[first] === undefined || options[second] === undefined) continue
    refuseArgument(`the job has both ${first} and ${second}`, `use one of them${reason ? `: ${reason}` : ''}`)
  }
}
