import * as fc from 'fast-check'
import { record } from '../harness/draw.ts'
import type { Scenario } from '../harness/scenario.ts'
import { backlogs } from './application.ts'
import { operation, setup } from './generator.ts'

/** Each crash takes ten seconds of real time, and on a busy machine no handler with a timer is short. */
const brief = operation
  .filter(({ incident }) => incident.kind !== 'job kills its workers')
  .map((burst): Scenario['operations'][number] => ['backlogs', { ...burst, durationMs: 0, waitMs: 2_000 }])

/** Bursts for workers that can claim ahead. */
export const realBacklogs = {
  features: { backlogs },
  scenarios: record<Scenario>({
    workers: fc.integer({ min: 1, max: 2 }),
    around: fc.constant(undefined),
    setups: record({ backlogs: setup.filter(({ work }) => work.attempts !== 1) }),
    operations: fc.array(brief, { minLength: 3, maxLength: 3 }),
  }),
}
