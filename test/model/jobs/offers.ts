// The ordinary scenarios cause few offers. An offer needs a single job without a delay, and an idle worker without a rate limit,
// a quota or batches, whose queue has had a job recently. These scenarios keep the queue in that state.

import * as fc from 'fast-check'
import type { DureCloseOptions } from '../../../src/app/close-options.ts'
import { APPLIED, defineGuarantees, verify } from '../../support/guarantee.ts'
import { options, producer, record, reference, sometimes, variant } from '../harness/draw.ts'
import type { Scenario } from '../harness/scenario.ts'
import type { World } from '../harness/world.ts'
import { jobsWith } from './application.ts'
import type { JobBehaviour, Operation, Setup } from './generator.ts'
import type { History } from './history.ts'

const STEPS = 80

type Steps = Scenario['operations']

const jobKind = record<Setup['usual']>({
  options: fc
    .tuple(
      options<{ key: string }>({ key: ['a', 'b', 'c'] }),
      options<{ idempotencyKey: string; priority: number }>(
        { idempotencyKey: ['x', 'y'], priority: [5] },
        12,
      ),
    )
    .map(([key, rare]) => ({ ...key, ...rare })),
  uniqueKey: sometimes(fc.constant('u'), 8),
  debounce: fc.constant(undefined),
  behaviour: options<Omit<JobBehaviour, 'quirk'>>(
    { durationMs: [30, 30, 300], obeysSignal: [true], failures: [1], confirms: [true] },
    8,
  ),
})

const setup = record<Setup>({
  usual: jobKind,
  queue: fc.constant({}),
  // With other limits, no job with a key is offered.
  perKey: fc.constant({ concurrency: 1 }),
  work: record({ concurrency: fc.constantFrom(1, 2, 5), backoffMs: fc.constant(0) }),
  batch: fc.constant(undefined),
  quota: fc.constant(undefined),
})

const add = variant(1, 'add', {
  producer,
  call: fc.constantFrom('add', 'add', 'addMany', 'tx'),
  count: fc.constantFrom(1, 1, 1, 1, 1, 2),
  own: jobKind,
}).arbitrary

const ofJobs = (...operations: Operation[]): Steps => operations.map((operation) => ['jobs', operation])
const steps = (weight: number, arbitrary: fc.Arbitrary<Steps>) => ({ weight, arbitrary })

const worker = fc.nat(2)
const stall = variant(1, 'stall', {
  worker: sometimes(worker, 3),
  durationMs: fc.constantFrom(150, 300, 300),
  isLost: fc.nat(7).map((drawn) => drawn === 0),
}).arbitrary
const crash = variant(1, 'crash', { worker, afterRequests: fc.nat(3) }).arbitrary
// A close that runs out of time may repeat work, as a crash does.
const close = fc.constantFrom<DureCloseOptions>({ timeoutMs: 20_000 }, { whenIdle: true, timeoutMs: 20_000 })
const deploy = variant(1, 'deploy', { worker, release: fc.constant('original'), close }).arbitrary
const resize = variant(1, 'setConcurrency', { worker: reference, concurrency: fc.constant(2) }).arbitrary

/** What follows an add, and meets its offer if the worker is stalled. */
const sequel = fc.oneof(
  steps(
    4,
    add.map((next) => ofJobs(next)),
  ),
  steps(
    3,
    reference.map((job) => ofJobs({ kind: 'cancel', job, prefersRunning: true })),
  ),
  steps(2, fc.constant(ofJobs({ kind: 'clear' }))),
  steps(
    2,
    add.map((next) => ofJobs({ kind: 'pause' }, next, { kind: 'resume' })),
  ),
  steps(
    1,
    fc.tuple(
      fc.oneof(
        deploy,
        deploy,
        crash,
        resize.map((each) => ['jobs', each] as const),
      ),
    ),
  ),
)

/** The wait lets the workers become idle again. */
const step = fc
  .tuple(sometimes(stall, 3), add, sequel, fc.nat(2), fc.constantFrom(10, 30, 60))
  .map(
    ([stalled, added, next, dice, durationMs]): Steps => [
      ...(stalled ? [stalled] : []),
      ...ofJobs(added),
      ...(stalled || dice === 0 ? next : []),
      { kind: 'wait', durationMs: durationMs + (stalled?.durationMs ?? 0) },
    ],
  )

/** Whether a crashed worker was not replaced yet at some time in this period. Until then, its store may still be closing. */
const hasCrashed = ({ crashes, downtimes }: World, fromMs: number, toMs: number): boolean =>
  crashes.some(({ atMs }) => atMs <= toMs && downtimes.find((each) => each.fromMs >= atMs)!.toMs >= fromMs)

/** One crash exempts a whole scenario from the similar guarantees of all jobs. Here it exempts only the jobs of its time. */
const guarantees = defineGuarantees<History>('offers', {
  *'an offer that is not accepted uses no attempt'({ jobs, world }) {
    for (const { name, addedMs, attempts } of jobs) {
      const [first] = attempts
      if (first === undefined || hasCrashed(world, addedMs, first.startMs)) continue
      yield APPLIED
      if (first.told.attempt !== 1) yield `${name} began with attempt ${first.told.attempt}`
    }
  },

  *'a job starts again only after it has failed, or its worker has crashed'({ jobs, world }) {
    for (const { name, attempts } of jobs)
      for (const [at, next] of attempts.slice(1).entries()) {
        const { outcome, end, abortMs, startMs } = attempts[at]!
        if (abortMs < Infinity || hasCrashed(world, startMs, next.startMs)) continue
        yield APPLIED
        if (outcome !== 'throws' || end > next.start) yield `${name} ran twice`
      }
  },
})

export const offers = {
  features: { jobs: jobsWith((history) => verify(guarantees, history)) },
  scenarios: record<Scenario>({
    workers: fc.integer({ min: 1, max: 3 }),
    around: fc.constant(undefined),
    setups: record({ jobs: setup }),
    operations: fc.array(step, { minLength: STEPS, maxLength: STEPS }).map((all) => all.flat()),
  }),
}
