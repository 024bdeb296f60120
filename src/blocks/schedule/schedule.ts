import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { checkFailureOptions } from '../core/failure-policy.ts'
import { callHook, logOf } from '../core/monitor.ts'
import type { OnTrouble } from '../core/trouble.ts'
import { elect } from '../election/elect.ts'
import { checkLockName } from '../lock/lock-name.ts'
import { removeSchedule } from './admin.ts'
import { dueTimesOf, type When } from './due-times.ts'
import { ScheduleLeader } from './schedule-leader.ts'
import type { ScheduledRun } from './scheduled-run.ts'

export interface ScheduleOptions {
  /**
   * How to handle the due times that were missed while no process ran the schedule. `once` (the default) runs for the
   * first of them, `all` runs for each, and `never` skips them if the first is more than a minute late.
   */
  readonly catchUp?: 'once' | 'all' | 'never'
  /**
   * Called with errors that the handler throws, and with permanent errors of the schedule itself. A failed run is
   * recorded, and is not retried.
   */
  readonly onError?: (error: unknown) => void
  /** Called for the same errors, in the format that `webhook(url)` accepts. */
  readonly onTrouble?: OnTrouble
}

/** A schedule that this process runs as the leader, or for which it is a standby. */
export interface Schedule extends AsyncDisposable {
  /** Stops the schedule in this process only. Aborts `run.signal`, and waits for the handler. */
  close(): Promise<void>
  /**
   * Deletes the schedule and its history, and stops it in every process. No run starts after this has resolved, but it
   * does not wait for a run in flight. A later `dure.schedule` with the same name starts from scratch, without catching
   * up.
   */
  remove(options?: CallOptions): Promise<void>
}

const optionNames: Names<ScheduleOptions> = { catchUp: true, onError: true, onTrouble: true }
const IN_WHEN = 'pass "timeZone" beside "cron", in the second argument'
const NO_RETRIES = 'a run is not retried; enqueue a job from the handler instead'
const foreign = {
  tz: IN_WHEN,
  timezone: IN_WHEN,
  timeZone: IN_WHEN,
  attempts: NO_RETRIES,
  retryLimit: NO_RETRIES,
}

/** See `Dure.schedule`. */
export function schedule(
  context: BlockContext,
  session: ClaimSession,
  name: string,
  when: When,
  run: (run: ScheduledRun) => unknown,
  options: ScheduleOptions = {},
): Schedule {
  checkLockName('schedule', name)
  checkOptionNames(context, options, { call: 'dure.schedule', names: optionNames, foreign })
  const { catchUp = 'once', onError, onTrouble } = options
  if (!['once', 'all', 'never'].includes(catchUp)) {
    refuseArgument(`catchUp is ${described(catchUp)}`, 'use "once", "all" or "never"')
  }
  if (typeof run !== 'function')
    throw new DureError('invalid', `handler must be a function; got ${described(run)}`)
  checkFailureOptions({ onError, onTrouble })
  const times = dueTimesOf(context, when)
  const where = `schedule ${name}`
  if (times.after(context.runtime.clock.wallMs()) === undefined) {
    logOf(context).warn(
      { event: 'schedule-ended', where },
      `${where}: all times of "${times.text}" are in the past`,
    )
  }
  const notifyError = (error: unknown): void =>
    void callHook(context, { hook: 'onError', where }, () => onError?.(error))
  const worker = { kind: 'schedule', name } as const
  const task = new BackgroundTask(context, {
    where,
    action: 'run',
    worker,
    onTrouble,
    onPermanentError: notifyError,
  })
  const onRemoved = (): void => void candidate.close()
  const leader = new ScheduleLeader(context, name, {
    times,
    run,
    catchUp,
    task,
    onError: notifyError,
    onTrouble,
    onRemoved,
  })
  const candidate = elect(context, session, `schedule/${name}`, (lead) => leader.lead(lead), {}, task)
  void candidate.ended.finally(() => task.close())
  return Object.assign(candidate, {
    async remove(call?: CallOptions): Promise<void> {
      validateCallOptions(call)
      await removeSchedule(context.store, name, call)
      // Not awaited: the handler itself may have called this.
      onRemoved()
    },
  })
}
