import { described } from '../../foundation/described.ts'
import { errorDetails } from '../../foundation/error-details.ts'
import type { Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import { inSpanOf } from '../../tracing/in-span.ts'
import type { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, pause, sleep } from '../core/block-context.ts'
import { type Claim, claimOf, comparisonsOf } from '../core/claim/claim.ts'
import { errorText } from '../core/error-text.ts'
import { logOf, reportTrouble } from '../core/monitor.ts'
import { retryUntilStopped } from '../core/retry.ts'
import { rangeOfRow } from '../core/rows/await-row.ts'
import { waitForChange } from '../core/rows/wait-for-change.ts'
import type { OnTrouble } from '../core/trouble.ts'
import { type DueTimes, dateOf, dueTimesOfText } from './due-times.ts'
import {
  type RunNote,
  readRun,
  readScheduleRow,
  readTombstone,
  runRow,
  type ScheduleNote,
  scheduleRow,
} from './schedule-rows.ts'
import type { ScheduledRun } from './scheduled-run.ts'

const LATE_MS = 60_000
/** The longest single wait, because the wall clock may be adjusted and the machine may be suspended. */
const LOOK_MS = 30_000
/**
 * Longer waits watch for a removal, so that this process yields the leadership to a schedule that replaces this one.
 */
const UNWATCHED_MS = 1_000
const AGAIN_MS = 1_000
const TEXT_CHARACTERS_MAX = 2_000
/** The `dueAt` of a schedule whose last time has passed. */
const NEVER = Number.MAX_SAFE_INTEGER

interface Plan {
  readonly times: DueTimes
  readonly run: (run: ScheduledRun) => unknown
  readonly catchUp: 'once' | 'all' | 'never'
  readonly task: BackgroundTask
  readonly onError: (error: unknown) => void
  readonly onTrouble: OnTrouble | undefined
  readonly onRemoved: () => void
}

type Ending = Pick<RunNote, 'result' | 'error' | 'errorDetails'>

/**
 * Runs a schedule while this process is its leader. The next due time is stored in a row, and is advanced in the same
 * commit that records the outcome of a run.
 */
export class ScheduleLeader {
  readonly #context: BlockContext
  readonly #name: string
  readonly #plan: Plan
  /** The version of the tombstone when this process declared the schedule. Only a newer one stops it. */
  #knownRemoval: Promise<Version | undefined>
  /** Due times up to this moment follow the stored expression. Later ones follow the expression of this process. */
  #leadingSinceMs = 0

  constructor(context: BlockContext, name: string, plan: Plan) {
    this.#context = context
    this.#name = name
    this.#plan = plan
    this.#knownRemoval = readTombstone(context.store, name).then(
      ({ version }) => version,
      // The leader reads it again, and reports the error.
      () => undefined,
    )
  }

  /** Never rejects. */
  async lead(lead: Claim): Promise<void> {
    const { runtime } = this.#context
    const { task } = this.#plan
    this.#leadingSinceMs = runtime.clock.wallMs()
    const { signal } = lead
    const repeat = async (): Promise<void> => {
      while (!signal.aborted) await this.#step(lead)
    }
    await retryUntilStopped(runtime, repeat, { signal, onFailure: (error) => task.failed(error) })
  }

  async #step(lead: Claim): Promise<void> {
    const { store, runtime } = this.#context
    const { note, row } = await readScheduleRow(store, this.#name)
    const tombstone = await readTombstone(store, this.#name)
    const known = (await this.#knownRemoval) ?? tombstone.version
    this.#knownRemoval = Promise.resolve(known)
    if (tombstone.version !== absent && tombstone.version !== known) return this.#stop()
    const next = this.#next(note)
    const waitMs = Math.min(next.dueAt - runtime.clock.wallMs(), LOOK_MS)
    // After a removal the row is absent again, so the write that creates it compares the tombstone.
    if (next !== note) await this.#write(lead, [row, tombstone], [scheduleRow(this.#name, next)])
    else if (waitMs > 0) await this.#wait(waitMs, tombstone, lead.signal)
    else await this.#run(next, row, lead)
  }

  #stop(): void {
    const where = `schedule ${this.#name}`
    logOf(this.#context).warn(
      { event: 'schedule-removed', where },
      `${where}: it was removed, so this process stops running it`,
    )
    this.#plan.onRemoved()
  }

  async #wait(waitMs: number, tombstone: Comparison, signal: AbortSignal): Promise<void> {
    const { store, runtime } = this.#context
    if (waitMs <= UNWATCHED_MS) {
      this.#plan.task.succeeded()
      return sleep(runtime, waitMs, signal)
    }
    const untilMs = runtime.clock.monotonicMs() + waitMs
    const from = await store.cursor()
    if ((await readTombstone(store, this.#name)).version !== tombstone.version) return
    this.#plan.task.succeeded()
    const leftMs = untilMs - runtime.clock.monotonicMs()
    await waitForChange(this.#context, rangeOfRow(tombstone.key), { from, waitMs: leftMs, signal })
  }

  #next(stored: ScheduleNote | undefined): ScheduleNote {
    const { times, catchUp } = this.#plan
    const nowMs = this.#context.runtime.clock.wallMs()
    const isMissed = catchUp === 'never' && stored !== undefined && nowMs - stored.dueAt > LATE_MS
    // A run that is already due is kept, even if the expression has changed since.
    if (stored !== undefined && !isMissed && (stored.when === times.text || stored.dueAt <= nowMs))
      return stored
    return { when: times.text, dueAt: times.after(nowMs) ?? NEVER, count: stored?.count ?? 0 }
  }

  async #run(next: ScheduleNote, row: Comparison, lead: Claim): Promise<void> {
    const { store, runtime } = this.#context
    const { name: by = 'a process', clock } = runtime
    lead.signal.throwIfAborted()
    const begunAt = clock.wallMs()
    const startMs = clock.monotonicMs()
    const begun = await this.#write(lead, [row], [scheduleRow(this.#name, { ...next, begunAt, by })])
    if (begun === undefined || lead.signal.aborted) return
    const record = (how: Ending): Operation =>
      runRow(this.#name, next.count, {
        dueAt: next.dueAt,
        begunAt,
        durationMs: clock.monotonicMs() - startMs,
        by,
        ...how,
      })
    const ended = (how: Ending): Operation[] => [scheduleRow(this.#name, this.#after(next)), record(how)]
    let isConfirmed = false
    const claim = claimOf(store, [...comparisonsOf(lead, store), begun], lead.signal, {
      get operations() {
        return ended({})
      },
      confirmed: () => (isConfirmed = true),
    })
    const id = `${this.#name}/${dateOf(next.dueAt).toISOString()}`
    let how: Ending
    try {
      const run = Object.assign(claim, { id, dueAt: dateOf(next.dueAt) })
      const form = { name: `run ${this.#name}`, attributes: { 'dure.schedule.run': id } }
      // A run has no caller, so each one starts a new trace.
      const result = await inSpanOf(this.#context, undefined, form, async () => this.#plan.run(run))
      how = result === undefined ? {} : { result: shortText(result) }
    } catch (error) {
      // A run that was interrupted by the loss of the leadership is restarted by the next leader.
      if (lead.signal.aborted && !isConfirmed) return
      how = this.#failed(id, error)
    }
    if (!isConfirmed && (await this.#write(lead, [begun], ended(how))) !== undefined) return
    if (Object.keys(how).length === 0) return
    // A transaction of the handler may have recorded the run already, without its result.
    const recorded = await this.#plan.task.retry(lead.signal, () => readRun(store, this.#name, next.count))
    if (recorded.note?.begunAt === begunAt) await this.#write(lead, [recorded.row], [record(how)])
  }

  #failed(id: string, error: unknown): Ending {
    const { onError, onTrouble } = this.#plan
    const where = `schedule ${this.#name}`
    reportTrouble(this.#context, onTrouble, {
      kind: 'handler-error',
      where,
      error,
      summary: `run ${id} failed`,
    })
    onError(error)
    return { error: errorText(error), errorDetails: errorDetails(error, this.#context.runtime) }
  }

  /** The state after a run. The next due time follows the run's due time with `catchUp: 'all'`, and otherwise now. */
  #after({ dueAt, when, count }: ScheduleNote): ScheduleNote {
    const { times, catchUp } = this.#plan
    let fromMs = catchUp === 'all' ? dueAt : Math.max(dueAt, this.#context.runtime.clock.wallMs())
    if (catchUp === 'all' && when !== times.text) {
      const missed = dueTimesOfText(when).after(dueAt)
      if (missed !== undefined && missed <= this.#leadingSinceMs)
        return { when, dueAt: missed, count: count + 1 }
      fromMs = Math.max(dueAt, this.#leadingSinceMs)
    }
    return { when: times.text, dueAt: times.after(fromMs) ?? NEVER, count: count + 1 }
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
    // The first attempt is made even while the schedule closes: a run that has returned must not be restarted.
    const result = await this.#plan.task.retry(lead.signal, () => store.commit({ comparisons, operations }))
    if (result.committed) return { key: rows[0]!.key, version: result.version }
    // The leadership is lost, but the signal has not aborted yet.
    if (rows.every(({ version }, at) => result.found[at] === version))
      await pause(runtime, AGAIN_MS, lead.signal)
    return undefined
  }
}

function shortText(value: unknown): string {
  let shown: string | undefined
  try {
    shown = typeof value === 'string' ? value : JSON.stringify(value)
  } catch {
    // The result is only shown to operators, so one that is not JSON is described instead.
  }
  return (shown ?? described(value)).slice(0, TEXT_CHARACTERS_MAX)
}
