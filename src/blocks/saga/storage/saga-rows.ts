import { text, utf8 } from '../../../foundation/bytes.ts'
import type { ErrorDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { described } from '../../../foundation/text/described.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { isStopped } from '../../core/rows/saga-runs.ts'
import { NEVER } from '../../queue/job-rows.ts'
import type { KeptKeys } from './kept-keys.ts'

/**
 * The kinds of row that a saga has. `run`: its state; `log`: its input and its steps; `in`: its inbox; `end`: its
 * result, and its replies (see `replies.ts`); `fan`: the progress of its `steps.jobs` calls (see `fan-out.ts`); `used`: see `used-id.ts`; `list` and `overflow`: see
 * `run-index.ts`; `incoming`: see `incoming.ts`; `interrupt`: see `stop-request.ts`; `report`: its progress; `tombstone`: see `tombstone.ts`.
 */
type Part =
  | 'end'
  | 'fan'
  | 'in'
  | 'incoming'
  | 'instruction'
  | 'interrupt'
  | 'list'
  | 'log'
  | 'overflow'
  | 'report'
  | 'run'
  | 'tombstone'
  | 'used'

/** These limits let the saga name, the id and a step name fit into one key of the store. */
export const ID_BYTES_MAX = 512
const STEP_BYTES_MAX = 384
/** Maximum size of an input, a result or a message, as JSON. */
export const DATA_BYTES_MAX = 1_000_000
/** How many of the steps that a run waits for are named in `waitsFor`. */
export const WAITS_SHOWN_MAX = 5
export { isStopped, NEVER }

/**
 * `running`: the function has not ended; `undoing`: the steps are being compensated in reverse order; `stuck`: an
 * operator must intervene. `done` and `undone` (compensated) are final.
 */
export type Phase = 'done' | 'running' | 'stuck' | 'undoing' | 'undone'

/** The stored state of a saga. While a worker has claimed the saga, only that worker writes it. */
export interface RunRecord {
  /** Distinguishes this run from others with the same id. */
  readonly runId: string
  /** Whether the ids of the run's jobs do not begin with `runId`, so that only its journal can find them. */
  readonly hasUnprefixedJobs?: true
  /** Whether idempotency records of an earlier run with this id may exist. */
  readonly isIdReused?: true
  /** Where steps have passed their keys: kinds of call, row prefixes (`+…`) of jobs and sagas, or `unknown`. */
  readonly keyTargets?: readonly string[]
  /** Set once no compensation can be in flight that an earlier release began, with unscoped keys. */
  readonly scopesUndo?: true
  readonly version: number
  readonly phase: Phase
  /** The sagas that `steps.call` has started, also in steps that are no longer in the journal. */
  readonly childSagas?: readonly string[]
  readonly startedAt: number
  /** When a worker may claim the saga. It is part of the key of the queue row. */
  readonly dueAt: number
  /** The saga's fairness key, such as a tenant. Workers serve keys round-robin, within the `perKey` limits. */
  readonly group?: string | undefined
  /** Set if no worker may give the run a key, because an ancestor waits for it while it holds the slot of its own key. */
  readonly staysKeyless?: true
  /** The tie-breaker between sagas that have the same fairness key and started in the same millisecond. */
  readonly order?: number | undefined
  /** The names of the steps that the suspended saga is waiting for. The saga resumes at `dueAt` at the latest. */
  readonly waitsFor?: readonly string[] | undefined
  /** In a compensation: when the function ended or was cancelled, if known. */
  readonly stoppedAt?: number | undefined
  /** The generation that `run.stop` ended, with the phase `undone`. An earlier release may have restarted it since. */
  readonly stoppedIn?: number
  /** Why the saga is compensated or stopped. */
  readonly error?: string
  /** Set with `error`: whether the run was cancelled or stopped, and has not failed. */
  readonly isCancelled?: boolean | undefined
  readonly errorDetails?: ErrorDetails | undefined
  /** See `Failure`. */
  readonly listedAs?: string | undefined
  /** Why the saga is stuck, and the phase to resume. */
  readonly stuck?: {
    readonly phase: 'running' | 'undoing'
    readonly reason: string
    readonly errorDetails?: ErrorDetails | undefined
    /** Whether the run is only suspended until the retry of a step or a compensation. In the phase `running`, messages resume it too. */
    readonly isRetrying?: true
  }
  /** The step or compensation whose retry the run waited for when it last waited. */
  readonly failing?: Failing | undefined
  /** When the step or compensation that was reported as retrying began to fail. */
  readonly reportedSinceMs?: number | undefined
  readonly endedAt?: number
  /**
   * What the next worker does before it runs the function: it reopens the `failed` steps, and compensates and deletes
   * those from `fromOrder` on. Both name steps by their `order`. `earlier` is set if the worker continues an earlier retry.
   * `cleanup` names steps that ran because of the failure, which only a retry with `from` may pass.
   * `isInRace` is set if the failure had decided a race, which is open again.
   * `keptCalls` lists the repeated steps whose next children get the messages of the old ones.
   */
  readonly repair?:
    | {
        readonly failed?: readonly number[]
        readonly fromOrder?: number
        readonly keptCalls?: readonly number[] | undefined
        readonly earlier?: readonly number[]
        readonly cleanup?: readonly string[] | undefined
        readonly isInRace?: true | undefined
      }
    | undefined
  /**
   * What the last repair left in the journal. The function need not call the steps below `nextOrder` again: they may be
   * in a `catch` block. The `earlier` ones had ended, so the retry also covers them if their failures come to light later.
   */
  readonly repaired?: { readonly nextOrder: number; readonly earlier: readonly number[] } | undefined
  /** The `round` of the steps that begin from now on. Each `retry({ from })` raises it. */
  readonly round?: number | undefined
  /** When an operator last resumed the saga. Earlier failures do not count towards becoming stuck again. */
  readonly retriedAt?: number
  /**
   * When replays of the saga began to fail, how many have failed, why, and whether it was reported as stuck. `failed` lists
   * the steps, by `order`, whose failure stops the replay, and which a retry reopens.
   */
  readonly replayFailures?:
    | {
        readonly sinceMs: number
        readonly count: number
        /** When the next replay is due. */
        readonly dueAt?: number
        readonly reason?: string
        readonly isStuck?: boolean
        readonly failed?: readonly number[] | undefined
      }
    | undefined
  readonly frontier?: Frontier | undefined
  /** The names of the classes in the `undoOn` of the parent, for a child that has no policy of its own. */
  readonly undoOn?: readonly string[] | undefined
  /** Set once a run retries by itself after an error of its function: since when, how often, before which `order` it fails, and when the retry is due. */
  readonly holds?:
    | { readonly sinceMs: number; readonly count: number; readonly at: number; readonly dueAt?: number }
    | undefined
  /** Set by a restart of the run or of an ancestor. */
  readonly keptKeys?: KeptKeys | undefined
  /**
   * Set while the run waits in the memory of a worker that keeps its claim. `dueAt` stays, because it locates the queue
   * row. Its copy here shows whether the run has moved since, for example because it was marked as stuck.
   */
  readonly inMemory?: { readonly untilMs: number; readonly dueAt: number } | undefined
  readonly interrupted?: Interruption | undefined
  /** The saga that started this one with `steps.call`, and waits for its end. */
  readonly parent?: Parent
  /** The same saga, which may compensate this one. Unlike `parent`, it stays after the end was reported. */
  readonly owner?: Parent | undefined
  /** Whether the run may be a child, although it has no `owner`. */
  readonly isOwnerUnknown?: true
  /** Whether the retention has passed, and the saga is kept only for its owner. */
  readonly isHeld?: boolean | undefined
  /** How many times the saga has restarted with `steps.continueAsNew`. */
  readonly generation?: number | undefined
  /** Whether the journal still has steps from before the last `continueAsNew`. The next worker deletes them first. */
  readonly hasStaleSteps?: true | undefined
  /** The span that started the saga, as a W3C `traceparent`. The saga's steps belong to that trace. */
  readonly trace?: string
}

/** The step that a shutdown interrupted, when and in which `round`, and the end of its grace period if its handler had not returned. */
interface Interruption extends Pick<RunRecord, 'generation' | 'round'> {
  readonly step: string
  readonly at?: number
  readonly untilMs: number
}

/** A step or a compensation that has failed, and will be retried. */
export interface Failing {
  readonly step: string
  readonly reason: string
  readonly errorDetails?: ErrorDetails | undefined
}

/** Where the function had stopped when the run last waited or became stuck; see `execution/stop-point.ts`. */
export interface Frontier {
  readonly generation: number | undefined
  /** The recorded steps that it was waiting for, by `order`. */
  readonly orders: readonly number[]
  /** The steps that were in flight beside those when it failed, by `order`. It may continue from them, but need not call them. */
  readonly beside?: readonly number[] | undefined
  /** The steps that it had called, and that a shutdown kept from beginning. */
  readonly next?: readonly string[] | undefined
  /** Once a step has this `order`, the run has moved on. By default it follows the highest of `orders`. */
  readonly nextOrder?: number
  /** Whether an operator has accepted that changed code does not get back here. */
  readonly isWaived?: true | undefined
}

export interface Parent {
  readonly saga: string
  readonly id: string
  /** The `runId` of the parent, if known; see `isRunOf`. */
  readonly identity?: string
  /** The step of the parent that started this saga. */
  readonly step: string
  readonly generation?: number | undefined
  readonly round?: number | undefined
}

/** A spread loses the private member, so the compiler rejects a record that no transition has made. */
declare class Sealed {
  private readonly isSealed: true
}

/** The journal entry of a step. `step-transitions.ts` has its states, and every function that changes it. */
export interface StepRecord extends Sealed {
  /** The sequence number. Steps are compensated in descending order. */
  readonly order: number
  /** For a race: the lowest `order` in its branches. */
  readonly firstOrder?: number
  /** Makes the key and the child of a repeated step differ from the earlier ones. */
  readonly round?: number | undefined
  /** Set while a step that has ended has no rank yet: after `tx.confirm`, or if an earlier event had yet to be delivered. */
  readonly isConfirmed?: true | undefined
  /** Whether a restart keeps the result: `tx.confirm` is known to have ended the step, or it has `attempts: 1`. */
  readonly hasConfirmation?: true | undefined
  readonly isOnce?: true | undefined
  /** The handler returned after the run's failure had aborted it. A compensation gets its result, but a retry repeats it. */
  readonly isCutShort?: true | undefined
  /** What a step had returned when it was cut short. Until its repetition succeeds, a compensation gets this result. */
  readonly earlier?: StepEnd | undefined
  /** Whether the undo has run for `earlier`, so that only the repetition is left to compensate. */
  readonly isEarlierUndone?: true
  readonly beganAt: number
  /** Whether it is no part of the stop point: a patch, or a step that 0.8.0 or earlier ran in its run's past. */
  readonly isAdded?: boolean | undefined
  readonly endedAt?: number
  /**
   * The position of the step's end among the events of its run. It is stored only when `endedAt` would give the wrong
   * order, as after another event in the same millisecond, or one that was timed by a clock that was ahead.
   */
  readonly rank?: number | undefined
  /** Whether other calls were pending when the step ended. */
  readonly isConcurrent?: true | undefined
  /** The number of failed attempts. */
  readonly failures?: number
  /** Set while the step is retried by time. */
  readonly retrying?:
    | {
        /** The `failedAt` of its `AttemptCounts`. A snooze and an operator's retry start it again. */
        readonly sinceMs: number
        /** The run's `retriedAt` at the last failure. */
        readonly retriedAt: number | undefined
        readonly crashes: number
        readonly hangs?: number | undefined
      }
    | undefined
  /** Whether the step waits because its `onError` has returned `snoozeMs`, which is not a failure. */
  readonly isSnoozed?: true
  /** The message of the last failure. */
  readonly error?: string
  readonly errorDetails?: ErrorDetails | undefined
  /** The time of the next retry, the end of a sleep, or the deadline for a message. */
  readonly untilMs?: number
  /** The final outcome. */
  readonly end?: StepEnd
  /**
   * The state of the step's compensation. `asked`: the step may have had an effect, so its compensation must run if the
   * saga rolls back. `done`: the compensation has run.
   */
  readonly undo?: 'asked' | 'done'
  /** What `run.skip` has last replaced: the step itself, or its compensation. */
  readonly skipped?: 'step' | 'undo'
  readonly undoFailures?: UndoFailures
  /** How many workers have lost their claim while this compensation was the next one. */
  readonly undoCrashes?: number | undefined
  readonly kind?: 'sleep'
  /** The step whose handler called this one. */
  readonly inside?: string
  /** The locks that the saga function held when it called this step. A replay must acquire them to reach the step. */
  readonly locks?: readonly string[]
  /**
   * For a step that waits for a message: the time at which the message was sent or the deadline passed. In contrast,
   * `endedAt` is the time at which a worker processed that event.
   */
  readonly occurredAt?: number | undefined
  /** How late the step began, if the run was catching up with overdue events. */
  readonly lagMs?: number | undefined
  /**
   * Set if this step received a message inside `steps.race`. Holds the message's name and the race branches that
   * contain the step. If one of these branches loses its race, the message becomes available to other steps again.
   */
  readonly received?:
    | {
        readonly name: string
        readonly replyTo?: string | undefined
        readonly branches: readonly (readonly [race: string, key: string])[]
      }
    | undefined
  /**
   * The steps that received this step's message earlier, but gave the message back because their branch of `steps.race`
   * lost.
   */
  readonly takenFrom?: readonly string[]
  /** For `steps.receive`: what a retry needs to put its message back. */
  readonly envelope?:
    | {
        readonly name: string
        readonly replyTo?: string | undefined
        /** The message's name is unknown, so the name of the step stands in for it. */
        readonly isNameAssumed?: true
      }
    | undefined
  /** Whether a retry has disposed of the step's message. A loop then skips it in every replay. */
  readonly isDropped?: true
  /** The name of the message that a branch of `steps.race` waits for. */
  readonly racesFor?: string
  readonly jobs?: JobsRecord
  /** The policy with which a child or jobs were started, and whether it has been applied. Without one, they continue. */
  readonly ifAbandoned?: 'cancel' | 'continue' | 'stop'
  readonly isAbandoned?: true
  /** The child saga of `steps.call`. */
  readonly child?: { readonly saga: string; readonly id: string }
  /** Every use of the step's key in a call of Dure, as target and key. Absent if they are not all known. */
  readonly keyUses?: readonly string[] | undefined
  /** When an attempt that did not succeed first passed, or may have passed, the step's key to Dure. */
  readonly keyUsedAt?: number | undefined
  /** Whether an attempt has begun and not ended. Recorded only with `attempts`, or after a lost claim. */
  readonly isAttempting?: boolean | undefined
}

/** The failed attempts of a compensation. */
export interface UndoFailures {
  /** When the first one started. */
  readonly sinceMs: number
  readonly count: number
  /** The fields of its `AttemptCounts`. Without `failedAt`, the time counts from `sinceMs`. */
  readonly failedAt?: number | undefined
  readonly hangs?: number | undefined
  /** When the next attempt is due, if there is one. */
  readonly dueAt?: number | undefined
}

/** The part of a step's record that `steps.jobs` adds. */
export interface JobsRecord {
  readonly queue: string
  /** Makes the ids of the jobs and the keys of the fan-out's rows unique. */
  readonly token: string
  readonly count: number
  /** How many of the `count` jobs have been added to the queue so far. */
  readonly added: number
  readonly allSettled: boolean
  /** Whether the step began with an `undo`. */
  readonly hasUndo: boolean | 'unknown'
  /** Lets a restart recognize the same inputs. */
  readonly inputsHash?: string | undefined
  /** How many times `run.retry` or a restart has added jobs with these ids again. */
  readonly retries?: number
  /**
   * Where the jobs' outcomes are stored once all jobs have ended. `journal`: in the step's result. `rows`: in the
   * separate rows in which they were collected.
   */
  readonly outcomes?: 'journal' | 'rows'
}

export type StepEnd = { readonly result?: unknown } | { readonly failed: Failure }

/** A stored error. */
export interface Failure {
  readonly message: string
  readonly name?: string
  readonly code?: string
  readonly details?: ErrorDetails | undefined
  /** The name of the class in `undoOn` that the error belongs to. */
  readonly listedAs?: string | undefined
  /** Written only by 0.8.0 and earlier, whose automatic retries of a run must not repeat such a job. */
  readonly isFinal?: true | undefined
}

/** When a run that waits is due. */
export const wakeAtOf = ({ dueAt, inMemory }: RunRecord): number =>
  inMemory?.dueAt === dueAt ? inMemory.untilMs : dueAt

export const nextOrderOf = (steps: ReadonlyMap<string, StepRecord>): number =>
  Math.max(0, ...[...steps.values()].map(({ order }) => order + 1))

/** Whether this is the run that `parent` names, and not another with its id. */
export const isRunOf = ({ identity }: Parent, { runId }: RunRecord): boolean =>
  identity === undefined || identity === runId

type StepRecords = ReadonlyMap<string, StepRecord>
export type Progress = { readonly run: RunRecord; readonly steps: StepRecords }

export const hasFailed = ({ end = {} }: Pick<StepRecord, 'end'>): boolean => 'failed' in end

/** Whether a step has failed with the timeout of a `receive` or with a business error, which are no accidents. */
export function isAnswer({ end = {} }: StepRecord): boolean {
  if (!('failed' in end)) return false
  const { code, details, listedAs } = end.failed
  return listedAs !== undefined || (code === 'not-acquired' && details === undefined)
}

/** The outermost recorded step around a nested step, or the step itself. */
export function rootOf(steps: StepRecords, record: StepRecord): StepRecord {
  const outer = record.inside === undefined ? undefined : steps.get(record.inside)
  return outer === undefined ? record : rootOf(steps, outer)
}

/** Whether a pending `retry({ from })` repeats this step. */
export const isRepeated = ({ run, steps }: Progress, record: StepRecord): boolean =>
  rootOf(steps, record).order >= (run.repair?.fromOrder ?? Infinity)

export const roundOf = ({ run, steps }: Progress, step: string): number | undefined =>
  (steps.get(step) ?? run).round

/** The beginning of the name under which `steps.patched` is recorded. */
export const PATCH_PREFIX = 'patched: '

/** Whether the record is that of a handler, a child or jobs. Waits, races, patches and replies have no effect of their own. */
export const mayHaveEffect = (
  name: string,
  { untilMs, failures, occurredAt, child, jobs }: StepRecord,
): boolean =>
  (child ?? jobs) !== undefined ||
  ((untilMs === undefined || failures !== undefined) &&
    occurredAt === undefined &&
    !name.startsWith(PATCH_PREFIX))

export const describeCleanup = (steps: readonly string[]): string =>
  `the function ran ${steps.join(', ')} after that failure, as in a catch or finally block, and a plain retry would keep what that did: retry with \`from\`, which repeats the steps from the one that you name, or cancel the run. If those steps may stand, retry this run with acceptChanges`

export const awaitsRepair = ({ stuck, repair }: RunRecord): boolean =>
  stuck?.phase === 'running' && repair !== undefined && repair.fromOrder === undefined

export function checkSagaId(id: string): void {
  checkKeyPart(
    'the id of a saga',
    id,
    ID_BYTES_MAX,
    ' that stays the same when you retry the start, such as an order number',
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

/** Decodes the `end` row of a saga. */
export function readEnd(stored: Row, saga: string): StepEnd {
  const { error, errorDetails, listedAs, isStopped, ...result } = readRecord<{
    readonly isStopped?: true
    readonly listedAs?: string
    readonly error?: string
    readonly errorDetails?: ErrorDetails
    readonly result?: unknown
  }>(stored, `the end of the saga ${saga}`)
  if (error === undefined) return result
  return {
    failed: { message: error, details: errorDetails, listedAs, ...(isStopped && { code: 'stopped' }) },
  }
}

export const rowKey = (saga: string, part: Part, id = '', step?: string): Uint8Array =>
  utf8(`+saga\0${saga}\0${part}\0${id}${step === undefined ? '' : `\0${step}`}`)

/** The range of the journal: the input (under the empty step name) and all steps. */
export const logRange = (saga: string, id: string): KeyRange => prefixRange(rowKey(saga, 'log', id, ''))

export const stepOf = (key: Uint8Array): string => text(key).split('\0')[4]!

export type Row = { readonly value: Uint8Array }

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

export const isObject = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
