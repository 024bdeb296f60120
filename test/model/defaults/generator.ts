import * as fc from 'fast-check'
import { DAY_MS, type Drawn, HOUR_MS, record, sometimes, variant } from '../harness/draw.ts'

export const KINDS = ['job', 'event', 'step', 'compensation'] as const
export type Kind = (typeof KINDS)[number]

const plan = fc.oneof(
  variant(4, 'fails', {
    /** How long its dependency is down, from its first attempt on. */
    outageMs: fc.constantFrom(20_000, 600_000, 5 * HOUR_MS, 22 * HOUR_MS, 30 * HOUR_MS, 4 * DAY_MS),
    /** The first attempt after this time snoozes. */
    snoozesAfterMs: sometimes(fc.constant(12 * HOUR_MS), 3),
  }),
  variant(3, 'is slow', {
    durationMs: fc.constantFrom(20_000, 35_000, 50 * 60_000, 90 * 60_000, 90 * 60_000),
    signal: fc.constantFrom('is ignored', 'ends it', 'ends it', 'is read'),
    /** This many attempts are slow. */
    attempts: fc.constantFrom(1, 2, 3, 3),
  }),
)

/** A scenario has one kind of handler, because the polls of idle workers would be most of its cost. */
export const setup = record({ kind: fc.constantFrom(...KINDS), concurrency: fc.constantFrom(1, 20, 20) })

export const operation = fc.oneof(
  variant(5, 'add', { plans: fc.array(plan, { minLength: 1, maxLength: 3 }) }),
  /** Pauses the queue or the saga. A consumer group pauses only by having no members. */
  variant(1, 'pause', {}),
  variant(1, 'resume', {}),
)

export type Plan = Drawn<typeof plan>
export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
