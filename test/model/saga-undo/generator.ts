import * as fc from 'fast-check'
import { type Drawn, options, record, reference, sometimes, variant } from '../harness/draw.ts'

export const setup = record({
  /** Whether `onError` compensates a run after any error, and not only after a refusal. */
  undoesAlways: fc.constantFrom(false, false, false, true),
  work: options<{ concurrency: number; replayEachStep: boolean }>(
    { concurrency: [1], replayEachStep: [true] },
    4,
  ),
})

/** A step that books several items, one after another. */
const booking = record({
  items: fc.constantFrom(1, 2, 4, 6),
  itemMs: fc.constantFrom(0, 400, 400, 2_000),
  onAbort: fc.oneof(
    { weight: 2, arbitrary: fc.constant('returns its items' as const) },
    fc.constantFrom('throws', 'ignores it'),
  ),
  /** The first `count` requests for this item fail. */
  outage: sometimes(record({ item: fc.constantFrom(1, 1, 2, 4), count: fc.constantFrom(1, 3, 6) }), 2),
  /** Whether the service refuses the last item. */
  isSoldOut: sometimes(fc.constant(true), 4),
  options: record({
    attempts: fc.constantFrom(1, 2, 2, 3, undefined),
    backoffMs: fc.constantFrom(0, 100, undefined),
    timeoutMs: sometimes(fc.constant(3_000), 6),
  }),
  /** Where the undo looks for the items. Without a result, it releases whatever its `key` holds. */
  undoReads: fc.constantFrom('its argument', 'a variable'),
  /** Which call of the undo fails. */
  failingUndo: sometimes(fc.integer({ min: 1, max: 2 }), 4),
  /** Whether the function catches the step's error and continues. */
  isOptional: sometimes(fc.constant(true), 8),
})

const branch = fc.array(booking, { minLength: 1, maxLength: 2 })

/** Branches that run in parallel. The stages of a program run in sequence. */
const stage = record({
  join: fc.constantFrom('all', 'all', 'all', 'allSettled'),
  branches: fc.array(branch, { minLength: 1, maxLength: 4 }),
})

export const operation = fc.oneof(
  variant(4, 'start', { program: fc.array(stage, { minLength: 1, maxLength: 2 }) }),
  variant(2, 'cancel', { run: reference }),
  variant(2, 'retry', { run: reference, from: sometimes(reference, 3) }),
  variant(1, 'restart', { run: reference }),
)

export type Booking = Drawn<typeof booking>
export type Stage = Drawn<typeof stage>
export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
