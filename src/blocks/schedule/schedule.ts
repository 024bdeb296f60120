import { checkNames, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import type { Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { inSpanOf } from '../../tracing/in-span.ts'
import { type BlockContext, sleep } from '../block-context.ts'
import { type Claim, claimOf, comparisonsOf } from '../claim/claim.ts'
import type { ClaimSession } from '../claim/claim-session.ts'
import { isTransient } from '../core/retry-policy.ts'
import { elect } from '../election/elect.ts'
import { checkName } from '../lock/place.ts'
import { errorText } from '../trouble/error-text.ts'
import { dateOf, dueTimesOf, type When } from './due-times.ts'
import { type RunNote, readScheduleRow, runRow, type ScheduleNote, scheduleRow } from './schedule-rows.ts'

/** One run of a schedule. */
export interface ScheduledRun extends Claim {
  /** The same when the run is begun again, after its process has died: a key for what is done elsewhere. */
  readonly id: string
  readonly dueAt: Date
}

export interface ScheduleOptions {
  /**
   * What becomes of times that passed while no process was there: `once` runs for the first of them and goes on (the default), `all` runs
   * for each, `never` leaves out what is more than a minute late.
   */
  readonly catchUp?: 'once' | 'all' | 'never'
  /** Told what the function throws. The run is kept as failed in any case. */
  readonly onError?: (error: unknown) => void
}

const optionNames: Names<ScheduleOptions> = { catchUp: true, onError: true }
const LATE_MS = 60_000
/** The clock may be set, and a machine may sleep: it is looked at so often. */
const LOOK_MS = 30_000
const AGAIN_MS = 1_000
const TEXT_CHARACTERS_MAX = 2_000

type RunFunction = (run: ScheduledRun) => unknown

/** See `Dure.schedule`. */
export function schedule(
  context: BlockContext,
  session: ClaimSession,
  name: string,
  when: When,
  run: RunFunction,
  options: ScheduleOptions = {},
): AsyncDisposable {
  checkName('schedule', name)
  checkNames('the options', options, optionNames)
  const { catchUp = 'once', onError } = options
  if (!['once', 'all', 'never'].includes(catchUp)) {
    refuseArgument(`catchUp is ${described(catchUp)}`, 'use "once", "all" or "never"')
  }
  if (typeof run !== 'function') refuseArgument(`asked to schedule ${described(run)}`, 'give a function')
  const planned = new Schedule(context, name, { times: dueTimesOf(when), run, catchUp, onError })
  return elect(context, session, `schedule/${name}`, (lead) => planned.lead(lead), {
    // Another process leads then, and this one stands again.
    onError: () => {},
  })
}

interface Plan {
  readonly times: ReturnType<typeof dueTimesOf>
  readonly run: RunFunction
  readonly catchUp: 'once' | 'all' | 'never'
  readonly onError: ((error: unknown) => void) | undefined
}

/** What the leader of a schedule does: it keeps in a row what is next, and moves that on in the commit that keeps how a run ended. */
class Schedule {
  readonly #context: BlockContext
  readonly #name: string
  readonly #plan: Plan

  constructor(context: BlockContext, name: string, plan: Plan) {
    this.#context = context
    this.#name = name
    this.#plan = plan
  }

  async lead(lead: Claim): Promise<void> {
    while (!lead.signal.aborted) {
      try {
        const { store, runtime } = this.#context
        const { note, row } = await readScheduleRow(store, this.#name)
        const next = this.#next(note)
        if (next === undefined) return
        const waitMs = next.dueAt - runtime.clock.wallMs()
        if (next !== note) await this.#write(lead, row, [scheduleRow(this.#name, next)])
        else if (waitMs > 0) await sleep(runtime, Math.min(waitMs, LOOK_MS), lead.signal)
        else await this.#run(next, row, lead)
      } catch (error) {
        if (lead.signal.aborted || !isTransient(error)) throw error
        await sleep(this.#context.runtime, AGAIN_MS, lead.signal)
      }
    }
  }

  /** Undefined when it is never due again. */
  #next(stored: ScheduleNote | undefined): ScheduleNote | undefined {
    const { times, catchUp } = this.#plan
    const nowMs = this.#context.runtime.clock.wallMs()
    const isMissed = catchUp === 'never' && stored !== undefined && nowMs - stored.dueAt > LATE_MS
    if (stored?.when === times.text && !isMissed) return stored
    const dueAt = times.after(nowMs)
    if (dueAt === undefined) return undefined
    return { when: times.text, dueAt, count: stored?.count ?? 0 }
  }

  async #run(next: ScheduleNote, row: Comparison, lead: Claim): Promise<void> {
    const { store, runtime } = this.#context
    const { name: by = 'a process', clock } = runtime
    lead.signal.throwIfAborted()
    const begunAt = clock.wallMs()
    const startMs = clock.monotonicMs()
    const begun = await this.#write(lead, row, [scheduleRow(this.#name, { ...next, begunAt, by })])
    if (begun === undefined || lead.signal.aborted) return
    const ended = (how: Pick<RunNote, 'result' | 'error'>): Operation[] => {
      const note = { dueAt: next.dueAt, begunAt, durationMs: clock.monotonicMs() - startMs, by, ...how }
      return [...this.#after(next), runRow(this.#name, next.count, note)]
    }
    let isConfirmed = false
    const claim = claimOf(store, [...comparisonsOf(lead, store), begun], lead.signal, {
      get operations() {
        return ended({})
      },
      confirmed: () => (isConfirmed = true),
    })
    const id = `${this.#name}/${dateOf(next.dueAt).toISOString()}`
    let how: Pick<RunNote, 'result' | 'error'>
    try {
      const run = Object.assign(claim, { id, dueAt: dateOf(next.dueAt) })
      const form = { name: `run ${this.#name}`, attributes: { 'dure.schedule.run': id } }
      // Nobody asked for it but the time: each run is a trace of its own.
      const result = await inSpanOf(this.#context, undefined, form, async () => this.#plan.run(run))
      how = result === undefined ? {} : { result: shortText(result) }
    } catch (error) {
      // What was cut short because another process leads is begun again there.
      if (lead.signal.aborted) throw error
      how = { error: shortText(errorText(error)) }
      // An `onError` that throws must not keep the run from ending.
      Promise.resolve()
        .then(() => this.#plan.onError?.(error))
        .catch(() => undefined)
    }
    if (!isConfirmed) await this.#write(lead, begun, ended(how))
  }

  /** What is next after a run: from its own time on when each is to be run, else from now on. */
  #after({ dueAt, when, count }: ScheduleNote): Operation[] {
    const { times, catchUp } = this.#plan
    const nowMs = this.#context.runtime.clock.wallMs()
    const next = times.after(catchUp === 'all' ? dueAt : Math.max(dueAt, nowMs))
    return [scheduleRow(this.#name, { when, dueAt: next ?? Number.MAX_SAFE_INTEGER, count: count + 1 })]
  }

  /**
   * Writes through failures of the store that pass, for as long as this process leads, and returns the new row. It compares the old one, so that an attempt that
   * arrives late cannot set the schedule back. Undefined when it was refused: the row has to be read again.
   */
  async #write(
    lead: Claim,
    row: Comparison,
    operations: readonly Operation[],
  ): Promise<Comparison | undefined> {
    const { store, runtime } = this.#context
    const comparisons = [row, ...comparisonsOf(lead, store)]
    // The first attempt is made also while the schedule closes: a run that has returned must not be begun again.
    for (;;) {
      try {
        const result = await store.commit({ comparisons, operations })
        if (result.committed) return { key: row.key, version: result.version }
        // The leadership is lost, and the signal has not fired yet.
        if (result.found[0] === row.version) await sleep(runtime, AGAIN_MS, lead.signal)
        return undefined
      } catch (error) {
        if (!isTransient(error)) throw error
        await sleep(runtime, AGAIN_MS, lead.signal)
      }
    }
  }
}

function shortText(value: unknown): string {
  let shown: string | undefined
  try {
    shown = typeof value === 'string' ? value : JSON.stringify(value)
  } catch {
    // What JSON has no form for is shown as text.
  }
  return (shown ?? String(value)).slice(0, TEXT_CHARACTERS_MAX)
}
