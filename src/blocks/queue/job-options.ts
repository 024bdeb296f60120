import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext } from '../core/block-context.ts'
import { errorText } from '../core/error-text.ts'
import { checkDelay } from '../core/failure-policy.ts'
import { logOf } from '../core/monitor.ts'
import { checkDebounce, type Debounce } from './debounce.ts'
import { PRIORITY_MAX } from './job-rows.ts'

/** The maximum of `attempts` and of `concurrency`. */
export const COUNT_MAX = 10_000
export const JOB_NAME_CHARACTERS_MAX = 128

export interface JobOptions {
  /** The kind of the job, in a queue that has several. The handler receives it as `job.name`. */
  readonly name?: string | undefined
  /** Maximum attempts of this job. It replaces the worker's `attempts`. */
  readonly attempts?: number | undefined
  /** The delay before each retry of this job. It replaces the worker's `backoffMs`. */
  readonly backoffMs?: number | undefined
  /** Delays the first attempt by this many milliseconds. */
  readonly delayMs?: number
  /** Delays the first attempt until this time: a `Date`, or milliseconds since 1970. A time in the past means now. */
  readonly runAt?: Date | number
  /** Drops the job if its first attempt has not started this long after it became due. */
  readonly expiresInMs?: number
  /**
   * Merges this call of `add` with others that have the same job key and debounce key into one job. All callers get the
   * id and the result of that job.
   */
  readonly debounce?: Debounce
  /** An integer from -9 to 9 (default 0). Jobs of a higher priority are claimed first. */
  readonly priority?: number
  /** Adds no job while another with this key waits, runs or retries. The key is free as soon as that job has ended. */
  readonly uniqueKey?: string | undefined
  /**
   * Adds no job until a day after the one with this key has finished. Cancelling that job, or discarding its dead letter,
   * frees the key.
   */
  readonly idempotencyKey?: string
  /** The key for round-robin and for the `perKey` limits. It replaces the result of the queue's `key` function. */
  readonly key?: string
}

/** The options that a job stores for its handler and its retries. Schedules and sagas pass them on to their jobs. */
export type HandlingOptions = Pick<JobOptions, 'name' | 'attempts' | 'backoffMs'>

export const handlingNames: Names<HandlingOptions> = { name: true, attempts: true, backoffMs: true }

export const jobNames: Names<JobOptions> = {
  ...handlingNames,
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
export function jobOptionsOf(context: BlockContext, options: JobOptions): JobOptions {
  const { delayMs, expiresInMs, priority, idempotencyKey, key } = options
  const { name, attempts, backoffMs } = handlingOptionsOf(context, options)
  const uniqueKey = options.uniqueKey ?? undefined
  const runAt = options.runAt instanceof Date ? options.runAt.getTime() : options.runAt
  const debounce = options.debounce === undefined ? undefined : checkDebounce(options.debounce)
  const timing = { delayMs, runAt, expiresInMs, debounce }
  return { name, attempts, backoffMs, priority, uniqueKey, idempotencyKey, key, ...timing }
}

/**
 * Returns the values that a job can store, and warns of the others. They are not refused, because 0.4.0 ignored these
 * options, so programs may pass the same object to `work` and to `add`.
 */
export function handlingOptionsOf(context: BlockContext, options: HandlingOptions): HandlingOptions {
  // Programs pass on the options of other libraries, in which null and 0 attempts stand for the default.
  const own = options.attempts === Number.POSITIVE_INFINITY ? COUNT_MAX : options.attempts
  return {
    name: validOption(context, 'name', options.name),
    attempts: validOption(context, 'attempts', own === 0 ? undefined : own),
    backoffMs: validOption(context, 'backoffMs', options.backoffMs),
  }
}

const handlingChecks: Readonly<Record<keyof HandlingOptions, (value: never) => void>> = {
  name: checkJobName,
  attempts: (value) => checkPositiveInteger('attempts', value),
  backoffMs: (value) => checkDelay('backoffMs', value),
}

function validOption<Value>(
  context: BlockContext,
  option: keyof HandlingOptions,
  value: Value,
): Value | undefined {
  if (value === undefined || value === null) return undefined
  try {
    handlingChecks[option](value as never)
    return value
  } catch (error) {
    const where = `job ${option}`
    logOf(context).warnOnce(
      { event: 'unknown-option', where, option },
      `a job is added without its option "${option}", because ${errorText(error)}`,
      where,
    )
    return undefined
  }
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

export function checkPositiveInteger(name: 'attempts' | 'concurrency', value: number): void {
  if (Number.isInteger(value) && value > 0 && value <= COUNT_MAX) return
  refuseArgument(`${name} is ${described(value)}`, `use an integer from 1 to ${COUNT_MAX}`)
}

export function checkJobName(name: string): void {
  const isText = typeof name === 'string' && name !== '' && name.isWellFormed() && !name.includes('\0')
  if (isText && name.length <= JOB_NAME_CHARACTERS_MAX) return
  refuseArgument(
    `the name of the job is ${described(name)}`,
    `use a string of 1 to ${JOB_NAME_CHARACTERS_MAX} characters`,
  )
}
