import { text } from '../../foundation/bytes.ts'
import { checkOptions, FILTER, type Names } from '../../foundation/check-names.ts'
import type { ErrorDetails } from '../../foundation/error-details.ts'
import { isInternalSaga } from '../../foundation/internal-sagas.ts'
import { described } from '../../foundation/text/described.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions, KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { traceIdOf } from '../../tracing/trace-parent.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { readDeadLetterData } from '../core/dead-letter.ts'
import { errorText } from '../core/error-text.ts'
import { listNames } from '../core/rows/list-names.ts'
import { readConcurrently } from '../core/rows/read-concurrently.ts'
import { readPage } from '../core/rows/read-pages.ts'
import { type KeyReader, keyReaderOf } from '../queue/activity/key-page.ts'
import type { KeyState } from '../queue/handle/key-handle.ts'
import { keyScopeOf } from '../queue/handle/key-handle.ts'
import { countUnfinished } from '../queue/job-counts.ts'
import { rowKey as queueKey } from '../queue/job-rows.ts'
import { keyOf } from '../queue/keys/key-limits.ts'
import { isSagaPaused, keyScopeOfSaga, type PausedBy, readPauses } from './controls.ts'
import { errorOf, failingNow } from './run-error.ts'
import { type StepState, stepStateOf } from './step-state.ts'
import { isStep, readRun, readStep } from './storage/decode-rows.ts'
import { fanOutId, type JobEnd, jobIdOf, readState } from './storage/fan-out.ts'
import { countFailures, type FailureQuery, findFailures, forgetsWithin } from './storage/find-failures.ts'
import { type FoundRun, newestRuns, runsById } from './storage/find-runs.ts'
import { isPosition, lastPartOf, listOf, positionOf, STATE_LISTS } from './storage/run-index.ts'
import { parseQueueName } from './storage/saga-queues.ts'
import {
  awaitsRepair,
  type Failing,
  isStopped,
  logRange,
  NEVER,
  PATCH_PREFIX,
  type Phase,
  readEnd,
  rowKey,
  type StepRecord,
  stepOf,
  wakeAtOf,
} from './storage/saga-rows.ts'
import { unreadableRecord } from './storage/step-transitions.ts'
import type { RunCall } from './storage/update-saga.ts'
import { readUnreceived, type UnreceivedMessage } from './unreceived.ts'

/** The state of a saga, without its steps. Times are in milliseconds since 1970. */
export interface SagaSummary {
  readonly saga: string
  readonly id: string
  readonly version: number
  /**
   * The saga's fairness key, such as a tenant: workers serve keys round-robin, and apply the `perKey` limits to each.
   */
  readonly key?: string
  /** How many times the saga has restarted with `steps.continueAsNew`. Absent if it never has. */
  readonly generation?: number
  /**
   * The saga's state. `waiting` means suspended, which can also happen during compensation. `undoing` means that
   * compensation is in progress, and `undone` that it has finished. `stopped` means ended by `run.stop`.
   */
  readonly state: Phase | 'waiting' | 'stopped'
  /** Set if the saga is stuck because it has failed, and neither `undoOn` nor `onError` decided to compensate it. */
  readonly awaitsRepair?: true
  /** Set if the saga is stuck because a step or a compensation keeps failing, and is still being retried. Other branches continue beside such a step. */
  readonly isRetrying?: true
  /** When a stuck saga retries by itself. Absent if it waits for an operator. */
  readonly retryAtMs?: number
  /** The steps that a stuck saga ran after its failure, as in a `catch` block. Only a retry with `from` passes them. */
  readonly cleanupSteps?: readonly string[]
  readonly startedAtMs: number
  readonly endedAtMs?: number
  /** When a waiting saga resumes, or a stuck one is retried. Undefined if there is no such time. */
  readonly dueAtMs?: number
  /** The names of the steps that a suspended saga waits for. */
  readonly waitsFor: readonly string[]
  /** Why the saga is compensated, stopped or stuck, or cannot be replayed, or which step or compensation is being retried. */
  readonly error?: string
  /** The stack and the causes of `error`. */
  readonly errorDetails?: ErrorDetails
  /** The id of the trace that its steps belong to. */
  readonly trace?: string
  /** Set if the saga is compensated because it or its parent was cancelled, or its parent failed. */
  readonly isCancelled?: true
  /** The saga and the step that started this one with `steps.call`. */
  readonly parent?: { readonly saga: string; readonly id: string; readonly step: string }
  /** In a list with `newestFirst`: the value of `after` that continues the list. */
  readonly cursor?: string
}

export interface SagaState extends SagaSummary {
  /** The steps, in the order in which they started. */
  readonly steps: readonly StepState[]
  /** The messages that the saga accepted and never received. Set only once it has ended, and if there are any. */
  readonly unreceived?: readonly UnreceivedMessage[]
  /** The latest value of `steps.report`. */
  readonly progress?: unknown
  /** With `results`: the stored input, and the result if the saga is done. */
  readonly input?: unknown
  readonly result?: unknown
}

export interface SagaStateOptions extends CallOptions {
  /** Adds the saga's input and result, and the results of its steps, as stored in JSON. */
  readonly results?: boolean | undefined
}

export { isSagaPaused, type KeyState, type PausedBy, readPauses, type StepState }

/** Reads the limits and pauses of keys. The keys of a saga are those of its queues, so this serves both blocks. */
export function inspectKeys(context: BlockContext, kind: 'queue' | 'saga', name: string): KeyReader {
  return keyReaderOf(kind === 'saga' ? keyScopeOfSaga(context, name) : keyScopeOf({ context, queue: name }))
}

/** Whether a queue or saga has other rows than those that a pause or a limit writes under any name. */
export async function isInUse(
  context: Parameters<typeof countUnfinished>[0] & { readonly store: KeyValueStore },
  kind: 'queue' | 'saga',
  name: string,
  options: ReadOptions,
): Promise<boolean> {
  const ofControls =
    kind === 'queue' ? ['control', 'control-paused', 'group', 'halt', 'new'] : ['instruction']
  for await (const part of listNames(context.store, `+${kind}\0${name}\0`, options))
    if (!ofControls.includes(part)) return true
  if (kind === 'saga') return false
  // Jobs with keys are in the same parts as the marks of a limit.
  const { waiting, delayed } = await countUnfinished(context, name, options)
  return waiting + delayed > 0
}

/** Whether this entry is the record of `steps.patched`, and not a step. */
export const isPatch = ({ name }: StepState): boolean => name.startsWith(PATCH_PREFIX)

export const SAGA_STATES: readonly SagaSummary['state'][] = [
  'running',
  'waiting',
  'undoing',
  'done',
  'undone',
  'stuck',
  'stopped',
]
const FAILED_IDS_MAX = 20
const SCANNED_ROWS_MAX = 5_000

/** Selects a page of sagas. */
export interface ListSagasOptions extends CallOptions {
  /** Lists only the runs in this state. */
  readonly state?: SagaSummary['state'] | undefined
  /** Lists only the sagas with this key. */
  readonly key?: string | undefined
  /** Sorts by start time, latest first, instead of by id. */
  readonly newestFirst?: boolean | undefined
  /** Starts after this id, or with `newestFirst` after this `cursor`. That saga need not exist any more. */
  readonly after?: string | undefined
  /** Maximum number of sagas (default: all). */
  readonly limit?: number | undefined
}

const listOptionNames: Names<ListSagasOptions> = {
  state: FILTER,
  key: FILTER,
  newestFirst: true,
  after: true,
  limit: true,
  ...callNames,
}

/**
 * Lists the sagas with this name. A saga whose row is malformed is listed as `stuck`. No snapshot is
 * held between pages, so the caller may iterate as slowly as it likes.
 */
export async function* listSagas(
  context: BlockContext,
  saga: string,
  options: ListSagasOptions = {},
  { consistency }: Pick<ReadOptions, 'consistency'> = {},
): AsyncGenerator<SagaSummary> {
  checkListOptions(options)
  let left = options.limit ?? Number.POSITIVE_INFINITY
  for await (const summary of candidates(context, saga, options, consistency)) {
    if (!matches(summary, options)) continue
    yield summary
    if (--left === 0) return
  }
}

async function* candidates(
  context: BlockContext,
  saga: string,
  { state, key, after, newestFirst, limit = Number.POSITIVE_INFINITY, signal, timeoutMs }: ListSagasOptions,
  consistency?: ReadOptions['consistency'],
): AsyncGenerator<SagaSummary> {
  // Stopped runs have the phase `undone`, so they share the list of compensated ones.
  const lists = state === undefined ? STATE_LISTS : [state === 'stopped' ? 'undone' : state]
  const query = { saga, lists, key, after, limit, call: { signal, timeoutMs, consistency } }
  for await (const found of (newestFirst ? newestRuns : runsById)(context, query))
    yield {
      ...summaryOf(context, found),
      ...(newestFirst && { cursor: positionOf(found.run.startedAt, found.id) }),
    }
}

export { countFailures, forgetsWithin }

/** Returns the runs that failed and were compensated, latest end first. Cancelled runs are left out. */
export async function recentFailures(
  context: BlockContext,
  saga: string,
  query: FailureQuery & { readonly limit: number },
): Promise<SagaSummary[]> {
  return (await findFailures(context, saga, query)).map((found) => summaryOf(context, found))
}

/**
 * How many failures `unexpectedFailures` reads. A few are enough, because a saga is compensated for
 * an unlisted error only if its `onError` asks for that.
 */
const CLASSIFIED_FAILURES_MAX = 20

/**
 * Reads the latest of the runs that `recentFailures` lists, and returns those whose error is not a business error of
 * `undoOn`. `expected` counts the others that it has read.
 */
export async function unexpectedFailures(
  context: BlockContext,
  saga: string,
  query: FailureQuery,
): Promise<{ readonly runs: SagaSummary[]; readonly expected: number }> {
  const latest = await findFailures(context, saga, { ...query, limit: CLASSIFIED_FAILURES_MAX })
  const runs = latest
    .filter(({ run }) => run.listedAs === undefined)
    .map((found) => summaryOf(context, found))
  return { runs, expected: latest.length - runs.length }
}

const matches = (saga: SagaSummary, { state, key }: ListSagasOptions): boolean =>
  (state === undefined || saga.state === state) && (key === undefined || saga.key === key)

/**
 * Reads one page of the list of sagas, scanning a bounded number of rows. If the filter rejects many sagas, the page is
 * short or empty, and its `next` cursor says where to continue.
 */
export async function readSagaPage(
  context: BlockContext,
  saga: string,
  options: ListSagasOptions & { readonly limit: number },
): Promise<{ readonly sagas: readonly SagaSummary[]; readonly next: string | undefined }> {
  checkListOptions(options)
  const { limit } = options
  const sagas: SagaSummary[] = []
  let rows = 0
  for await (const summary of candidates(context, saga, { ...options, limit: limit + 1 })) {
    if (matches(summary, options)) {
      if (sagas.length === limit) return { sagas, next: sagas.at(-1)!.cursor ?? sagas.at(-1)!.id }
      sagas.push(summary)
    }
    if (++rows === SCANNED_ROWS_MAX) return { sagas, next: summary.cursor ?? summary.id }
  }
  return { sagas, next: undefined }
}

export function checkListNames(options: ListSagasOptions | undefined): void {
  checkOptions('saga.list', options, listOptionNames, {
    status: { meant: 'state' },
    cursor: { meant: 'after' },
  })
}

function checkListOptions(options: ListSagasOptions): void {
  const { state, key, after, limit, newestFirst = false } = options
  if (typeof newestFirst !== 'boolean')
    refuseArgument(`newestFirst is ${described(newestFirst)}`, 'use true or false')
  if (newestFirst && after !== undefined && !isPosition(after))
    refuseArgument(
      `after is ${described(after)}`,
      'with newestFirst, pass the cursor of the last saga of the previous page',
    )
  if (state !== undefined && !SAGA_STATES.includes(state))
    refuseArgument(`state is ${described(state)}`, `use one of ${SAGA_STATES.join(', ')}`)
  keyOf({}, undefined, key)
  if (after !== undefined && typeof after !== 'string')
    refuseArgument(`after is ${described(after)}`, 'pass the id of the last saga of the previous page')
  if (limit !== undefined && !(Number.isSafeInteger(limit) && limit > 0))
    refuseArgument(`limit is ${described(limit)}`, 'use a positive integer')
}

export const sagaNames = (
  store: KeyValueStore,
  options?: CallOptions,
  after?: string,
): AsyncIterable<string> => listNames(store, '+saga\0', options, after)

/** The names of all sagas for a list of runs, in which Dure's own must not crowd out those of the application. */
export async function* sagaNamesInternalLast(
  store: KeyValueStore,
  options?: CallOptions,
): AsyncIterable<string> {
  const internal: string[] = []
  for await (const name of sagaNames(store, options)) {
    if (isInternalSaga(name)) internal.push(name)
    else yield name
  }
  yield* internal
}

/** Counts of the sagas with one name that have not ended. */
export interface OpenSagas {
  /** The number of sagas that are ready to continue, and not yet claimed by a worker. */
  due: number
  running: number
  /** The number of sagas that are suspended until a time or a message. */
  waiting: number
  stuck: number
  /** How long the oldest due saga has waited for a worker. */
  oldestWaitMs: number
}

/**
 * Counts the sagas that have not ended, by name, from their internal queues. Each saga name has one queue per version,
 * and one for stuck sagas. `only` restricts the result to these names.
 */
export async function countOpenSagas(
  context: BlockContext,
  options: ReadOptions,
  only?: readonly string[],
): Promise<Map<string, OpenSagas>> {
  const sagas = new Map<string, OpenSagas>()
  const queues = readConcurrently(listNames(context.store, '+queue\0+', options), async (name) => {
    const parts = parseQueueName(`+${name}`)
    if (parts === undefined || only?.includes(parts.saga) === false) return undefined
    return { parts, counts: await countUnfinished(context, `+${name}`, options) }
  })
  for await (const queue of queues) {
    if (queue === undefined) continue
    const { parts, counts } = queue
    const sum = sagas.get(parts.saga) ?? { due: 0, running: 0, waiting: 0, stuck: 0, oldestWaitMs: 0 }
    sagas.set(parts.saga, sum)
    if (parts.isStuck) sum.stuck += counts.delayed + counts.waiting
    else {
      sum.due += counts.waiting
      sum.running += counts.running
      sum.waiting += counts.delayed
      sum.oldestWaitMs = Math.max(sum.oldestWaitMs, counts.oldestWaitMs)
    }
  }
  return sagas
}

export async function readSaga(
  context: BlockContext,
  saga: string,
  id: string,
  { identity, results, ...options }: RunCall & SagaStateOptions = {},
): Promise<SagaState | undefined> {
  const { store, runtime } = context
  const [stored, report] = await getMany(
    store,
    [rowKey(saga, 'run', id), rowKey(saga, 'report', id)],
    options,
  )
  if (!stored!.exists) return undefined
  const record = readRun(stored!, `the saga ${saga}/${id}`)
  if (identity !== undefined && identity !== record.runId) return undefined
  const progress = report!.value && { progress: await readDeadLetterData(report!.value, parseJson) }
  const nowMs = runtime.clock.wallMs()
  const steps: (readonly [string, StepRecord])[] = []
  for await (const row of store.range(logRange(saga, id), options)) {
    const name = stepOf(row.key)
    if (!isStep(name) || record.hasStaleSteps) continue
    try {
      steps.push([name, readStep(row, name)])
    } catch (error) {
      steps.push([name, unreadableRecord(errorText(error))])
    }
  }
  steps.sort(([, left], [, right]) => left.order - right.order)
  const states: StepState[] = []
  for (const [name, step] of steps) {
    const state = stepStateOf(name, step, nowMs, record)
    const result = results ? resultOf(step) : undefined
    let jobs: StepState['jobs']
    if (step.jobs !== undefined) {
      const { queue, count, token } = step.jobs
      const open =
        state.state === 'waiting'
          ? await readState(store, fanOutId({ saga, id }, step.jobs), options)
          : undefined
      const idPrefix = jobIdOf({ saga, id, token }, '')
      jobs = { queue, count, ...(open && { ended: open.state.collectedCount }) }
      if (results) {
        const mayHaveFailed = step.jobs.allSettled || state.error !== undefined || state.state === 'failed'
        const failedIds = mayHaveFailed ? await deadLetterIds(store, queue, idPrefix, options) : []
        jobs = { ...jobs, idPrefix, failedIds }
      }
    }
    states.push({ ...state, ...(jobs && { jobs }), ...(result !== undefined && { result }) })
  }
  const hasEnded = record.endedAt !== undefined
  const left = hasEnded && (await readUnreceived(store, { saga, id, steps, results }, options))
  const values = results ? await readSagaValues(context, saga, id, options) : undefined
  const summary = summaryOf(context, { saga, id, run: record }, failingNow(record, new Map(steps), nowMs))
  return { ...summary, ...values, ...left, ...progress, steps: states }
}

function resultOf({ end, jobs }: StepRecord): unknown {
  if (end === undefined || 'failed' in end) return undefined
  if (jobs?.outcomes !== 'journal') return end.result
  return (end.result as readonly JobEnd[]).map((job) => {
    if ('failed' in job) return { status: 'rejected', reason: job.failed.message }
    return jobs.allSettled ? { status: 'fulfilled', value: job.result } : job.result
  })
}

async function deadLetterIds(
  store: KeyValueStore,
  queue: string,
  idPrefix: string,
  options: CallOptions,
): Promise<string[] | undefined> {
  try {
    const range = prefixRange(queueKey(queue, 'dead', idPrefix))
    return (await readPage(store, range, { ...options, limit: FAILED_IDS_MAX, valueBytesMax: 0 })).map(
      ({ key }) => lastPartOf(key),
    )
  } catch (error) {
    // A role for the saga is enough to read its state, without the queue's dead letters.
    if (hasCode(error, 'forbidden')) return undefined
    throw error
  }
}

/** The input of a saga, and its result if it is done. */
async function readSagaValues(
  { store }: BlockContext,
  saga: string,
  id: string,
  options?: CallOptions,
): Promise<{ readonly input?: unknown; readonly result?: unknown }> {
  const [start, stored] = await getMany(
    store,
    [rowKey(saga, 'log', id, ''), rowKey(saga, 'end', id)],
    options,
  )
  const end = stored!.value && readEnd({ value: stored!.value }, `${saga}/${id}`)
  // Decode the input without throwing. A saga with a malformed input is stuck with that error, and an operator must
  // still be able to inspect it.
  const started =
    start!.value && (await readDeadLetterData<{ input?: unknown } | null>(start!.value, parseJson))
  return { input: started?.input, result: end === undefined || 'failed' in end ? undefined : end.result }
}

const parseJson = (bytes: Uint8Array) => JSON.parse(text(bytes))

export function summaryOf(
  { runtime }: BlockContext,
  { saga, id, run: record }: Omit<FoundRun, 'version'>,
  knownFailing?: Failing,
): SagaSummary {
  const parent = record.owner
  const { version, phase, startedAt, endedAt, waitsFor = [], stuck, group, generation } = record
  const dueAt = wakeAtOf(record)
  const trace = traceIdOf(record.trace)
  const isWaiting = listOf(record) === 'waiting' && dueAt > runtime.clock.wallMs()
  const { error, details } = errorOf(record, knownFailing ?? (isWaiting ? record.failing : undefined))
  return {
    saga,
    id,
    version,
    ...(group !== undefined && { key: group }),
    ...(generation !== undefined && { generation }),
    state: isWaiting ? 'waiting' : isStopped(record) ? 'stopped' : phase,
    ...(awaitsRepair(record) && { awaitsRepair: true }),
    ...(stuck?.isRetrying && { isRetrying: true }),
    ...((stuck?.isRetrying || (awaitsRepair(record) && record.holds)) &&
      dueAt !== NEVER && { retryAtMs: dueAt }),
    ...(awaitsRepair(record) && record.repair?.cleanup && { cleanupSteps: record.repair.cleanup }),
    startedAtMs: startedAt,
    ...(endedAt !== undefined && { endedAtMs: endedAt }),
    ...((isWaiting || phase === 'stuck') && dueAt !== NEVER && { dueAtMs: dueAt }),
    waitsFor: isWaiting || stuck?.isRetrying ? waitsFor : [],
    ...(error !== undefined && { error }),
    ...(details !== undefined && { errorDetails: details }),
    ...(trace !== undefined && { trace }),
    ...(record.isCancelled && !isStopped(record) && { isCancelled: true }),
    ...(parent && { parent: { saga: parent.saga, id: parent.id, step: parent.step } }),
  }
}
