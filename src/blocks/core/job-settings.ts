import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { checkDelay, checkHandlerTimeout, TIMEOUT_MS_MAX } from './failure-policy.ts'

/** The maximum of `attempts` and of `concurrency`. */
export const COUNT_MAX = 10_000
export const JOB_NAME_CHARACTERS_MAX = 128

/**
 * The options that a job stores for its handler and its retries. `add`, schedules and `steps.jobs` accept them, and a dead
 * letter keeps them for its replay. They are stored as JSON under these names.
 */
export interface JobSettings {
  /**
   * The kind of the job, in a queue that has several: any string of up to 128 characters. The handler receives it as
   * `job.name`.
   */
  readonly name?: string | undefined
  /** Maximum attempts of this job. It replaces the worker's `attempts`. */
  readonly attempts?: number | undefined
  /** The delay before each retry of this job: a number, not a function. It replaces the worker's `backoffMs`. */
  readonly backoffMs?: number | undefined
  /** Maximum duration of each attempt of this job. It replaces the worker's `timeoutMs`. */
  readonly handlerTimeoutMs?: number | undefined
}

/** Each function validates a setting, and returns the value to store. */
const parsers: { readonly [Name in keyof JobSettings]-?: (value: never) => JobSettings[Name] } = {
  name(value: string) {
    checkJobName(value)
    return value
  },
  attempts(value: number) {
    if (value === Number.POSITIVE_INFINITY) return COUNT_MAX
    checkPositiveInteger('attempts', value)
    return value
  },
  backoffMs(value: number) {
    if (typeof value === 'function')
      refuseArgument(
        'backoffMs of a job is a function, which cannot be stored',
        'use milliseconds, or pass the function to queue.work',
      )
    checkDelay('backoffMs', value)
    return value
  },
  handlerTimeoutMs(value: number) {
    checkHandlerTimeout('handlerTimeoutMs', value)
    // JSON has no Infinity.
    return Math.min(value, TIMEOUT_MS_MAX)
  },
}

export const JOB_SETTINGS = Object.keys(parsers) as readonly (keyof JobSettings)[]
export const jobSettingNames = Object.fromEntries(
  JOB_SETTINGS.map((name) => [name, true]),
) as Names<JobSettings>

/** Copies the settings that `source` has into `target`, and returns `target`. A spread would be slower, and every job passes here. */
export function withJobSettings<Target extends object>(
  target: Target,
  source: JobSettings,
): Target & JobSettings {
  for (const name of JOB_SETTINGS)
    if (source[name] !== undefined) (target as Record<string, unknown>)[name] = source[name]
  return target
}

/**
 * Validates the settings of a new job, and returns them as it stores them. Settings that are read from a row do not pass
 * here, so a stored job is never refused.
 */
export function parseJobSettings(options: JobSettings): JobSettings {
  const settings: Record<string, unknown> = {}
  for (const option of JOB_SETTINGS) {
    const value = options[option]
    if (value !== undefined && value !== null) settings[option] = parsers[option](value as never)
  }
  return settings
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
