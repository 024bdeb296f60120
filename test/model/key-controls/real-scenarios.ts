// A scenario on a real store takes real time, so these have many operations and only short waits.

import * as fc from 'fast-check'
import type { DureCloseOptions } from '../../../src/app/close-options.ts'
import { record, sometimes, variant } from '../harness/draw.ts'
import type { Scenario } from '../harness/scenario.ts'
import type { Release } from '../harness/world.ts'
import { keyControlsOfJobs } from './application.ts'
import { change, jobsSetup, type Operation, operation, type Setup, sagaSetup } from './generator.ts'

type Steps = Scenario['operations']

const worker = fc.nat(2)
const deploy = variant(1, 'deploy', {
  worker,
  release: fc.constantFrom<Release>('original', 'changed'),
  close: fc.constant<DureCloseOptions>({ timeoutMs: 5_000 }),
}).arbitrary
const stall = variant(1, 'stall', {
  worker: sometimes(worker, 3),
  durationMs: fc.constant(150),
  isLost: fc.constant(false),
}).arbitrary

const brief = operation.map(
  (drawn): Operation =>
    drawn.kind === 'add'
      ? {
          ...drawn,
          count: Math.min(drawn.count, 4),
          behaviour: { ...drawn.behaviour, durationMs: Math.min(drawn.behaviour.durationMs, 100) },
          waits: { ...drawn.waits, ...(drawn.waits.messages && { messages: 1 }) },
        }
      : drawn,
)

const ordinaryStep = fc
  .tuple(brief, sometimes(deploy, 12))
  .map(([drawn, deployed]): Steps => [['keys', drawn], ...(deployed ? [deployed] : [])])

/** One job for an idle worker, and sometimes a change that meets its offer. See `jobs/offers.ts`. */
const offerStep = fc
  .tuple(sometimes(stall, 3), fc.constantFrom('a', 'b', 'c'), sometimes(change, 3))
  .map(([stalled, key, changed]): Steps => {
    const sequel = changed && { afterMs: 0, change: changed }
    const behaviour = { durationMs: 0, failures: 0 }
    const add: Operation = {
      kind: 'add',
      producer: 0,
      key,
      count: 1,
      behaviour,
      waits: {},
      limits: undefined,
      sequel,
      sendAfterMs: undefined,
    }
    return [...(stalled ? [stalled] : []), ['keys', add], { kind: 'wait', durationMs: stalled ? 180 : 30 }]
  })

const drawn = (setup: fc.Arbitrary<Setup>, step: fc.Arbitrary<Steps>, count: number) => ({
  features: { keys: keyControlsOfJobs },
  scenarios: record<Scenario>({
    workers: fc.integer({ min: 2, max: 3 }),
    around: fc.constant(undefined),
    setups: record({ keys: setup }),
    operations: fc.array(step, { minLength: count, maxLength: count }).map((all) => all.flat()),
  }),
})

export const keysOfJobs = drawn(jobsSetup, ordinaryStep, 30)
export const keysOfSagas = drawn(sagaSetup, ordinaryStep, 30)
export const keysWithOffers = drawn(
  jobsSetup.map((setup) => ({ ...setup, perKey: { concurrency: 1 }, batch: undefined, quota: undefined })),
  offerStep,
  60,
)
