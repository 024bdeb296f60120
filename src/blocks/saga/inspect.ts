import { text } from '../../foundation/bytes.ts'
import { type ErrorDetails, errorDetails } from '../../foundation/error-details.ts'
import type { CallOptions, KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { traceIdOf } from '../../tracing/trace-parent.ts'
import type { BlockContext } from '../core/block-context.ts'
import { errorText } from '../core/error-text.ts'
import { listNames } from '../core/rows/list-names.ts'
import { countJobs } from '../queue/job-counts.ts'
import {
  logRange,
  NEVER,
  type Phase,
  partsOfLine,
  type RunNote,
  readRun,
  readStep,
  rowKey,
  type StepNote,
  stepOf,
} from './storage/saga-rows.ts'

/** How a saga is doing, as people are told. Times are in milliseconds since 1970. */
export interface SagaSummary {
  readonly saga: string
  readonly id: string
  readonly version: number
  /** `waiting` is a saga that runs or is undone, and has nothing to do before `dueAtMs`. */
  readonly state: Phase | 'waiting'
  readonly startedAtMs: number
  readonly endedAtMs?: number
  /** When it goes on by itself; undefined when it does not. */
  readonly dueAtMs?: number
  /** Names of steps. */
  readonly waitsFor: readonly string[]
  /** Why it is undone, or stuck. */
  readonly error?: string
  /** The stack and the causes of `error`. */
  readonly errorDetails?: ErrorDetails
  /** The id of the trace that its steps belong to. */
  readonly trace?: string
}

export interface SagaState extends SagaSummary {
  /** In the order in which they were begun. */
  readonly steps: readonly StepState[]
}

export interface StepState {
  readonly name: string
  readonly state: 'done' | 'failed' | 'running' | 'undone' | 'waiting'
  readonly beganAtMs: number
  readonly endedAtMs?: number
  readonly failures: number
  readonly error?: string
  /** The stack and the causes of `error`. */
  readonly errorDetails?: ErrorDetails
  /** When it is tried again, or goes on. */
  readonly dueAtMs?: number
}

/** All sagas with a name, in the order of their ids. One whose row is malformed is listed as `stuck`. */
export async function* listSagas(
  { store, runtime }: BlockContext,
  saga: string,
  options?: CallOptions,
): AsyncGenerator<SagaSummary> {
  for await (const row of store.range(prefixRange(rowKey(saga, 'run')), options)) {
    const id = text(row.key).split('\0')[3]!
    let note: RunNote
    try {
      note = readRun(row, `the saga ${saga}/${id}`)
    } catch (error) {
      const stuck = { phase: 'running', reason: errorText(error), errorDetails: errorDetails(error) } as const
      note = { version: 0, phase: 'stuck', startedAt: 0, dueAt: NEVER, stuck }
    }
    yield summaryOf(saga, id, note, runtime.clock.wallMs())
  }
}

export const sagaNames = (store: KeyValueStore, options?: CallOptions): AsyncIterable<string> =>
  listNames(store, '+saga\0', options)

/** Counts of the sagas with one name that have not ended. */
export interface OpenSagas {
  /** Ready to continue, and not yet claimed by a worker. */
  due: number
  running: number
  /** Waiting for a time or a message. */
  waiting: number
  stuck: number
  /** How long the oldest due saga has waited for a worker. */
  oldestWaitMs: number
}

interface SampleLimits {
  readonly queuesMax: number
  readonly perQueue: { readonly limit: number; readonly bytesMax: number }
}

/** Counts open sagas by name. Each saga has one internal queue per version, and one for stuck runs. */
export async function countOpenSagas(
  context: BlockContext,
  { queuesMax, perQueue }: SampleLimits,
  options: ReadOptions,
): Promise<Map<string, OpenSagas>> {
  const sagas = new Map<string, OpenSagas>()
  let queues = 0
  for await (const name of listNames(context.store, '+queue\0+', options)) {
    const parts = partsOfLine(`+${name}`)
    if (parts === undefined) continue
    const sum = sagas.get(parts.saga) ?? { due: 0, running: 0, waiting: 0, stuck: 0, oldestWaitMs: 0 }
    sagas.set(parts.saga, sum)
    const counts = await countJobs(context, `+${name}`, options, perQueue)
    if (parts.isStuck) sum.stuck += counts.delayed
    else {
      sum.due += counts.waiting
      sum.running += counts.running
      sum.waiting += counts.delayed
      sum.oldestWaitMs = Math.max(sum.oldestWaitMs, counts.oldestWaitMs)
    }
    if (++queues === queuesMax) break
  }
  return sagas
}

export async function readSaga(
  { store, runtime }: BlockContext,
  saga: string,
  id: string,
  options?: CallOptions,
): Promise<SagaState | undefined> {
  const stored = await store.get(rowKey(saga, 'run', id), options)
  if (!stored.exists) return undefined
  const note = readRun(stored, `the saga ${saga}/${id}`)
  const nowMs = runtime.clock.wallMs()
  const steps: (readonly [string, StepNote])[] = []
  for await (const row of store.range(logRange(saga, id), options)) {
    const name = stepOf(row.key)
    if (name === '') continue
    try {
      steps.push([name, readStep(row, `the step ${name}`)])
    } catch (error) {
      const message = errorText(error)
      steps.push([
        name,
        { order: Number.MAX_SAFE_INTEGER, beganAt: 0, error: message, end: { failed: { message } } },
      ])
    }
  }
  steps.sort(([, left], [, right]) => left.order - right.order)
  return {
    ...summaryOf(saga, id, note, nowMs),
    steps: steps.map(([name, step]) => stepStateOf(name, step, nowMs, note.endedAt !== undefined)),
  }
}

function summaryOf(saga: string, id: string, note: RunNote, nowMs: number): SagaSummary {
  const { version, phase, startedAt, endedAt, dueAt, waitsFor = [], stuck } = note
  const error = stuck?.reason ?? note.error
  const details = (stuck ?? note).errorDetails
  const trace = traceIdOf(note.trace)
  const isUnderWay = phase === 'running' || phase === 'undoing'
  const isWaiting = isUnderWay && dueAt > nowMs
  return {
    saga,
    id,
    version,
    state: isWaiting ? 'waiting' : phase,
    startedAtMs: startedAt,
    ...(endedAt !== undefined && { endedAtMs: endedAt }),
    ...(isWaiting && dueAt !== NEVER && { dueAtMs: dueAt }),
    waitsFor: isWaiting ? waitsFor : [],
    ...(error !== undefined && { error }),
    ...(details !== undefined && { errorDetails: details }),
    ...(trace !== undefined && { trace }),
  }
}

function stepStateOf(name: string, note: StepNote, nowMs: number, isOver: boolean): StepState {
  const { beganAt, endedAt, failures = 0, untilMs, end } = note
  const failed = end !== undefined && 'failed' in end ? end.failed : undefined
  const error = note.error ?? (failed?.details && failed.message)
  const details = note.undoFailures === undefined ? (failed?.details ?? note.errorDetails) : note.errorDetails
  const hasTime = untilMs !== undefined && untilMs > nowMs && end === undefined
  const isWaiting = hasTime && !isOver
  // Its saga has ended without it.
  const isLeft = hasTime && isOver && note.undo === undefined
  return {
    name,
    state: isLeft ? (failures > 0 ? 'failed' : 'undone') : stateOf(note, isWaiting),
    beganAtMs: beganAt,
    ...(endedAt !== undefined && { endedAtMs: endedAt }),
    failures,
    ...(error !== undefined && { error }),
    ...(details !== undefined && { errorDetails: details }),
    ...(isWaiting && untilMs !== NEVER && { dueAtMs: untilMs }),
  }
}

function stateOf({ end, undo, untilMs, failures = 0 }: StepNote, isWaiting: boolean): StepState['state'] {
  if (undo === 'done') return 'undone'
  if (end !== undefined) return 'failed' in end ? 'failed' : 'done'
  if (isWaiting) return 'waiting'
  // A time that has passed is all that a sleep was for.
  return untilMs !== undefined && failures === 0 ? 'done' : 'running'
}
