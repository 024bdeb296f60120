import { AsyncLocalStorage } from 'node:async_hooks'
import { unreachable } from '../../foundation/assert.ts'
import { errorDetails } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { dependingOn, HandlerWrites } from '../../ports/key-value/handler-writes.ts'
import type { Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import { inSpanOf } from '../../tracing/in-span.ts'
import { callAround } from '../core/around.ts'
import type { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, pause, sleep } from '../core/block-context.ts'
import { BusyHolders } from '../core/claim/busy-holders.ts'
import { type Claim, claimOf, comparisonsOf } from '../core/claim/claim.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { Hold } from '../core/claim/hold.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { type Ending, endingOf, HandlerRun } from '../core/handler-run.ts'
import { logOf } from '../core/monitor.ts'
import { retryUntilStopped } from '../core/retry.ts'
import { rangeOfRow } from '../core/rows/await-row.ts'
import { waitForChange } from '../core/rows/wait-for-change.ts'
import { type DueTimes, dateOf, type Timing } from './due-times.ts'
import { NEVER, Occurrences, occurrenceId, type Progress, type Timetable } from './occurrences.ts'
import { type RunRetries, refunded } from './run-retries.ts'
import {
  type RunRecord,
  readRun,
  readScheduleRow,
  readTombstone,
  rowKey,
  runRow,
  type ScheduleState,
  scheduleRow,
} from './schedule-rows.ts'
import type { ScheduledRun } from './scheduled-run.ts'

/**
 * The longest wait before the wall clock is read again, because it may be adjusted and the machine may be suspended.
 */
const WAIT_MS_MAX = 30_000
/**
 * The longest wait for the next run during which the leader does not watch the store. During a longer wait, the leader
 * watches for the schedule's removal, so that it can resign and let a new schedule of the same name start.
 */
const UNWATCHED_MS = 1_000
const RETRY_DELAY_MS = 1_000
const RESULT_CHARACTERS_MAX = 2_000

interface LeaderOptions {
  readonly times: DueTimes
  readonly timing: Timing
  readonly run: (run: ScheduledRun) => unknown
  readonly timeoutMs: number | undefined
  readonly graceMs: number | undefined
  readonly task: BackgroundTask
  readonly session: ClaimSession
  readonly retries: RunRetries
  readonly onRemoved: () => void
}

/** Tracks which scheduled run's handler, if any, the current code was called from. */
const callingRun = new AsyncLocalStorage<HandlerRun>()

type RunOutcome = Pick<RunRecord, 'result' | 'error' | 'errorDetails'>

/**
 * Runs a schedule while this process is its leader. The next due time is stored in a row, and is advanced in the same
 * commit that records the outcome of a run.
 */
export class ScheduleLeader {
  readonly #context: BlockContext
  readonly #name: string
  readonly #options: LeaderOptions
  readonly #occurrences = new Occurrences()
  /** The holder of a run is named by the version of the row that records its start. */
  readonly #busy: BusyHolders
  /**
   * The version of the schedule's removal marker (tombstone) when this process declared the schedule. Only a later
   * removal stops the schedule in this process.
   */
  readonly #knownRemoval: Promise<Version | undefined>
  /**
   * When this process became the leader. If this process changes the schedule's cron expression or interval, the old
   * definition applies to runs missed before this time, and the new definition to later runs.
   */
  #leadingSinceMs = 0
  readonly #draining = new AbortController()
  /** The version of the schedule's row after this process last started a run. */
  #startedVersion: Version | undefined
  /** The promise of the latest run, from the write that records its start until its outcome is recorded and its handler has stopped. */
  #inFlight: Promise<void> | undefined
  /** Set while a handler runs. */
  #handler: HandlerRun | undefined
  #hold: Hold | undefined
  /** The latest attempt that this process has tried to record as started, until it calls the handler. */
  #uncalled: Pick<ScheduleState, 'begunAt' | 'by'> | undefined

  constructor(context: BlockContext, name: string, options: LeaderOptions) {
    this.#context = context
    this.#name = name
    this.#options = options
    this.#busy = new BusyHolders(context, {
      where: `schedule ${name}`,
      key: (row) => rowKey(name, 'blocked', row),
    })
    this.#knownRemoval = retryUntilStopped(context.runtime, () => readTombstone(context.store, name), {
      signal: this.#draining.signal,
      // The election reports an outage, and the leader reads the tombstone again, and reports any other failure.
      onFailure: () => RETRY_DELAY_MS,
    }).then((tombstone) => tombstone?.version)
  }

  /** Runs the schedule while this process leads it. Never rejects. */
  async lead(lead: Claim): Promise<void> {
    const { runtime } = this.#context
    const { task } = this.#options
    this.#leadingSinceMs = runtime.clock.wallMs()
    const { signal } = lead
    const repeat = async (): Promise<void> => {
      while (!signal.aborted && !this.#isDraining) await this.#step(lead)
    }
    await retryUntilStopped(runtime, repeat, { signal, onFailure: (error) => task.failed(error) })
  }

  /**
   * Whether the caller is inside the handler of the current run. Such a caller would deadlock if it waited for the run
   * to finish.
   */
  get isCalledByHandler(): boolean {
    return this.#handler?.isRunning === true && callingRun.getStore() === this.#handler
  }

  /** See `IdleProbe`. The schedule is idle once a leader has stored this definition, and neither a run nor a retry is due. */
  async ifIdle(): Promise<string | undefined> {
    const { store, runtime } = this.#context
    const { record } = await readScheduleRow(store, this.#name)
    if (record === undefined) return undefined
    const { when, dueAt, count, retryAt } = record
    const isCurrent = when === this.#options.timing.when || retryAt !== undefined
    const isIdle = isCurrent && (retryAt ?? dueAt) > runtime.clock.wallMs()
    // A handler may still run after it has confirmed its run.
    return isIdle && this.#handler === undefined ? String(count) : undefined
  }

  /** Stops starting new runs. Resolves once the current run has been recorded or abandoned. */
  async drain(): Promise<void> {
    this.#draining.abort()
    // Errors of the run are ignored here, because `lead` reports them.
    await Promise.allSettled([this.#inFlight])
  }

  /** Reports the blocks of the event loop during runs, until the result is called. */
  reportBlocks(): () => void {
    return this.#busy.watch(this.#options.session, () =>
      this.#handler ? [String(this.#startedVersion)] : [],
    )
  }

  /** Aborts the signal of a run that has outlasted its leadership. Otherwise the leadership's end does that. */
  resigned(): void {
    if (this.#hold?.outlastsLease) this.#handler?.abort(new DureError('closed', 'the schedule was closed'))
  }

  /** Stops waiting for the handler. */
  interrupt(reason: DureError): void {
    this.#handler?.interrupt(reason)
  }

  get #isDraining(): boolean {
    return this.#draining.signal.aborted
  }

  async #step(lead: Claim): Promise<void> {
    const { store, runtime } = this.#context
    const { record, row } = await readScheduleRow(store, this.#name)
    const tombstone = await readTombstone(store, this.#name)
    const known = (await this.#knownRemoval) ?? tombstone.version
    if (tombstone.version !== absent && tombstone.version !== known) return this.#stop()
    const timetable = await this.#timetable(record)
    const nowMs = runtime.clock.wallMs()
    const current = this.#occurrences.current(timetable, record)
    if (record?.begunAt !== undefined && row.version !== this.#startedVersion) {
      // After an outage of the store, the previous leader is probably alive, and about to record its run.
      const graceMs = this.#options.session.outageGraceMs
      if (graceMs > 0) return pause(runtime, Math.ceil(Math.min(graceMs, RETRY_DELAY_MS)), lead.signal)
      if (await this.#busy.isAwaited(String(row.version))) return pause(runtime, RETRY_DELAY_MS, lead.signal)
    }
    // A run that has started was not missed, so it is restarted or retried however late it is.
    const hasStarted = record?.attempts !== undefined
    const progress = hasStarted ? current : this.#occurrences.catchUp(timetable, current, nowMs)
    const planned = stateOf(progress, record?.count ?? 0)
    const isStored = planned.when === record?.when && planned.dueAt === record.dueAt
    const next = isStored ? this.#withoutUncalled(record) : planned
    const dueInMs = (next.retryAt ?? next.dueAt) - nowMs
    const isDue = record !== undefined && dueInMs <= 0
    if (isDue && !this.#isDraining)
      await (this.#inFlight = this.#run(timetable, next, row, lead).finally(() => this.#awaitHandler()))
    // The write is conditional on the schedule's removal marker (`tombstone`) as well as on its row. Otherwise the
    // write could recreate the row of a schedule that has just been removed.
    else if (!isStored) await this.#write(lead, [row, tombstone], [scheduleRow(this.#name, next)])
    else if (!isDue) await this.#wait(dueInMs, tombstone, lead.signal)
  }

  /** An attempt whose start was stored, but whose handler this process never called, is not a crash. */
  #withoutUncalled(state: ScheduleState): ScheduleState {
    const { begunAt, by, attempts, count } = state
    if (attempts === undefined || begunAt === undefined) return state
    const isUncalled = begunAt === this.#uncalled?.begunAt && by === this.#uncalled.by
    return isUncalled ? { ...stateOf(state, count), attempts: refunded(attempts) } : state
  }

  /** Waits for a handler that has timed out, so that it does not overlap with the next run. */
  async #awaitHandler(): Promise<void> {
    await this.#handler?.stopped(this.#options.graceMs)
    this.#handler = undefined
  }

  #stop(): void {
    const where = `schedule ${this.#name}`
    logOf(this.#context).warn(
      { event: 'schedule-removed', where },
      `${where}: the schedule was removed, so this process stops running it`,
    )
    this.#options.onRemoved()
  }

  async #wait(dueInMs: number, tombstone: Comparison, signal: AbortSignal): Promise<void> {
    const { store, runtime } = this.#context
    const waitMs = Math.min(dueInMs, WAIT_MS_MAX)
    if (waitMs <= UNWATCHED_MS) {
      this.#options.task.succeeded()
      return sleep(runtime, waitMs, signal)
    }
    const untilMs = runtime.clock.monotonicMs() + waitMs
    const from = await store.cursor()
    if ((await readTombstone(store, this.#name)).version !== tombstone.version) return
    this.#options.task.succeeded()
    const leftMs = untilMs - runtime.clock.monotonicMs()
    await waitForChange(this.#context, rangeOfRow(tombstone.key), {
      from,
      waitMs: leftMs,
      dueInMs: dueInMs - waitMs + leftMs,
      signal,
    })
  }

  /** Derives the timetable from the row, which names an earlier expression until its overdue runs have happened. */
  async #timetable(stored: ScheduleState | undefined): Promise<Timetable> {
    const { store, runtime } = this.#context
    const { times, timing } = this.#options
    if (stored === undefined || stored.when === timing.when)
      return this.#occurrences.start(times, timing, runtime.clock.wallMs())
    // The change follows the last run that started, even if this clock is behind that of the previous leader.
    const last =
      stored.attempts === undefined ? (await readRun(store, this.#name, stored.count - 1)).record : stored
    const changedAt = Math.max(this.#leadingSinceMs, last?.dueAt ?? 0)
    const timetable = this.#occurrences.start(times, timing, changedAt)
    const before = { settings: { ...timing, when: stored.when }, firstAt: stored.dueAt }
    return this.#occurrences.inherit(timetable, before, stored, changedAt)
  }

  async #run(timetable: Timetable, state: ScheduleState, row: Comparison, lead: Claim): Promise<void> {
    const { store, runtime } = this.#context
    const { name: by = 'a process', clock } = runtime
    const { retries } = this.#options
    lead.signal.throwIfAborted()
    const begunAt = clock.wallMs()
    const startMs = clock.monotonicMs()
    const next = stateOf(state, state.count)
    const id = occurrenceId(this.#name, next.dueAt)
    const intervalMs = this.#occurrences.intervalAfter(timetable, next.dueAt)
    const { attempts, crashError } = retries.next(state, begunAt, intervalMs)
    if (!crashError) this.#uncalled = { begunAt, by }
    const started = await this.#write(
      lead,
      [row],
      [scheduleRow(this.#name, { ...next, begunAt, by, attempts })],
    )
    this.#startedVersion = started?.version
    if (started === undefined) return
    const release = async (): Promise<void> =>
      void (await this.#write(
        lead,
        [started],
        [scheduleRow(this.#name, { ...next, attempts: refunded(attempts) })],
      ))
    const lease = this.#options.session.current?.lease
    if (lease === undefined || lead.signal.aborted) return crashError ? undefined : release()
    this.#uncalled = undefined
    const writes = HandlerWrites.start(store)
    const startedRow = dependingOn(started, writes)
    const recordRun = (outcome: RunOutcome): Operation =>
      runRow(this.#name, next.count, {
        dueAt: next.dueAt,
        begunAt,
        durationMs: clock.monotonicMs() - startMs,
        by,
        ...(attempts.counted > 1 && { attempts: attempts.counted }),
        ...outcome,
      })
    const finishOperations = (outcome: RunOutcome): Operation[] => {
      // A run that is retried does not stand for the occurrences that have come due since its first failure.
      const progress = this.#occurrences.afterRun(timetable, next.dueAt, attempts.failedAt ?? clock.wallMs())
      return [scheduleRow(this.#name, stateOf(progress, next.count + 1)), recordRun(outcome)]
    }
    const renew = (): Promise<boolean> => this.#busy.renew(String(startedRow.version), startedRow)
    const hold = (this.#hold = new Hold({ context: this.#context }, { lease, signal: lead.signal, renew }))
    const handler = new HandlerRun(this.#context, {
      where: `schedule ${this.#name}`,
      lease: lead.signal,
      hold,
      writes,
      overdue: { health: retries.health, work: () => `run ${id}` },
      retried: { id: () => id, sinceMs: state.attempts && next.dueAt },
    })
    const rows = [...comparisonsOf(lead, store), startedRow]
    // A leader that restarts the run rewrites `startedRow`, so that row alone is a fence.
    const claim = claimOf(store, () => (hold.outlastsLease ? [startedRow] : rows), handler, {
      get operations() {
        return finishOperations({})
      },
      ...handler.confirmation(true),
      beforeCommit: () => handler.beforeLeasedCommit(),
    })
    const run = Object.assign(claim, { id, dueAt: dateOf(next.dueAt), attempt: attempts.counted })
    const ending = crashError ? { error: crashError } : await endingOf(this.#call(handler, run))
    const attempt = await handler.conclude(ending, async () => {
      const { version } = await this.#options.task.retry(lead.signal, () => store.get(startedRow.key))
      return version !== startedRow.version || undefined
    })
    let outcome: RunOutcome
    switch (attempt.kind) {
      case 'confirmed':
        // The run is done, so an error of its handler is only reported.
        if ('error' in ending) void retries.callOnError(ending.error, run)
        outcome = this.#report(run, ending)
        break
      case 'finished':
        outcome = this.#report(run, attempt)
        if (await this.#recordFinished(lead, startedRow, finishOperations(outcome))) return
        break
      case 'stopped-early':
        if (!hasCode(lead.signal.reason, 'closed')) handler.logStoppedEarly(`run ${id}`, { id })
        return
      case 'released':
        return release()
      case 'failed':
      case 'cancelled': {
        const isHeld = hold.outlastsLease && !handler.isLost && !this.#isDraining
        // A run that was interrupted by the loss of the leadership is restarted by the next leader.
        if (lead.signal.aborted && !isHeld) return
        const { error } = attempt
        const failed = {
          run,
          error,
          attempts,
          intervalMs,
          startedAtMs: begunAt,
          isOverdue: handler.isOverdue,
        }
        if (crashError) void retries.callOnError(error, run)
        const retry = crashError ? undefined : await retries.decide(failed)
        outcome = retry ? {} : this.#report(run, attempt)
        const operations = retry
          ? [scheduleRow(this.#name, { ...next, ...retry })]
          : finishOperations(outcome)
        if (await this.#recordFinished(lead, startedRow, operations)) return
        break
      }
      default:
        return unreachable(attempt)
    }
    if (Object.keys(outcome).length === 0) return
    // A transaction inside the handler may already have recorded the run as finished. The handler had not returned yet,
    // so that record lacks its result or error. Add it now.
    const recorded = await this.#options.task.retry(lead.signal, () => readRun(store, this.#name, next.count))
    if (recorded.record?.begunAt === begunAt) await this.#write(lead, [recorded.row], [recordRun(outcome)])
  }

  #call(handler: HandlerRun, run: ScheduledRun): Promise<unknown> {
    const { id, attempt } = run
    const descriptor = { name: `run ${this.#name}`, attributes: { 'dure.schedule.run': id } }
    const call = async (): Promise<unknown> =>
      callAround(
        this.#context,
        { kind: 'schedule', name: this.#name, id, key: undefined, attempt },
        { run: () => callingRun.run(handler, this.#options.run, run), claims: [run] },
      )
    this.#handler = handler
    // A run has no caller, so each one starts a new trace.
    return inSpanOf(this.#context, undefined, descriptor, () => handler.start(call, this.#options.timeoutMs))
  }

  /**
   * Records an attempt whose handler has returned or thrown, even if the leadership has ended meanwhile. A leader that restarts the run
   * rewrites `startedRow`, which fences this off. Only a process that is closing gives up when its leadership ends.
   */
  async #recordFinished(
    lead: Claim,
    startedRow: Comparison,
    operations: readonly Operation[],
  ): Promise<boolean> {
    const { task } = this.#options
    const commit = async (): Promise<boolean> =>
      (await this.#context.store.commit({ comparisons: [startedRow], operations })).committed
    try {
      return await task.retry(lead.signal, commit)
    } catch (error) {
      if (!lead.signal.aborted || this.#isDraining) throw error
      return task.retry(this.#draining.signal, commit)
    }
  }

  /** Reports how a run has ended, and returns what its record says. */
  #report(run: ScheduledRun, ending: Ending<unknown>): RunOutcome {
    const { retries } = this.#options
    if ('result' in ending) {
      retries.ended()
      return ending.result === undefined ? {} : { result: formatResult(ending.result) }
    }
    const { error } = ending
    retries.failedPermanently(run, error)
    return { error: errorText(error), errorDetails: errorDetails(error, this.#context.runtime) }
  }

  /**
   * Commits `operations` if `rows` are unchanged, so that a delayed attempt cannot move the schedule back. Transient
   * errors are retried while this process is the leader. Returns the new version of the first of `rows`, or undefined
   * if a comparison failed and the rows must be read again.
   */
  async #write(
    lead: Claim,
    rows: readonly Comparison[],
    operations: readonly Operation[],
  ): Promise<Comparison | undefined> {
    const { store, runtime } = this.#context
    const comparisons = [...rows, ...comparisonsOf(lead, store)]
    // The commit is attempted once even if the schedule is closing. Otherwise a run whose handler has returned would
    // not be recorded, and the next leader would run it again.
    const result = await this.#options.task.retry(lead.signal, () =>
      store.commit({ comparisons, operations }),
    )
    if (result.committed) return { key: rows[0]!.key, version: result.version }
    // All of `rows` were unchanged, so it was the leadership comparison that failed: this process is no longer the
    // leader, although `lead.signal` has not aborted yet. Pause before retrying.
    if (rows.every(({ version }, at) => result.found[at] === version))
      await pause(runtime, RETRY_DELAY_MS, lead.signal)
    return undefined
  }
}

const stateOf = ({ when, dueAt }: Progress, count: number): ScheduleState => ({
  when,
  dueAt: dueAt < NEVER ? dueAt : Number.MAX_SAFE_INTEGER,
  count,
})

function formatResult(value: unknown): string {
  let shown: string | undefined
  try {
    shown = typeof value === 'string' ? value : JSON.stringify(value)
  } catch {
    // The result is not JSON-serializable. It is only shown to operators, so fall back to a description.
  }
  return (shown ?? described(value)).slice(0, RESULT_CHARACTERS_MAX)
}
