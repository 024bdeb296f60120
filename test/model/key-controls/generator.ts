import * as fc from 'fast-check'
import type { LimiterOptions } from '../../../src/blocks/limiter/limiter.ts'
import type { PerKey } from '../../../src/blocks/queue/keys/key-limits.ts'
import { type Drawn, options, producer, record, reference, sometimes, variant } from '../harness/draw.ts'

export const KEYS = ['a', 'b', 'c']

/** Most operations concern one key, so that they meet. */
const key = fc.constantFrom<string>('a', 'a', 'a', 'a', 'b', 'c')

export const jobsSetup = record({
  subject: fc.constant<'queue' | 'saga'>('queue'),
  perKey: fc.constantFrom<PerKey>(
    {},
    {},
    { concurrency: 1 },
    { concurrency: 1 },
    { concurrency: 2 },
    { concurrency: 1, perSecond: 5 },
  ),
  concurrency: fc.constantFrom(2, 5, 20),
  batch: sometimes(record({ size: fc.constant(3), waitMs: fc.constantFrom(0, 400) }), 5),
  quota: sometimes(
    fc.constantFrom<LimiterOptions>({ count: 2, perMs: 1_000 }, { count: 4, perMs: 3_000 }),
    4,
  ),
}).map((drawn) => ({ ...drawn, quota: drawn.batch ? undefined : drawn.quota }))

export const sagaSetup: typeof jobsSetup = jobsSetup.map(({ perKey: { concurrency }, ...drawn }) => ({
  ...drawn,
  subject: 'saga',
  perKey: concurrency === undefined ? {} : { concurrency },
  batch: undefined,
  quota: undefined,
}))

const limits = fc.constantFrom<PerKey>(
  {},
  { concurrency: 1 },
  { concurrency: 1 },
  { concurrency: 2 },
  { concurrency: 4 },
  { perSecond: 2 },
  { perSecond: 0.1 },
  { concurrency: 1, perSecond: 0.5 },
  { concurrency: 3, perSecond: 20 },
)

export const change = fc.oneof(
  variant(6, 'setLimits', { key, limits }),
  variant(4, 'pause', { key }),
  variant(5, 'resume', { key }),
  variant(1, 'pause all', {}),
  variant(2, 'resume all', {}),
  variant(1, 'purge', { key }),
)

/** A change that follows shortly, while the work of its operation is running or waits in memory. */
const sequel = sometimes(record({ afterMs: fc.constantFrom<number>(0, 50, 170, 450, 900), change }), 2)

const add = variant(8, 'add', {
  producer,
  key: fc.oneof({ weight: 9, arbitrary: key }, fc.constant(undefined)),
  count: fc.constantFrom<number>(1, 2, 4, 7),
  behaviour: record({
    durationMs: fc.constantFrom<number>(0, 100, 100, 300, 2_700),
    failures: fc.constantFrom<number>(0, 0, 0, 1, 2),
  }),
  /** `delayMs` is for a job. A run receives its `messages` after its first step, and then sleeps. */
  waits: options<{ delayMs: number; messages: number; sleepMs: number }>(
    { delayMs: [1_500], messages: [1, 3], sleepMs: [700, 3_000, 600_000] },
    3,
  ),
  /** They are set for its key first. */
  limits: sometimes(limits, 3),
  sequel,
  /** After the sequel, the last run gets a message, before or after its deadline. */
  sendAfterMs: sometimes(fc.constantFrom(1_000, 7_000), 2),
})

export type Add = Drawn<typeof add.arbitrary>

const shortly = (change: Change): Add['sequel'] => ({ afterMs: 170, change })
const pause = shortly({ kind: 'pause', key: 'a' })
const slow = { perSecond: 0.1 }

/** Combinations that independent draws rarely reach. */
const situation = fc.constantFrom<Partial<Add>>(
  // A pause meets a hand-over, a deadline, or a turn that a rate has delayed.
  { limits: { concurrency: 1 }, sequel: pause },
  { limits: {}, waits: { messages: 1 }, sequel: pause, sendAfterMs: 1_000 },
  { limits: {}, waits: { messages: 1 }, sequel: pause, sendAfterMs: 7_000 },
  { limits: slow, sequel: pause },
  { limits: slow, sequel: shortly({ kind: 'setLimits', key: 'a', limits: { perSecond: 2 } }) },
)
const addInSituation = fc.tuple(add.arbitrary, situation).map(
  ([drawn, own]): Add => ({
    ...drawn,
    key: 'a',
    count: 4,
    behaviour: { durationMs: 100, failures: 0 },
    waits: {},
    ...own,
  }),
)

export const operation = fc.oneof(
  add,
  { weight: 3, arbitrary: addInSituation },
  variant(2, 'send', { run: reference, count: fc.constantFrom(1, 3), sequel }),
  variant(8, 'change', { producer, change }),
  variant(2, 'close when idle', {}),
)

export type Setup = Drawn<typeof jobsSetup>
export type Change = Drawn<typeof change>
export type Operation = Drawn<typeof operation>
