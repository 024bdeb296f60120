import { checkOptions, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { validateCallOptions, validateCloseOptions } from '../../ports/key-value/validation.ts'
import { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { checkDelay, checkFailureOptions, checkRetryLimits } from '../core/failure-policy.ts'
import { type CloseOptions, closable } from '../core/graceful-close.ts'
import { checkPositiveInteger } from '../core/job-settings.ts'
import { callHook, logOf } from '../core/monitor.ts'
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
import { RunRetries, type RunRetryOptions } from './run-retries.ts'
import { ScheduleLeader } from './schedule-leader.ts'
import type { ScheduledRun } from './scheduled-run.ts'

export interface ScheduleOptions extends TimingOptions, RunRetryOptions {
  /**
   * The time limit of an attempt, or `Infinity`. When it passes, `run.signal` is aborted and the attempt fails, which fences
   * off its later writes with `tx.confirm(run)` or `{ holding: run }`. By default the schedule is `degraded` after 15 minutes,
   * and the signal aborts after an hour, but the next attempt or run starts only once the handler has returned.
   */
  readonly timeoutMs?: number | undefined
  /** How long the next attempt or run waits for a handler that has exceeded `timeoutMs` and has not returned (default 30,000). */
  readonly graceMs?: number | undefined
}

/** A schedule that this process runs as the leader, or for which it is a standby. */
export interface Schedule extends AsyncDisposable {
  /**
   * Stops the schedule in this process only, and waits for the run in flight. After `timeoutMs`, the run's signal is aborted,
   * and another process restarts it; that attempt does not count. A pending retry is left to the next leader. Called by
   * the handler itself, it returns without waiting.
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
  attempts: true,
  retryForMs: true,
  crashes: true,
  backoffMs: true,
  timeoutMs: true,
  graceMs: true,
  onError: true,
  onTrouble: true,
}
const foreign = { ...belongInWhen, retryLimit: 'use attempts, which includes the first attempt' }

const LIMITS = ['attempts', 'retryForMs', 'crashes', 'backoffMs', 'timeoutMs', 'graceMs'] as const

/** The retry and timeout options, which may also stand beside the times, as in `{ cron, attempts: 1 }`. */
type ScheduleLimits = Pick<ScheduleOptions, (typeof LIMITS)[number]>

/** Moves the limits that stand beside the times to the options. */
function splitLimits(given: When & ScheduleLimits, options: ScheduleOptions): [When, ScheduleOptions] {
  const names = LIMITS.filter((name) => given?.[name] !== undefined)
  if (names.length === 0) return [given, options]
  const [when, all] = [{ ...given }, { ...options }]
  for (const name of names) {
    if (all[name] !== undefined)
      refuseArgument(
        `the schedule has ${name} both beside its times and in its options`,
        'remove one of them',
      )
    Object.assign(all, { [name]: when[name] })
    delete when[name]
  }
  return [when, all]
}

/** See `Dure.schedule`. */
export function schedule(
  context: BlockContext,
  session: ClaimSession,
  name: string,
  givenWhen: When & ScheduleLimits,
  run: (run: ScheduledRun) => unknown,
  givenOptions: ScheduleOptions = {},
): Schedule {
  const [when, options] = splitLimits(givenWhen, givenOptions)
  checkLockName('schedule', name)
  checkOptions('dure.schedule', options, optionNames, foreign)
  const { attempts, timeoutMs, graceMs, onError, onTrouble } = options
  if (typeof run !== 'function')
    throw new DureError('invalid', `handler must be a function; got ${described(run)}`)
  checkFailureOptions(options)
  checkRetryLimits(options)
  if (attempts !== undefined && attempts !== Infinity) checkPositiveInteger('attempts', attempts)
  if (graceMs !== undefined) checkDelay('graceMs', graceMs)
  const times = dueTimesOf(when)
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
    retries: new RunRetries(context, where, task, options),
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
    owner: task,
    ifIdle: () => leader.ifIdle(),
    async stop() {
      await leader.drain()
      await Promise.all([resign(), candidate.ended])
    },
    release(reason) {
      leader.interrupt(reason)
      void resign()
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
    const closed = graceful.close(closeOptions)
    if (!isCalledByHandler) await closed
  }
  return Object.assign(candidate, {
    close,
    [Symbol.asyncDispose]: () => close(),
    async remove(call?: CallOptions): Promise<void> {
      checkOptions('schedule.remove', call, callNames)
      validateCallOptions(call)
      await removeSchedule(context.store, name, call)
      // Stop the schedule in this process without waiting: the caller may be its own handler, which would deadlock.
      onRemoved()
    },
  })
}
