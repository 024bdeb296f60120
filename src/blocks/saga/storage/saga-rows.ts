import { createHash } from 'node:crypto'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { described } from '../../../foundation/described.ts'
import type { ErrorDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { KeyRange, Operation } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { encodeJob, jobKey } from '../../queue/job-rows.ts'

/** `run`: how a saga is doing; `log`: its input and its steps; `in`: what others tell it; `end`: its result. */
type Part = 'end' | 'in' | 'log' | 'run'

/** The name of the saga, its id and the name of a step fit into one key of the store. */
const ID_BYTES_MAX = 512
const STEP_BYTES_MAX = 384
/** Keys for services are accepted as idempotency keys, which have this limit. */
const KEY_CHARACTERS_MAX = 128
/** Of an input, a result or a message, as JSON. */
export const DATA_BYTES_MAX = 1_000_000
/** The year 10889: what is due then waits until somebody moves it. */
export const NEVER = 16 ** 12 - 1

/**
 * `running`: its function is to go on; `undoing`: its steps are undone, the last one first; `stuck`: a person has to decide. The others are ends.
 */
export type Phase = 'done' | 'running' | 'stuck' | 'undoing' | 'undone'

/** How a saga is doing. It is written by the worker that has the saga, and by others only while none has it. */
export interface RunRecord {
  readonly version: number
  readonly phase: Phase
  readonly startedAt: number
  /** Its row in line is there: when a worker takes it up. */
  readonly dueAt: number
  /** What it waits for until then. */
  readonly waitsFor?: readonly string[]
  /** Why it is undone. */
  readonly error?: string
  readonly errorDetails?: ErrorDetails | undefined
  /** Why it cannot go on, and what it did before. */
  readonly stuck?: {
    readonly phase: 'running' | 'undoing'
    readonly reason: string
    readonly errorDetails?: ErrorDetails | undefined
  }
  readonly endedAt?: number
  /** A person told it to go on: failures before that do not count. */
  readonly retriedAt?: number
  /** Since when its replays fail before they reach the end of the journal, and how often they did. */
  readonly replayFailures?: { readonly sinceMs: number; readonly count: number } | undefined
  /** The saga that waits for its end. */
  readonly parent?: Parent
  /** The span that started it, as `traceparent`: its steps belong to that trace. */
  readonly trace?: string
}

export interface Parent {
  readonly saga: string
  readonly id: string
  /** Of the parent, which this saga is. */
  readonly step: string
}

/** What is known of a step. */
export interface StepRecord {
  /** Steps are undone in the opposite order. */
  readonly order: number
  readonly beganAt: number
  readonly endedAt?: number
  /** Orders its completion where `endedAt` does not: another step ended in the same millisecond, or by a clock that was ahead. */
  readonly rank?: number
  /** Has failed so often. */
  readonly failures?: number
  /** Of the last failure. */
  readonly error?: string
  readonly errorDetails?: ErrorDetails | undefined
  /** When it is tried again, or what it waits for is over. */
  readonly untilMs?: number
  /** How it ended, for good. */
  readonly end?: StepEnd
  /** There is something to undo, perhaps. */
  readonly undo?: 'asked' | 'done'
  /** Since when undoing fails, and how often it did. */
  readonly undoFailures?: { readonly sinceMs: number; readonly count: number }
  readonly kind?: 'sleep'
  /** The step whose handler called this one. */
  readonly inside?: string
  /** The locks that the function held around it. A replay has to take them to get here. */
  readonly locks?: readonly string[]
  /** When its message was sent, or its deadline passed. `endedAt` is when a worker noticed. */
  readonly occurredAt?: number | undefined
  /** In a race: how late it began because no worker was running. */
  readonly lagMs?: number | undefined
  /** In a race: the name of the message that it received. If one of these branches loses, the message can be received again. */
  readonly received?:
    | { readonly name: string; readonly branches: readonly (readonly [race: string, key: string])[] }
    | undefined
  /** The steps in losing branches whose messages this one took. */
  readonly takenFrom?: readonly string[]
}

export type StepEnd = { readonly result?: unknown } | { readonly failed: Failure }

/** An error as it is kept. */
export interface Failure {
  readonly message: string
  readonly name?: string
  readonly code?: string
  readonly details?: ErrorDetails | undefined
}

export function checkSagaId(id: string): void {
  checkKeyPart(
    'the id of a saga',
    id,
    ID_BYTES_MAX,
    ' that stays the same when you start it again, such as the number of the order',
  )
}

export function checkStepName(step: string): void {
  checkKeyPart('the name of a step', step, STEP_BYTES_MAX, '')
}

function checkKeyPart(what: string, part: string, bytesMax: number, advice: string): void {
  const isString = typeof part === 'string' && part !== '' && !part.includes('\0') && part.isWellFormed()
  if (isString && Buffer.byteLength(part) <= bytesMax) return
  refuseArgument(
    `${what} is ${isString ? `${Buffer.byteLength(part)} bytes long` : described(part)}`,
    `use a string of 1 to ${bytesMax} bytes${advice}`,
  )
}

/** Returns a key that fits as it is. A longer one keeps its beginning, and ends with a hash of the whole. */
export function fitKey(key: string): string {
  if (key.length <= KEY_CHARACTERS_MAX) return key
  const hash = createHash('sha256').update(key).digest('hex').slice(0, 32)
  return `${key.slice(0, KEY_CHARACTERS_MAX - hash.length - 1).toWellFormed()}~${hash}`
}

/** What services are given as a key: the same on every try, and when the step is undone. */
export const stepKey = (saga: string, id: string, step: string): string => fitKey(`${saga}/${id}/${step}`)

/** The id of the saga that a step calls. */
export function childId(id: string, step: string): string {
  const whole = `${id}/${step}`
  return Buffer.byteLength(whole) <= ID_BYTES_MAX ? whole : fitKey(whole)
}

/** How a saga ended: the value of its row `end`. */
export function readEnd(stored: Row, saga: string): StepEnd {
  const { error, errorDetails, ...result } = readRecord<{
    readonly error?: string
    readonly errorDetails?: ErrorDetails
    readonly result?: unknown
  }>(stored, `the end of the saga ${saga}`)
  return error === undefined ? result : { failed: { message: error, details: errorDetails } }
}

export const rowKey = (saga: string, part: Part, id = '', step?: string): Uint8Array =>
  utf8(`+saga\0${saga}\0${part}\0${id}${step === undefined ? '' : `\0${step}`}`)

/** The input, under no name, and all steps. */
export const logRange = (saga: string, id: string): KeyRange => prefixRange(rowKey(saga, 'log', id, ''))

export const stepOf = (key: Uint8Array): string => text(key).split('\0')[4]!

/** Nobody works on this line: those in it are counted. */
const STUCK = 'stuck'

/** No queue of a user has such a name. Each version has a line, so that workers take only what they know. */
export const queueOf = (saga: string, version: number): string => `+${saga}:${version}`

/** Ended sagas wait here until they are removed, whatever version they had. */
export const endedQueueOf = (saga: string): string => `+${saga}:ended`

/** Where sagas stand that have not ended; undefined for the line of others. */
export function parseQueueName(
  queue: string,
): { readonly saga: string; readonly isStuck: boolean } | undefined {
  const [saga, what] = queue.slice(1).split(':')
  return what === undefined || what === 'ended' ? undefined : { saga: saga!, isStuck: what === STUCK }
}

type QueuePosition = Pick<RunRecord, 'dueAt' | 'phase' | 'version'>

/** Where a saga stands in line. Who has it holds this row. */
export function queueKeyOf(saga: string, id: string, { phase, version, dueAt }: QueuePosition): Uint8Array {
  const hasEnded = phase === 'done' || phase === 'undone'
  const queue = hasEnded
    ? endedQueueOf(saga)
    : phase === 'stuck'
      ? `+${saga}:${STUCK}`
      : queueOf(saga, version)
  return jobKey(queue, { id, priority: 0, dueAt })
}

export function enqueueSaga(saga: string, id: string, position: QueuePosition, nowMs: number): Operation {
  const value = encodeJob({ id, addedAt: Math.ceil(nowMs), begun: 0 }, utf8(''))
  return { kind: 'put', key: queueKeyOf(saga, id, position), value }
}

/** Moves a saga to where it is due: the row that it had is gone, unless it is the same. */
export function moveQueueRow(from: Uint8Array, to: Operation): Operation[] {
  return text(from) === text(to.key) ? [to] : [{ kind: 'delete', key: from }, to]
}

type Row = { readonly value: Uint8Array }

const PHASES: readonly Phase[] = ['done', 'running', 'stuck', 'undoing', 'undone']

export const readRun = (stored: Row, what: string): RunRecord =>
  readRecord<RunRecord>(
    stored,
    what,
    ({ phase, version, dueAt, startedAt }) =>
      PHASES.includes(phase) && [version, dueAt, startedAt].every(Number.isFinite),
  )

export const readStep = (stored: Row, what: string): StepRecord =>
  readRecord<StepRecord>(
    stored,
    what,
    ({ order, beganAt, end = {} }) => [order, beganAt].every(Number.isFinite) && isObject(end),
  )

/** Throws `corrupt` unless the row is a JSON object that `isValid` accepts. */
export function readRecord<Entry>(
  { value }: Row,
  what: string,
  isValid: (record: Entry) => boolean = () => true,
): Entry {
  try {
    const record = JSON.parse(text(value)) as Entry
    if (isObject(record) && isValid(record)) return record
    throw new TypeError('the row lacks required fields')
  } catch (cause) {
    throw new DureError('corrupt', `${what} cannot be read: its row is malformed`, { cause })
  }
}

const isObject = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
