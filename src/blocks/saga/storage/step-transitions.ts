/**
 * Every change of a step's record, as a pure function. The caller stores the result. `as…` moves a record to another
 * state, and `with…` changes details. The state is not stored, but follows from the fields:
 *
 * | State       | Fields                             | Transition                          | Next state        |
 * | ----------- | ---------------------------------- | ----------------------------------- | ----------------- |
 * | no record   |                                    | newRecord, then asBegun             | open, waiting (1) |
 * | open        | order, beganAt                     | asAttempting (6)                    | attempting        |
 * |             |                                    | asAttempted, then one of:           |                   |
 * |             |                                    | - asReturned, asConfirmed, asFailed | ended             |
 * |             |                                    | - asConfirmedInTransaction          | unranked          |
 * |             |                                    | - asBackingOff                      | backoff           |
 * | attempting  | isAttempting                       | the same as from open               |                   |
 * | backoff     | failures, error, untilMs, retrying | the same as from open, once due     |                   |
 * | waiting     | untilMs; kind, child or jobs       | asReceived, asEnded, asSkipped (2)  | ended             |
 * | unranked    | end, endedAt, isConfirmed (3)      | asNextEvent                         | ended             |
 * | ended       | end, endedAt; rank, from withRank  | asUnranked (4)                      | unranked          |
 * |             |                                    | asCutShort (4)                      | cut short         |
 * |             |                                    | asReopened, if it has failed (5)    | open              |
 * | cut short   | end, endedAt, isCutShort           | asReopened, which sets earlier      | open              |
 *
 * 1. The record of a race or a patch begins with its end, and a reply goes from open to ended with `asEnded`.
 * 2. `asSkipped` also ends a step that is open, is in backoff, or has failed.
 * 3. Despite its name, `isConfirmed` means "has no rank yet". `hasConfirmation` means that `tx.confirm` ended the step.
 * 4. Both apply before the end is first stored.
 * 5. A fan-out goes on to waiting with `asRetryingJobs`, or to ended with `asEnded` or `asFailedAgain`.
 * 6. Only for a step with `attempts`, or after a lost claim. An operator's retry undoes it with `withoutAttempt`.
 *
 * A step that may have had an effect has a second state, which can change in any of the above:
 *
 * | State       | Fields                             | Transition                          | Next state        |
 * | ----------- | ---------------------------------- | ----------------------------------- | ----------------- |
 * | owed        | undo: 'asked', undoFailures        | asUndone, asUndoSkipped             | undone            |
 * |             |                                    | asEarlierUndone, between two calls  | half undone       |
 * | half undone | undo: 'asked', isEarlierUndone     | asUndone, asUndoSkipped             | undone            |
 * | undone      | undo: 'done'                       |                                     |                   |
 *
 * A transition keeps the fields that it does not name.
 */
import { type Failure, type JobsRecord, NEVER, type StepEnd, type StepRecord } from './saga-rows.ts'

type Fields<Name extends keyof StepRecord> = Pick<StepRecord, Name>

interface Ending extends Fields<'occurredAt'> {
  readonly end: StepEnd
  readonly endedAt: number
}

const changed = (record: Partial<StepRecord>, fields: Partial<StepRecord>): StepRecord =>
  ({ ...record, ...fields }) as StepRecord

// The beginning

export function newRecord(
  { order, round, beganAt }: Fields<'beganAt' | 'order' | 'round'>,
  { inside, locks = [] }: Fields<'inside' | 'locks'> = {},
): StepRecord {
  return changed({ order, round, beganAt }, { ...(inside && { inside }), ...(locks.length > 0 && { locks }) })
}

/** Adds the fields that the kind of step needs. Those that an earlier execution has stored, such as a deadline, stay. */
export function asBegun(record: StepRecord, fields: Partial<StepRecord>): StepRecord {
  const begun = changed(fields, record)
  // Children and jobs have no deadline, even if they replace a step that was waiting for its retry.
  return (fields.child ?? fields.jobs) ? changed(begun, { untilMs: fields.untilMs! }) : begun
}

/** Prepares an unfinished step whose name new code uses for another kind of wait. */
export const withoutWait = ({
  untilMs,
  kind,
  failures,
  retrying,
  isSnoozed,
  ...rest
}: StepRecord): StepRecord => changed(rest, {})

// Attempts of a handler

/** Marks the start of an attempt, so that the next worker can tell if this one dies during it. */
export const asAttempting = (record: StepRecord): StepRecord => changed(record, { isAttempting: true })

/** The basis of every outcome of an attempt. A step that `isSuspect` keeps marking the starts of its attempts. */
export const asAttempted = (
  record: StepRecord,
  { lagMs, isSuspect }: { readonly lagMs: number | undefined; readonly isSuspect: boolean },
): StepRecord => changed(record, { lagMs, isAttempting: isSuspect ? false : undefined })

const withoutBackoff = ({ failures, untilMs, retrying, isSnoozed, ...rest }: StepRecord): StepRecord =>
  changed(rest, {})

/** A success replaces the result of the call that was cut short. */
function handlerEnded(record: StepRecord, end: StepEnd, endedAt: number): StepRecord {
  const { failures = 0, earlier } = record
  return changed(withoutBackoff(record), {
    ...(failures > 0 && { failures }),
    ...(earlier && !('failed' in end) && { earlier: undefined }),
    end,
    endedAt,
  })
}

/** The handler has returned. Its `end` is a failure if the result cannot be stored. */
export const asReturned = (
  record: StepRecord,
  { end, endedAt, ...details }: Ending & Fields<'hasConfirmation' | 'isOnce' | 'keyUses'>,
): StepRecord => changed(handlerEnded(record, end, endedAt), details)

/** What `tx.confirm` writes. It cannot know its rank, because the application decides when it commits. */
export const asConfirmedInTransaction = (record: StepRecord, { end, endedAt }: Ending): StepRecord =>
  changed(handlerEnded(record, end, endedAt), { isConfirmed: true, hasConfirmation: true })

/** A confirmation ends the step without a return: the handler has thrown after it, or it precedes a restart. */
export const asConfirmed = (record: StepRecord, { end, endedAt }: Ending): StepRecord =>
  changed(handlerEnded(record, end, endedAt), { hasConfirmation: true })

/** The handler has returned only after an abort, so its result may be partial. */
export const asCutShort = (record: StepRecord): StepRecord => changed(record, { isCutShort: true })

interface FailedAttempt {
  readonly keyUsedAt: number | undefined
  /** The number of failed attempts, including this one if it counts. */
  readonly failures: number
  readonly failure: Failure
}

const attemptFailed = (record: StepRecord, { keyUsedAt, failures, failure }: FailedAttempt): StepRecord =>
  changed(withoutBackoff(record), { keyUsedAt, failures, error: failure.message })

/** The attempt has failed, and the next one is due at `untilMs`. */
export const asBackingOff = (
  record: StepRecord,
  attempt: FailedAttempt,
  { untilMs, retrying, isSnoozed }: Fields<'isSnoozed' | 'retrying' | 'untilMs'>,
): StepRecord =>
  changed(attemptFailed(record, attempt), {
    errorDetails: attempt.failure.details,
    untilMs,
    ...(retrying && { retrying }),
    ...(isSnoozed && { isSnoozed }),
  })

/** The last attempt has failed. */
export const asFailed = (record: StepRecord, attempt: FailedAttempt, endedAt: number): StepRecord =>
  changed(attemptFailed(record, attempt), { end: { failed: attempt.failure }, endedAt })

export const withKeyUsedAt = (record: StepRecord, keyUsedAt: number | undefined): StepRecord =>
  changed(record, { keyUsedAt })

// Waits for a time, a message, a child or jobs

/** Ends a step that has neither a handler nor a message: a sleep, a timeout, a reply, or jobs that need not run again. */
export const asEnded = (record: StepRecord, ending: Ending): StepRecord => changed(record, ending)

/** What a kind of step makes of its message. */
export type Receipt = Fields<'end' | 'envelope' | 'jobs' | 'lagMs' | 'received'>

/** The step has taken its message, which may report the end of its child or its jobs. */
export const asReceived = (
  record: StepRecord,
  receipt: Receipt,
  times: Fields<'endedAt' | 'occurredAt'>,
): StepRecord => changed(record, { ...receipt, ...times })

/** The step has refused a message, and keeps waiting. */
export const withRefusal = (record: StepRecord, error: string): StepRecord => changed(record, { error })

/** The step has taken over the message that `source` received in a losing branch. */
export const withMessageFrom = (record: StepRecord, source: string): StepRecord =>
  changed(record, { takenFrom: [...(record.takenFrom ?? []), source] })

export const withMessageDropped = (record: StepRecord): StepRecord => changed(record, { isDropped: true })

/** A losing branch no longer offers its message, because the step that took it over is deleted. */
export const withMessageConsumed = (record: StepRecord): StepRecord =>
  changed(record, { received: undefined, isDropped: true })

export const withChild = (record: StepRecord, child: StepRecord['child']): StepRecord =>
  changed(record, { child })

/** Whether the step has a child or jobs whose end it has not seen. */
export const mayHaveOpenWork = ({ child, jobs, end, skipped }: Partial<StepRecord>): boolean =>
  (child ?? jobs) !== undefined && (end === undefined || skipped === 'step')

export const withAbandoned = (record: StepRecord): StepRecord => changed(record, { isAbandoned: true })

export const withJobs = (record: StepRecord, jobs: JobsRecord): StepRecord => changed(record, { jobs })

// The order of events

/** The step has ended, but an earlier event has yet to be delivered. */
export const asUnranked = (record: StepRecord): StepRecord => changed(record, { isConfirmed: true })

/** The earlier events have their ranks, so this one can get the next. */
export const asNextEvent = (record: StepRecord): StepRecord => changed(record, { isConfirmed: undefined })

/** `rank` is undefined if the end time gives the right position. A race is ranked before it has a record. */
export const withRank = <Entry extends Partial<StepRecord>>(
  record: Entry,
  { rank, isConcurrent }: { readonly rank: number | undefined; readonly isConcurrent: boolean },
): Entry => ({ ...record, ...(rank !== undefined && { rank }), ...(isConcurrent && { isConcurrent }) })

// Compensation

/** The deployed code has an undo for a step that began without one. */
export const withUndo = (record: StepRecord): StepRecord => changed(record, { undo: 'asked' })

export const asUndone = (record: StepRecord): StepRecord => changed(record, { undo: 'done' })

/** The first of two calls of the undo has succeeded. The second is for the repetition. */
export const asEarlierUndone = (record: StepRecord): StepRecord => changed(record, { isEarlierUndone: true })

export const withUndoFailure = (
  record: StepRecord,
  { message, details }: Failure,
  undoFailures: StepRecord['undoFailures'],
): StepRecord => changed(record, { error: message, errorDetails: details, undoFailures })

export const withUndoCrashes = (record: StepRecord, undoCrashes: number | undefined): StepRecord =>
  changed(record, { undoCrashes })

// Repairs

/**
 * `run.skip` ends the step. It also moves `untilMs`: a message loop recognizes a skipped turn by that, and by the
 * absence of `occurredAt`.
 */
export const asSkipped = (record: StepRecord, { end, endedAt }: Ending): StepRecord =>
  changed(record, {
    endedAt,
    untilMs: Math.floor(endedAt),
    end,
    rank: undefined,
    isConfirmed: undefined,
    skipped: 'step',
  })

/** `run.skip` lets the compensation go on without this step's undo. */
export const asUndoSkipped = (record: StepRecord): StepRecord =>
  changed(record, { undo: 'done', skipped: 'undo' })

/** An operator's retry takes back the attempt that the run's failure has aborted. */
export const withoutAttempt = (record: StepRecord): StepRecord => changed(record, { isAttempting: undefined })

/**
 * A retry lets the step run again. This is the only transition that drops the fields that it does not name. With `dueAtMs`, a failed
 * handler waits until then as if it were in backoff.
 */
export function asReopened(record: StepRecord, dueAtMs?: number): StepRecord {
  const { order, isAdded, beganAt, inside, locks, keyUsedAt, failures, child, round, undo } = record
  return changed(
    { order, isAdded, beganAt, inside, locks, keyUsedAt },
    {
      earlier: record.isCutShort ? record.end : record.earlier,
      ...(dueAtMs !== undefined && failures && { failures: 0, untilMs: dueAtMs }),
      // A failed attempt may have had its effect, so the step keeps its key. A failed child was compensated.
      ...(child ? { round: (round ?? 0) + 1 } : { round, ...(undo && { undo }) }),
    },
  )
}

/** A reopened fan-out adds its unsuccessful jobs again. */
export const asRetryingJobs = (reopened: StepRecord, jobs: JobsRecord): StepRecord =>
  changed(reopened, { jobs: { ...jobs, added: 0, retries: (jobs.retries ?? 0) + 1 }, untilMs: NEVER })

/** A reopened fan-out returns to its `former` record, because one of its jobs must not be repeated. */
export const asFailedAgain = (reopened: StepRecord, former: StepRecord, failed: Failure): StepRecord =>
  changed(reopened, { ...former, end: { failed } })

// Views, which are never stored

/** Shows a malformed row as a failed step, after all others. */
export const unreadableRecord = (message: string): StepRecord =>
  changed({ order: Number.MAX_SAFE_INTEGER, beganAt: 0 }, { error: message, end: { failed: { message } } })

export const withoutEnd = (record: StepRecord): StepRecord => changed(record, { end: undefined })

export const withoutEarlier = (record: StepRecord): StepRecord => changed(record, { earlier: undefined })

/** The reopened step has lost its rank, so it returns its earlier result after the other steps. */
export const withEarlierEnd = (record: StepRecord): StepRecord =>
  changed(record, { end: record.earlier, isConfirmed: true })
