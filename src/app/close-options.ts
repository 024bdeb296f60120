import { isInHandler } from '../blocks/core/graceful-close.ts'
import { checkNames } from '../foundation/check-names.ts'
import { described } from '../foundation/text/described.ts'
import { refuseArgument } from '../ports/key-value/limits.ts'
import { validateCloseOptions } from '../ports/key-value/validation.ts'

/** How long `close` waits for running work by default. Most platforms kill a process 30 seconds after SIGTERM. */
export const CLOSE_TIMEOUT_MS = 25_000
/** The time for a step of `close` that awaits only the store, or the last handlers of `whenIdle`. */
export const CLOSE_STEP_MS = 2_000

export interface DureCloseOptions {
  /** The time limit of the whole call. The default is 25,000, which with `whenIdle` starts once the workers are idle. */
  readonly timeoutMs?: number | undefined
  /**
   * Lets the workers first finish all that is due: jobs, schedules, sagas, events and projections, including the work that
   * these create. Delayed jobs and sleeping sagas stay for the next process. Use it in cron jobs and serverless functions.
   */
  readonly whenIdle?: boolean | undefined
}

export function checkCloseOptions(options: DureCloseOptions | undefined): void {
  if (options === undefined) return
  checkNames('the options of close', options, { timeoutMs: true, whenIdle: true })
  const { timeoutMs, whenIdle = false } = options
  validateCloseOptions({ timeoutMs })
  if (typeof whenIdle !== 'boolean') refuseArgument(`whenIdle is ${described(whenIdle)}`, 'use true or false')
  if (whenIdle && isInHandler())
    refuseArgument(
      'close({ whenIdle: true }) was called in a handler, and would wait for that handler',
      'call it where the workers are started',
    )
}
