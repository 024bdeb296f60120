import type { Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { validateCallOptions, validateCloseOptions } from '../../ports/key-value/validation.ts'
import { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { checkDelay, checkFailureOptions } from '../core/failure-policy.ts'
import { type CloseOptions, closable } from '../core/graceful-close.ts'
import { callHook, logOf } from '../core/monitor.ts'
import { refuseFilters } from '../core/refuse-filters.ts'
import type { OnTrouble } from '../core/trouble.ts'
import { elect } from '../election/elect.ts'
import { checkLockName } from '../lock/lock-name.ts'
import { removeSchedule } from './admin.ts'
import {
  belongInWhen,
  dueTimesOf,
  type TimingOptions,
  timingNames,
  timingOf,
  type When,
} from './due-times.ts'
import { ScheduleLeader } from './schedule-leader.ts'
import type { ScheduledRun } from './scheduled-run.ts'

export interface ScheduleOptions extends TimingOptions {
  /**
   * The time limit of a run. When it passes, `run.signal` is aborted and the run is recorded as failed, which fences
   * off its later writes with `tx.confirm(run)` or `{ holding: run }`. By default there is no limit, and a handler that
   * never returns blocks all later runs.
   */
  readonly timeoutMs?: number | undefined
  /** How long the next run waits for a handler that has timed out and has not returned (default 30,000). */
  readonly graceMs?: number | undefined
  /**
   * Called with errors that the handler throws, and with permanent errors of the schedule itself. A failed run is
   * recorded, and is not retried.
   */
  readonly onError?: (error: unknown) => void
  /** Called for the same errors as `onError`. Pass `webhook(url)` to notify an operator. */
  readonly onTrouble?: OnTrouble
}

/** A schedule that this process runs as the leader, or for which it is a standby. */
export interface Schedule extends AsyncDisposable {
  /**
   * Stops the schedule in this process only. By default it aborts `run.signal` at once, and waits for the handler. With
   * `timeoutMs`, a run in flight gets that long to finish; then its signal is aborted, and another process restarts it.
   * Called by the handler itself, it returns without waiting.
   */
  close(options?: CloseOptions): Promise<void>
  /**
   * Deletes the schedule and its history, and stops it in every process. No run starts after this has resolved, but it
   * does not wait for a run in flight. A later `dure.schedule` with the same name starts from scratch, without catching
   * up.
   */
  remove(options?: CallOptions): Promise<void>
}

const optionNames: Names<ScheduleOptions> = {
  ...timingNames,
  timeoutMs: true,
  graceMs: true,
  onError: true,
  onTrouble: true,
}
const NO_RETRIES = 'a run is not retried; use queue.schedules, whose jobs are'
const foreign = {
  ...belongInWhen,
  attempts: NO_RETRIES,
  retryLimit: NO_RETRIES,
  backoffMs: NO_RETRIES,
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
  const { timeoutMs, graceMs, onError, onTrouble } = options
  if (typeof run !== 'function')
    throw new DureError('invalid', `handler must be a function; got ${described(run)}`)
  checkFailureOptions({ onError, onTrouble, timeoutMs })
  if (graceMs !== undefined) checkDelay('graceMs', graceMs)
  const times = dueTimesOf(context, when)
  const timing = timingOf(times, options)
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
  const onRemoved = (): void => void resign()
  const leader = new ScheduleLeader(context, name, {
    times,
    timing,
    run,
    timeoutMs,
    graceMs,
    task,
    session,
    onError: notifyError,
    onTrouble,
    onRemoved,
  })
  const candidate = elect(context, session, `schedule/${name}`, (lead) => leader.lead(lead), {}, task)
  const closeCandidate = candidate.close
  const resign = (): Promise<void> => {
    leader.resigned()
    return closeCandidate()
  }
  const unwatchBlocks = leader.reportBlocks()
  const graceful = closable(context, where, {
    ifIdle: () => leader.ifIdle(),
    async stop() {
      await leader.drain()
      await Promise.all([resign(), candidate.ended])
    },
    release(reason) {
      // Give up the leadership before interrupting the handler, so that the run is left to the next leader instead of
      // being recorded as failed.
      void resign()
      leader.interrupt(reason)
    },
  })
  void candidate.ended.finally(() => {
    task.close()
    unwatchBlocks()
    return graceful.close()
  })
  const close = async (closeOptions?: CloseOptions): Promise<void> => {
    validateCloseOptions(closeOptions)
    const { isCalledByHandler } = leader
    if (closeOptions?.timeoutMs === undefined) void resign()
    const closed = graceful.close(closeOptions)
    if (!isCalledByHandler) await closed
  }
  return Object.assign(candidate, {
    close,
    [Symbol.asyncDispose]: () => close(),
    async remove(call?: CallOptions): Promise<void> {
      refuseFilters('schedule.remove', call)
      validateCallOptions(call)
      await removeSchedule(context.store, name, call)
      // Stop the schedule in this process without waiting: the caller may be its own handler, which would deadlock.
      onRemoved()
    },
  })
}
