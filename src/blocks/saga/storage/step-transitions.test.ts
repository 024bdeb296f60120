import { expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { readStep } from './decode-rows.ts'
import { NEVER, type StepRecord } from './saga-rows.ts'
import {
  asAttempted,
  asAttempting,
  asBackingOff,
  asBegun,
  asConfirmedInTransaction,
  asCutShort,
  asEarlierUndone,
  asFailed,
  asNextEvent,
  asReopened,
  asRetryingJobs,
  asReturned,
  asSkipped,
  asUndone,
  newRecord,
  withoutWait,
} from './step-transitions.ts'

const BASE = { order: 3, beganAt: 10 }
const failure = { message: 'declined' }
const success = { end: { result: 'paid' }, endedAt: 50 }
const child = { saga: 'ship', id: 'a' }
const jobs = { queue: 'mails', token: 't', count: 2, added: 2, allSettled: false, hasUndo: false }

/** A record as a worker reads it. It is frozen, so a transition that changes its argument throws. */
const stored = (fields: Partial<StepRecord> = {}): StepRecord =>
  Object.freeze(readStep({ value: utf8(JSON.stringify({ ...BASE, ...fields })) }, 'the step')) as StepRecord

test('a step backs off, and its success keeps only the history of its failures', () => {
  const open = asBegun(newRecord(BASE, { locks: [] }), { undo: 'asked' })
  expect(open).toEqual(stored({ undo: 'asked' }))
  const retrying = { sinceMs: 20, retriedAt: undefined, crashes: 0 }
  const backoff = asBackingOff(open, { keyUsedAt: 15, failures: 1, failure }, { untilMs: 30, retrying })
  const history = { undo: 'asked', keyUsedAt: 15, failures: 1, error: 'declined' } as const
  expect(backoff).toEqual(stored({ ...history, untilMs: 30, retrying }))
  expect(asReturned(backoff, success)).toEqual(stored({ ...history, ...success }))
})

test('a suspect step stays marked after its attempt, and no other step is marked', () => {
  const attempting = asAttempting(stored())
  expect(attempting.isAttempting).toBe(true)
  expect(asAttempted(attempting, { lagMs: 5, isSuspect: true })).toEqual(
    stored({ lagMs: 5, isAttempting: false }),
  )
  expect(asAttempted(stored({ lagMs: 5 }), { lagMs: undefined, isSuspect: false })).toEqual(stored())
})

test('a confirmed step has no rank until it is the next event', () => {
  const unranked = asConfirmedInTransaction(stored(), success)
  expect(unranked).toEqual(stored({ ...success, hasConfirmation: true, isConfirmed: true }))
  expect(asNextEvent(unranked)).toEqual(stored({ ...success, hasConfirmation: true }))
})

test('a result that was cut short is kept until a repetition succeeds', () => {
  const earlier = { result: 'half' }
  const open = asReopened(asCutShort(stored({ end: earlier, endedAt: 20, undo: 'asked' })))
  expect(open).toEqual(stored({ earlier, undo: 'asked' }))
  const failed = asFailed(open, { keyUsedAt: undefined, failures: 1, failure }, 30)
  expect(failed).toMatchObject({ earlier, end: { failed: failure }, endedAt: 30 })
  expect(asEarlierUndone(failed)).toMatchObject({ undo: 'asked', isEarlierUndone: true })
  expect(asReopened(failed)).toEqual(open)
  expect(asReturned(open, success)).toEqual(stored({ ...success, undo: 'asked' }))
})

test('a reopened handler keeps its key, a child gets a new one, and jobs are added again', () => {
  const failed = { end: { failed: failure }, endedAt: 20, rank: 21, undo: 'asked', round: 1 } as const
  const handler = stored({ ...failed, failures: 5, keyUsedAt: 15 })
  const open = { undo: 'asked', round: 1, keyUsedAt: 15 } as const
  expect(asReopened(handler)).toEqual(stored(open))
  expect(asReopened(handler, 40)).toEqual(stored({ ...open, failures: 0, untilMs: 40 }))
  expect(asReopened(stored({ ...failed, child }), 40)).toEqual(stored({ round: 2 }))
  expect(asRetryingJobs(asReopened(stored({ ...failed, jobs })), jobs)).toEqual(
    stored({ undo: 'asked', round: 1, untilMs: NEVER, jobs: { ...jobs, added: 0, retries: 1 } }),
  )
})

test('a stored deadline stays, unless the step has become another kind of wait', () => {
  const backoff = stored({ untilMs: 30, failures: 1 })
  expect(asBegun(backoff, { untilMs: 99 }).untilMs).toBe(30)
  expect(asBegun(backoff, { untilMs: NEVER, child }).untilMs).toBe(NEVER)
  expect(asBegun(withoutWait(backoff), { untilMs: 99 })).toEqual(stored({ untilMs: 99 }))
})

test('a skipped step loses its rank, and its deadline moves to its end', () => {
  const skipped = asSkipped(stored({ untilMs: 99, rank: 21, isConfirmed: true }), { end: {}, endedAt: 40.5 })
  expect(skipped).toEqual(stored({ end: {}, endedAt: 40.5, untilMs: 40, skipped: 'step' }))
})

test('a transition keeps the fields that it does not name', () => {
  const record = stored({ fromLater: 1 } as Partial<StepRecord>)
  expect(asUndone(asReturned(record, success))).toMatchObject({ fromLater: 1, undo: 'done' })
})

test('the compiler rejects a spread in place of a transition', () => {
  // @ts-expect-error A spread is not a `StepRecord`.
  const spread: StepRecord = { ...stored(), undo: 'done' }
  expect(asUndone(stored())).toEqual(spread)
})
