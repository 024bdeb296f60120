import { compareBytes, text } from '../../../foundation/bytes.ts'
import { checkOptions, type Names, stringFilter } from '../../../foundation/check-names.ts'
import { described } from '../../../foundation/text/described.ts'
import type { CallOptions, Operation } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { callNames } from '../../../ports/key-value/names.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { validateCallOptions } from '../../../ports/key-value/validation.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { combineInCallOrder, inCallOrder } from '../../core/call-order.ts'
import { parseJobSettings } from '../../core/job-settings.ts'
import { logOf } from '../../core/monitor.ts'
import { isDureTx } from '../../core/orm-adapters/open-transaction.ts'
import { withoutRepeats } from '../../core/rows/commit-size.ts'
import { logMalformed } from '../../core/rows/parse-row.ts'
import { joinAttempt } from '../../transaction/attempt.ts'
import type { JoinOptions } from '../../transaction/join.ts'
import { Transactions } from '../../transaction/transact.ts'
import { dateOf, type When, whenOf } from '../due-times.ts'
import { Occurrences } from '../occurrences.ts'
import { backlogOf, jobOf } from './fire-schedules.ts'
import {
  type PutScheduleOptions,
  parsePutOptions,
  type ScheduleWriteOptions,
  writeNames,
} from './put-options.ts'
import { type ScheduleWrite, ScheduleWrites } from './schedule-writes.ts'
import type { ScheduledQueue } from './scheduled-queue.ts'
import {
  checkScheduleId,
  type Definition,
  definitionKey,
  deleteRows,
  isSameDefinition,
  offsetOf,
  putDefinition,
  putState,
  putTimer,
  readSchedules,
  SCHEDULES_PER_PAGE,
  type ScheduleRows,
  type Settings,
  type State,
  timerFor,
  timerKey,
} from './stored-schedule-rows.ts'

/** The maximum size of a schedule's job data. It is small because a worker reads a whole page of schedules at once. */
const DATA_BYTES_MAX = 64 << 10

/** A stored schedule, with the options that `put` was given. */
export interface StoredSchedule<Data> extends Omit<Settings, 'when'> {
  readonly id: string
  readonly when: When
  readonly data: Data
  readonly isPaused: boolean
  /** When the schedule adds its next job. Undefined if the schedule is paused or has no further occurrence. */
  readonly nextAt: Date | undefined
  /** The id of the most recent job that an occurrence of this schedule added. */
  readonly lastJobId: string | undefined
  /** The id of the most recent job of `runNow`, until an occurrence adds a job. */
  readonly manualJobId?: string
  /** The number of occurrences that have added a job. */
  readonly fired: number
  /** The number of occurrences that `overlap: 'skip'` has skipped. */
  readonly skipped: number
}

export interface ListSchedulesOptions extends CallOptions {
  /** Lists only the ids that start with this string. */
  readonly prefix?: string | undefined
  /** Starts after this id. Pass the last id of the previous page. */
  readonly after?: string | undefined
  /** Maximum number of schedules to list. */
  readonly limit?: number | undefined
}

const listNames: Names<ListSchedulesOptions> = {
  prefix: stringFilter,
  after: true,
  limit: true,
  ...callNames,
}

/** Returns the operations that change a schedule, given its rows. */
type Plan = (rows: ScheduleRows) => Operation[]

/** How the queue encodes and decodes the data of its jobs. */
interface JobData<Data> {
  /**
   * Validates and serializes a job's data, and computes its key. The data is captured synchronously, so the caller may
   * mutate it afterwards.
   */
  capture(
    data: Data,
    options: { readonly key?: string | undefined },
  ): Promise<{ readonly data: Uint8Array; readonly group: string | undefined }>
  read(bytes: Uint8Array): Promise<Data>
}

/**
 * The stored schedules of a queue. Each adds a job at its times. They can be created and deleted at run time, such as one
 * for each customer, and cost nothing until they are due.
 *
 * ```ts
 * await digests.schedules.put(user.id, { cron: '0 9 * * *', timeZone: user.zone }, { user: user.id })
 * const worker = await digests.work((job) => sendDigest(job.data.user))
 * ```
 *
 * Guarantee: the workers of the queue fire the schedules. One commit adds the job and advances the schedule, so each
 * occurrence adds at most one job, however many processes run. Its id is `<schedule id>/<ISO time of the occurrence>`.
 */
export class StoredSchedules<Data, SchemaInput = never> {
  readonly #context: BlockContext
  readonly #queue: ScheduledQueue
  readonly #jobData: JobData<Data>
  readonly #occurrences = new Occurrences()

  constructor(context: BlockContext, queue: ScheduledQueue, jobData: JobData<Data>) {
    this.#context = context
    this.#queue = queue
    this.#jobData = jobData
  }

  /**
   * Creates or replaces a schedule. A paused schedule stays paused. If `when` is unchanged, the next occurrence is
   * kept, so any number of processes can safely put the same schedule at startup. If `when` has changed, it applies
   * from the current time. Occurrences that are already due still follow `catchUp`, with the new data and options.
   */
  async put(
    id: string,
    when: When,
    data: Data | SchemaInput,
    options: PutScheduleOptions = {},
  ): Promise<void> {
    checkScheduleId(id)
    const { tx, signal, timeoutMs } = options ?? {}
    const call = { signal, timeoutMs }
    const queue = this.#queue
    const { times, settings } = parsePutOptions(when, options)
    const jobSettings = parseJobSettings(options)
    validateCallOptions(call)
    const join = this.#joiner(id, tx, call)
    const nowMs = Math.floor(this.#context.runtime.clock.wallMs())
    const { firstAt } = this.#occurrences.start(times, settings, nowMs)
    const defining = this.#jobData.capture(data as Data, options).then(({ data: bytes, group: key }) => {
      const definition = { settings: { ...settings, ...jobSettings, key }, firstAt, data: bytes }
      this.#check(definition)
      return (rows: ScheduleRows): Definition => this.#inherit(definition, rows, nowMs)
    })
    if (join !== undefined) return join(defining.then((define) => ({ queue, id, define })))
    const planning = defining.then(
      (define): Plan =>
        (rows) => {
          const definition = define(rows)
          if (rows.error === undefined && rows.definition && isSameDefinition(rows.definition, definition))
            return []
          const before = rows.definition ? this.#occurrences.current(rows.definition, rows.state) : rows.state
          const state: State = this.#occurrences.current(definition, before)
          return [putDefinition(queue, id, definition), ...this.#advance(rows, definition, state)]
        },
    )
    await this.#update(id, call, planning)
  }

  /** Returns undefined if the schedule does not exist. */
  async get(id: string, options: CallOptions = {}): Promise<StoredSchedule<Data> | undefined> {
    const rows = await this.#read(id, this.#callOf('get', id, options))
    return this.#describe(rows)
  }

  /** Deletes a schedule inside a transaction. This overload does not report whether the schedule existed. */
  delete(id: string, options: ScheduleWriteOptions & JoinOptions): Promise<void>
  /** Deletes a schedule, and returns whether it existed. The jobs that it has already added remain. */
  delete(id: string, options?: CallOptions): Promise<boolean>
  /** Overload for callers whose `tx` may be undefined. */
  delete(id: string, options: ScheduleWriteOptions): Promise<boolean | undefined>
  async delete(id: string, options: ScheduleWriteOptions = {}): Promise<unknown> {
    const call = this.#callOf('delete', id, options, writeNames)
    const queue = this.#queue
    const join = this.#joiner(id, options.tx, call)
    if (join !== undefined) return join(Promise.resolve({ queue, id, define: undefined }))
    const exists = ({ definition, error }: ScheduleRows): boolean => (definition ?? error) !== undefined
    const remove = (rows: ScheduleRows): Operation[] =>
      exists(rows) ? [...deleteRows(queue, id), ...this.#deleteTimer(rows)] : []
    return exists(await this.#update(id, call, remove))
  }

  /**
   * Lists the schedules in id order. Each page is a separate read, so the caller can iterate as slowly as it needs to.
   */
  async *list(options: ListSchedulesOptions = {}): AsyncGenerator<StoredSchedule<Data>> {
    checkOptions('schedules.list', options, listNames)
    const { prefix = '', after = '', limit = Number.MAX_SAFE_INTEGER, signal, timeoutMs } = options
    for (const [name, value] of Object.entries({ prefix, after }))
      if (typeof value !== 'string') refuseArgument(`${name} is ${described(value)}`, 'use a string')
    if (!(Number.isSafeInteger(limit) && limit >= 0))
      refuseArgument(`limit is ${described(limit)}`, 'use an integer from 0')
    const { store } = this.#context
    const queue = this.#queue
    const call = { signal, timeoutMs }
    const page = { ...call, limit: SCHEDULES_PER_PAGE, valueBytesMax: 0 }
    const range = prefixRange(definitionKey(queue, prefix))
    const idStart = definitionKey(queue, '').length
    for (let [last, left] = [after, limit]; left > 0;) {
      const next = definitionKey(queue, `${last}\0`)
      const from = compareBytes(next, range.from) > 0 ? next : range.from
      if (compareBytes(from, range.to!) >= 0) return
      const ids: string[] = []
      for await (const { key } of store.range({ from, to: range.to }, page))
        ids.push(text(key.subarray(idStart)))
      for (const rows of await readSchedules(store, queue, ids, call)) {
        if (rows.error !== undefined) logMalformed(this.#context, `queue ${queue.name}`)(rows.error)
        const schedule = rows.error === undefined ? await this.#describe(rows) : undefined
        if (schedule === undefined) continue
        yield schedule
        if (--left === 0) return
      }
      if (ids.length < SCHEDULES_PER_PAGE) return
      last = ids.at(-1)!
    }
  }

  /**
   * Pauses a schedule: once this resolves, it adds no job until `resume`. Rejects with `invalid` if the schedule does
   * not exist.
   */
  async pause(id: string, options: CallOptions = {}): Promise<void> {
    await this.#setPaused(id, true, this.#callOf('pause', id, options))
  }

  /**
   * Resumes a paused schedule at its next future occurrence, without catching up on missed ones. Rejects with `invalid`
   * if the schedule does not exist.
   */
  async resume(id: string, options: CallOptions = {}): Promise<void> {
    await this.#setPaused(id, false, this.#callOf('resume', id, options))
  }

  /**
   * Adds the schedule's job now, and returns the id of that job. It ignores `overlap` and a pause, and does not change the
   * next occurrence. Rejects with `invalid` if the schedule does not exist.
   */
  async runNow(id: string, options: CallOptions = {}): Promise<{ readonly id: string }> {
    const call = this.#callOf('runNow', id, options)
    let manualJobId = ''
    await this.#update(id, call, (rows) => {
      const definition = this.#require(rows)
      const job = jobOf(this.#queue, definition, undefined)
      manualJobId = job.id
      const state = rows.state ?? this.#occurrences.current(definition, undefined)
      const backlog = backlogOf(definition.settings, state, this.#nominalNow(id, definition))
      return [...job.operations, putState(this.#queue, id, { ...state, manualJobId, backlog })]
    })
    return { id: manualJobId }
  }

  #check(definition: Definition): void {
    const { data } = definition
    if (data.length > DATA_BYTES_MAX)
      refuseArgument(
        `the data of the schedule has ${data.length} bytes`,
        `at most ${DATA_BYTES_MAX} are accepted: store it elsewhere, and pass its key`,
      )
    // Build a job and discard it, so that invalid job options are rejected now and not at the first occurrence.
    jobOf(this.#queue, definition, undefined)
  }

  #inherit(
    definition: Definition,
    { definition: before, state: stored }: ScheduleRows,
    nowMs: number,
  ): Definition {
    if (before === undefined || stored?.isPaused) return definition
    const progress = this.#occurrences.current(before, stored)
    return { ...definition, overdue: this.#occurrences.inherit(definition, before, progress, nowMs).overdue }
  }

  /** Returns a function that adds a schedule write to the transaction `tx`, or undefined if `tx` is undefined. */
  #joiner(
    id: string,
    tx: ScheduleWriteOptions['tx'],
    call: CallOptions,
  ): ((write: Promise<ScheduleWrite>) => Promise<void>) | undefined {
    if (tx === undefined) return undefined
    const block = { kind: 'queue', name: this.#queue.name, store: this.#context.store }
    const writesOf = (own: unknown): ScheduleWrites => joinAttempt(own, block).writeSet(ScheduleWrites)
    if (!isDureTx(tx)) {
      return (request) =>
        inCallOrder(
          this.#context,
          { subject: this.#subjectOf(id), request, options: { ...call, tx } },
          (_, left) =>
            new Transactions(this.#context).run((own) => writesOf(own).add(request), { ...left, tx }),
        )
    }
    const writes = writesOf(tx)
    return async (write) => {
      writes.add(write)
      await write
    }
  }

  async #setPaused(id: string, isPaused: boolean, call: CallOptions): Promise<void> {
    let droppedFrom: number | undefined
    await this.#update(id, call, (rows) => {
      droppedFrom = undefined
      const definition = this.#require(rows)
      const state: State = this.#occurrences.current(definition, rows.state)
      if ((state.isPaused ?? false) === isPaused) return []
      const passedAt = this.#nominalNow(id, definition)
      const progress = state.dueAt > passedAt ? state : this.#occurrences.skipTo(definition, passedAt)
      if (isPaused && progress !== state && definition.settings.catchUp !== 'never') droppedFrom = state.dueAt
      return this.#advance(rows, definition, { ...state, ...progress, isPaused })
    })
    if (droppedFrom === undefined) return
    const where = `queue ${this.#queue.name}`
    logOf(this.#context).warn(
      { event: 'schedule-skipped', where },
      `${where}: pausing the schedule ${described(id)} dropped the occurrences that it had missed since ${dateOf(droppedFrom).toISOString()}: use runNow if they are needed`,
    )
  }

  /** The current time, less the delay that `spreadMs` adds to this schedule. */
  #nominalNow(id: string, { settings }: Definition): number {
    return Math.floor(this.#context.runtime.clock.wallMs()) - offsetOf(id, settings)
  }

  /**
   * Updates a schedule with optimistic concurrency control: reads its rows, and commits the operations that `plan`
   * returns if the rows are unchanged; otherwise it starts over. Returns the rows that it read last.
   *
   * The calls of one process keep their order. Those that change nothing, such as repeats of a `put`, share a read.
   */
  #update(id: string, given: CallOptions, plan: Plan | Promise<Plan>): Promise<ScheduleRows> {
    const update = { subject: this.#subjectOf(id), kind: 'update', request: plan, options: given }
    return combineInCallOrder<Plan, ScheduleRows>(this.#context, update, async (calls, options) => {
      const rows = await this.#read(id, options)
      for (const call of calls) {
        const commit = { comparisons: rows.comparisons, operations: withoutRepeats(call.request(rows)) }
        if (commit.operations.length === 0) call.resolve(rows)
        else {
          if ((await this.#context.store.commit(commit, options)).committed) call.resolve(rows)
          return
        }
      }
    })
  }

  #subjectOf(id: string): string {
    return `the schedule ${JSON.stringify(id)} of the queue ${this.#queue.name}`
  }

  /** Returns the operations that store a schedule's new state, and move its timer row to the next occurrence. */
  #advance(rows: ScheduleRows, { settings }: Definition, state: State): Operation[] {
    const queue = this.#queue
    const timer = timerFor(rows.id, settings, state)
    return [putState(queue, rows.id, state), ...this.#deleteTimer(rows), ...putTimer(queue, timer)]
  }

  #deleteTimer({ id, definition, state }: ScheduleRows): Operation[] {
    const timer =
      definition && timerFor(id, definition.settings, this.#occurrences.current(definition, state))
    return timer === undefined ? [] : [{ kind: 'delete', key: timerKey(this.#queue, timer) }]
  }

  async #read(id: string, call: CallOptions): Promise<ScheduleRows> {
    return (await readSchedules(this.#context.store, this.#queue, [id], call))[0]!
  }

  #require({ id, definition, error }: ScheduleRows): Definition {
    if (error !== undefined) throw error
    const found = `the queue ${this.#queue.name} has no schedule ${described(id)}`
    return definition ?? refuseArgument(found, 'check the id, or create it with schedules.put')
  }

  async #describe({
    id,
    definition,
    state: stored,
    error,
  }: ScheduleRows): Promise<StoredSchedule<Data> | undefined> {
    if (error !== undefined) throw error
    if (definition === undefined) return undefined
    const state: State = this.#occurrences.current(definition, stored)
    const { isPaused = false, lastJobId, manualJobId, fired = 0, skipped = 0 } = state
    const timer = timerFor(id, definition.settings, state)
    return {
      id,
      ...definition.settings,
      when: whenOf(definition.settings.when),
      data: await this.#jobData.read(definition.data),
      isPaused,
      nextAt: timer && dateOf(timer.atMs),
      lastJobId,
      ...(manualJobId !== undefined && { manualJobId }),
      fired,
      skipped,
    }
  }

  #callOf(
    method: string,
    id: string,
    options: CallOptions,
    names: Names<CallOptions> = callNames,
  ): CallOptions {
    checkScheduleId(id)
    checkOptions(`schedules.${method}`, options, names)
    const call = { signal: options.signal, timeoutMs: options.timeoutMs }
    validateCallOptions(call)
    return call
  }
}
