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
/** The clock may be set, and a machine may sleep, so no wait is longer than this. */
const LOOK_MS = 30_000
/** A longer wait watches for a removal, so that this process does not keep the leadership from a schedule that replaces it. */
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

/** What the leader of a schedule does: it keeps in a row what is next, and advances that in the commit that records how a run ended. */
export class ScheduleLeader {
  readonly #context: BlockContext
  readonly #name: string
  readonly #plan: Plan
  /** The version of the tombstone when this process declared the schedule. Only a newer one stops it. */
  #knownRemoval: Promise<Version | undefined>
  /** Times up to this moment follow the stored expression, and later ones that of this process. */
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
    // A run that is due is kept, whatever expression made it due.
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
      // No caller asked for the run, so each one is a trace of its own.
      const result = await inSpanOf(this.#context, undefined, form, async () => this.#plan.run(run))
      how = result === undefined ? {} : { result: shortText(result) }
    } catch (error) {
      // A run that was cut short by the end of the leadership is restarted by the next leader.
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

  /** What is next after a run: counted from the run's own time with `catchUp: 'all'`, and otherwise from now. */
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
   * Retries transient errors for as long as this process leads, and returns the new version of the first of `rows`. It compares them, so that
   * an attempt that arrives late cannot set the schedule back. Undefined if it was refused: the rows have to be read again.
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
    // The leadership is lost, and the signal has not fired yet.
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
