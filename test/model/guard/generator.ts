import * as fc from 'fast-check'
import type { GuardOptions } from '../../../src/blocks/service/resilience-policy.ts'
import { type Drawn, ignore, options, record } from '../harness/draw.ts'

const unlessNotFound = (error: unknown): boolean => error !== 'not found'

export const setup = record({
  // The application sets `onBreaker`, and `reportTo` needs a store.
  options: options<Omit<GuardOptions, 'onBreaker' | 'reportTo'>>({
    name: ['prices'],
    timeoutMs: [1_000, 20_000],
    attempts: [2, 3],
    isFailure: [unlessNotFound],
    onTrouble: [ignore],
    failureRate: [0.2, 1],
    callsMin: [1, 4],
    restMs: [200, 2_000],
    concurrency: [1, 2, 8, 'adaptive'],
    waiting: [0, 3],
  }),
  /** Whether every call succeeds, whatever was drawn for it. */
  isHealthy: fc.boolean(),
})

/** A burst of calls. Times are fractions of `timeoutMs`. */
export const operation = record({
  calls: fc.constantFrom<number>(1, 4, 25),
  ending: fc.constantFrom('success', 'failure', 'not found', 'overrun'),
  duration: fc.constantFrom<number>(0.01, 0.3, 0.6, 0.85),
  obeysSignal: fc.boolean(),
  pause: fc.constantFrom<number>(0, 0.2, 1.1),
})

export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
