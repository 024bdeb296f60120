import * as fc from 'fast-check'
import type { DureCloseOptions } from '../../../src/app/close-options.ts'
import { AROUNDS } from './around.ts'
import { DAY_MS, type Drawn, HOUR_MS, record, sometimes, variant } from './draw.ts'
import type { Feature } from './feature.ts'
import type { Release } from './world.ts'

const worker = fc.nat(2)

/** What can happen to any application. */
const disturbance = fc.oneof(
  variant(10, 'wait', { durationMs: fc.constantFrom(150, 1_000, 4_000, 25_000) }),
  variant(5, 'wait', { durationMs: fc.constantFrom(HOUR_MS / 4, 2 * HOUR_MS, 1.5 * DAY_MS, 8 * DAY_MS) }),
  variant(2, 'crash', { worker, afterRequests: fc.oneof(fc.constant(0), fc.nat(60)) }),
  variant(1, 'stop all workers', { durationMs: fc.constantFrom(5_000, 150_000, 2 * DAY_MS) }),
  variant(2, 'skew', {
    process: fc.constantFrom('producer 0', 'producer 1', 'worker 0', 'worker 1'),
    offsetMs: fc.constantFrom(3_000, -3_000),
  }),
  variant(3, 'deploy', {
    worker,
    release: fc.constantFrom<Release>('original', 'changed', 'faulty'),
    close: fc.constantFrom<DureCloseOptions>({}, { timeoutMs: 100 }, { whenIdle: true, timeoutMs: 20_000 }),
  }),
)

/** The store is unreachable for one worker, or by default for all. */
export interface Outage {
  readonly kind: 'outage'
  readonly worker: number | undefined
  readonly durationMs: number
}

/**
 * One worker, or by default all, receives nothing from the store while the next operations run. A stall is far shorter than a
 * lease, so it exempts nothing from a guarantee.
 */
export interface Stall {
  readonly kind: 'stall'
  readonly worker: number | undefined
  readonly durationMs: number
  /** Whether it ends with broken connections, which lose the notifications and the responses. */
  readonly isLost: boolean
}

/** The service that all handlers call is down, while the next operations run. */
export interface ServiceOutage {
  readonly kind: 'service outage'
  readonly durationMs: number
}

export type Disturbance = Drawn<typeof disturbance> | Outage | ServiceOutage | Stall

export interface Scenario {
  readonly workers: number
  readonly around: keyof typeof AROUNDS | undefined
  /** By the name of the feature. */
  readonly setups: Readonly<Record<string, unknown>>
  readonly operations: readonly (Disturbance | readonly [feature: string, operation: unknown])[]
}

/** Draws a scenario in which these features share the processes and the store. */
export function scenarios(features: Readonly<Record<string, Feature>>): fc.Arbitrary<Scenario> {
  const entries = Object.entries(features)
  const operations = entries.map(([name, { operation }]) => ({
    weight: 3,
    arbitrary: fc.tuple(fc.constant(name), operation),
  }))
  return record<Scenario>({
    operations: fc.array(fc.oneof({ weight: 2, arbitrary: disturbance }, ...operations), {
      maxLength: 40,
      size: 'max',
    }),
    workers: fc.integer({ min: 1, max: 3 }),
    setups: record(Object.fromEntries(entries.map(([name, { setup }]) => [name, setup]))),
    around: sometimes(fc.constantFrom(...(Object.keys(AROUNDS) as (keyof typeof AROUNDS)[])), 2),
  })
}
