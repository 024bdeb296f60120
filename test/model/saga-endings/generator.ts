import * as fc from 'fast-check'
import { type Drawn, record, reference, sometimes, variant } from '../harness/draw.ts'

export const setup = record({
  /** With a short retention, only a tombstone leads to a child that has outlived its parent. */
  keepMs: sometimes(fc.constant(20_000), 3),
  hasHistory: fc.boolean(),
  perKey: sometimes(fc.constant({ concurrency: 1 }), 4),
})

const work = record({
  durationMs: fc.constantFrom(0, 0, 800),
  ignoresSignal: fc.boolean(),
})

export interface Work {
  readonly durationMs: number
  readonly ignoresSignal: boolean
}

type Started =
  | { readonly kind: 'jobs'; readonly count: number; readonly work: Work }
  | {
      readonly kind: 'call'
      readonly program: Program
      /** Whether the child's saga inherits the key. The other one gives its runs none. */
      readonly hasKey: boolean
      readonly ifAbandoned: 'continue' | undefined
    }

export type Statement =
  | Started
  | { readonly kind: 'step'; readonly work: Work; readonly addsJob: boolean }
  | { readonly kind: 'sleep'; readonly durationMs: number }
  | { readonly kind: 'race'; readonly branch: Started; readonly deadlineMs: number }

export interface Program {
  readonly statements: readonly Statement[]
  /** Each generation but the last ends with `continueAsNew`. */
  readonly generations: number
}

function program(depth: number): fc.Arbitrary<Program> {
  const jobs = variant(1, 'jobs', { count: fc.constantFrom(1, 3), work })
  const call = () =>
    variant(3, 'call', {
      program: program(depth - 1),
      hasKey: fc.constantFrom(true, true, false),
      ifAbandoned: sometimes(fc.constant('continue' as const), 2),
    })
  const started = depth === 0 ? [jobs] : [jobs, call()]
  const statement = fc.oneof(
    variant(2, 'step', { work, addsJob: fc.constantFrom(false, false, true) }),
    variant(3, 'sleep', { durationMs: fc.constantFrom(2_000, 100_000, 400_000) }),
    variant(depth * 2, 'race', { branch: fc.oneof(...started), deadlineMs: fc.constantFrom(100, 3_000) }),
    ...started,
  )
  return record({
    statements: fc.array(statement, { minLength: 1, maxLength: 2 }),
    generations: fc.constantFrom(1, 1, 1, 2),
  })
}

const customer = fc.nat(2)

export const operation = fc.oneof(
  variant(5, 'start', { customer, program: program(2) }),
  variant(2, 'add', {
    customer,
    /** The longest handlers outlast the grace period after their abort. */
    work: record({ durationMs: fc.constantFrom(0, 800, 45_000), ignoresSignal: fc.boolean() }),
    /** How many further jobs its handler adds, one after another. */
    successors: fc.constantFrom(0, 0, 4),
    delayMs: sometimes(fc.constant(200_000), 3),
    fails: fc.constantFrom(false, false, true),
  }),
  variant(1, 'schedule', { customer }),
  variant(1, 'send', { tree: reference }),
  variant(1, 'pause', { customer, what: fc.constantFrom('key', 'queue') }),
  variant(3, 'stop', { tree: reference }),
  variant(2, 'erase', {
    customer,
    /** The caller crashes at this request, and another repeats the call. */
    crashesAt: sometimes(fc.integer({ min: 1, max: 150 }), 3),
  }),
)

export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
