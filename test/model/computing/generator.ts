import * as fc from 'fast-check'
import { type Drawn, record, reference, sometimes, variant } from '../harness/draw.ts'

export const KINDS = ['job', 'batch', 'step', 'event', 'schedule'] as const
export type Kind = (typeof KINDS)[number]

export const BRIEF_MS_MAX = 700

const plan = (...durationsMs: number[]) =>
  record({
    computeMs: fc.constantFrom(...durationsMs),
    /** What the handler awaits before it computes. */
    awaits: fc.constantFrom('nothing', 'a value', 'ten values', '50 values', 'a timer', 'the store'),
    /** The lease can then end in the middle of the block. */
    parts: fc.constantFrom(1, 1, 5),
    signal: fc.constantFrom('is ignored', 'is read', 'makes it throw', 'makes it return'),
    /** How long it waits afterwards, as for a request that sends the result. */
    thenWaitsMs: fc.constantFrom(0, 0, 50, 3_000),
  })

const brief = plan(BRIEF_MS_MAX, BRIEF_MS_MAX, BRIEF_MS_MAX, 300, 5)
/** The last two are longer than a lease and the longest wait together. */
const long = plan(12_000, 12_000, 15_000, 15_000, 40_000, 40_000, 110_000, 135_000, 180_000)

/** The index of a queue, saga, topic or schedule in `setup.kinds`. Most work goes to the first. */
const target = fc.constantFrom(0, 0, 0, 1)
const crash = sometimes(record({ worker: reference, afterMs: fc.constantFrom(1_000, 11_000, 20_000) }), 8)

export const setup = record({
  kinds: fc.tuple(fc.constantFrom(...KINDS), fc.constantFrom(...KINDS)),
  ifDisconnected: fc.constantFrom('abort', 'continue'),
  concurrency: fc.constantFrom(1, 4, 20, 20, 20),
  /** Runs that sleep briefly stay in memory, and continue together. */
  sagasSleep: fc.boolean(),
})

/** Each operation waits until its work has ended. */
export const operation = fc.oneof(
  variant(2, 'compute briefly', { target, plan: brief, count: fc.constantFrom(3, 20, 20, 45), crash }),
  variant(3, 'block', {
    target,
    plan: long,
    /** The same handler follows when the first has ended. */
    isRepeated: fc.boolean(),
    /** Other work, which is running when the block begins. */
    beside: sometimes(record({ target, plan: brief, count: fc.constantFrom(1, 3) }), 4),
    crash,
  }),
  variant(2, 'crash in a handler', { target: fc.constantFrom(0, 1) }),
)

export type Plan = Drawn<typeof brief>
export type Crash = Drawn<typeof crash>
export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
