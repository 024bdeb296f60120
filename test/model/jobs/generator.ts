import * as fc from 'fast-check'
import type { LimiterOptions } from '../../../src/blocks/limiter/limiter.ts'
import type { Debounce } from '../../../src/blocks/queue/debounce.ts'
import type { WorkOptions } from '../../../src/blocks/queue/job-handler.ts'
import type { PerKey } from '../../../src/blocks/queue/keys/key-limits.ts'
import type { AddOptions, PerJobOptions, QueueOptions } from '../../../src/blocks/queue/queue-options.ts'
import type { WorkManyOptions } from '../../../src/blocks/queue/worker/batch-collector.ts'
import type { CallOptions } from '../../../src/ports/key-value/key-value-store.ts'
import {
  anySchema,
  DAY_MS,
  type Drawn,
  deadLetter,
  HOUR_MS,
  ignore,
  linearBackoff,
  options,
  producer,
  record,
  reference,
  retrySoon,
  skip,
  snooze,
  sometimes,
  variant,
} from '../harness/draw.ts'
import { type Behaviour, behaviours } from '../harness/handler.ts'

export interface JobBehaviour extends Behaviour {
  /** Commits an effect and its result with `tx.confirm`. */
  readonly confirms?: boolean
  /** What the handler does when it would otherwise succeed. */
  readonly quirk?:
    | 'snoozes once'
    | 'reports progress'
    | 'crashes its worker'
    | 'crashes after confirming'
    | 'returns too much'
}

// The data of a job is its number.
export const oneKey = (): string => 'a'
export const threeKeys = (number: number): string => 'abc'[number % 3]!

const unevenCost = (number: number): number => [1, 4, 0, 2, 1][number % 5]!
const sometimesTooCostly = (number: number): number => (number % 4 === 1 ? 1_000 : 2)

const quota = record({
  limiter: fc.constantFrom<LimiterOptions>(
    { count: 4, perMs: 3_000 },
    { count: 5, perMs: 700 },
    { count: 9, perMs: 40_000 },
  ),
  cost: fc.constantFrom(undefined, unevenCost, unevenCost, sometimesTooCostly),
})

export const perKey = fc.oneof(
  { withCrossShrink: true },
  { weight: 3, arbitrary: options<PerKey>({ concurrency: [1, 2], perSecond: [1, 20] }) },
  // Ordered keys promise the most.
  fc.constant<PerKey>({ concurrency: 1 }),
)

/** `history` needs a `keepMs` above 0, so it comes with the longest one. */
export const queueOptions = options<Omit<QueueOptions<number>, 'perKey' | 'history'>>({
  key: [oneKey, threeKeys],
  keepMs: [0, 600_000, 3 * DAY_MS],
  keepFailedMs: [20_000, 600_000, 3 * DAY_MS],
  schema: [anySchema()],
}).map(
  (queue): Partial<Omit<QueueOptions<number>, 'perKey'>> =>
    queue.keepMs === 3 * DAY_MS ? { ...queue, history: true } : queue,
)

export type RetryLimits = Pick<WorkOptions, 'retryForMs' | 'crashes'>
export const retryLimits = options<RetryLimits>({ retryForMs: [2_500, 20_000, HOUR_MS], crashes: [0, 1, 3] })
export const handlerTimeout = options<Pick<AddOptions, 'handlerTimeoutMs'>>({
  handlerTimeoutMs: [1_000, 60_000],
})

/** `attempts/` draws `ifDisconnected`, which gives up the limits and the order of keys during an outage. */
export const workOptions = options<
  Omit<WorkOptions<number>, 'limiter' | 'cost' | 'ifDisconnected' | keyof RetryLimits>
>({
  concurrency: [2, 5],
  attempts: [1, 2, 3],
  backoffMs: [0, 8_000, linearBackoff],
  timeoutMs: [1_000, 10_000],
  graceMs: [0, 5_000],
  perSecond: [1, 2, 50],
  onError: [ignore, deadLetter, skip, retrySoon, snooze],
  onTrouble: [ignore],
})

type AllAddOptions = AddOptions & Omit<PerJobOptions<number>, keyof AddOptions>

const jobKind = record({
  options: options<Omit<AllAddOptions, keyof CallOptions | 'debounce' | 'uniqueKey' | 'handlerTimeoutMs'>>(
    {
      delayMs: [1_500, 2 * DAY_MS],
      // Relative to the time of the call.
      runAt: [2_000, -2_000],
      expiresInMs: [800, 800, 6_000],
      priority: [5, -5],
      idempotencyKey: ['y', 'y', 'x'],
      key: ['a', 'b'],
      name: ['mail', 'report'],
      attempts: [1, 2, 4],
      backoffMs: [0, 3_000],
    },
    4,
  ),
  /** It gives way to a debounce key or an idempotency key. */
  uniqueKey: sometimes(fc.constantFrom('u', 'u', 'v'), 3),
  debounce: sometimes(options<Debounce>({ key: ['e'], delayMs: [200], delayMsMax: [2_000, 4_000] }), 7),
  behaviour: options<JobBehaviour>(
    {
      ...behaviours,
      durationMs: [300, 2_700, 2_700, 45_000],
      confirms: [true],
      quirk: [
        'snoozes once',
        'reports progress',
        'crashes its worker',
        'crashes after confirming',
        'returns too much',
      ],
    },
    3,
  ),
})

/** With `attempts`, it becomes a dead letter. */
const failingKind: typeof jobKind = record({
  options: options<Pick<AddOptions, 'attempts'>>({ attempts: [2, 3] }),
  uniqueKey: fc.constant(undefined),
  debounce: fc.constant(undefined),
  behaviour: fc.constant({ failures: 6 }),
})

export const setup = record({
  /** Half of the adds are of this kind, so that jobs with the same rare options meet. */
  usual: jobKind,
  queue: queueOptions,
  perKey,
  work: workOptions,
  batch: sometimes(options<Omit<WorkManyOptions, keyof WorkOptions>>({ size: [1, 10], waitMs: [0, 400] }), 4),
  quota: sometimes(quota, 3),
}).map((drawn) => ({ ...drawn, quota: drawn.batch ? undefined : drawn.quota }))

/** Short jobs of few ordered keys, on workers with spare slots. Many are handed their key by their predecessor. */
export const busyKeysSetup: typeof setup = setup.map(({ usual, queue, work }) => ({
  usual: {
    ...usual,
    uniqueKey: undefined,
    behaviour: { ...usual.behaviour, durationMs: Math.min(usual.behaviour.durationMs ?? 0, 300) },
  },
  queue: { key: oneKey, ...queue },
  perKey: { concurrency: 1 },
  work: {
    ...work,
    concurrency: 5,
    perSecond: undefined,
    // `repeatedLastAttempts` misreads an attempt that times out and is snoozed, if a crash later kills its handler.
    onError: work.onError === snooze ? undefined : work.onError,
  },
  batch: undefined,
  quota: undefined,
}))

export const operation = fc.oneof(
  variant(14, 'add', {
    producer,
    call: fc.constantFrom('add', 'add', 'addMany', 'addMany with functions', 'tx'),
    count: fc.constantFrom<number>(1, 1, 1, 2, 2, 5, 14),
    own: fc.oneof({ weight: 8, arbitrary: sometimes(jobKind, 2) }, failingKind),
  }),
  variant(4, 'cancel', { job: reference, prefersRunning: fc.boolean() }),
  variant(2, 'retry', { job: reference }),
  variant(2, 'replay', {}),
  variant(1, 'discard', { job: reference }),
  variant(2, 'setConcurrency', { worker: reference, concurrency: fc.constantFrom(1, 2, 5) }),
  variant(1, 'pause', {}),
  variant(2, 'resume', {}),
)

/** Jobs that share an idempotency key and fail at once, so that the key is used again after its dead letter is gone. */
export const deadLettersSetup: typeof setup = setup.map(({ queue }) => ({
  usual: {
    options: { idempotencyKey: 'y' },
    uniqueKey: undefined,
    debounce: undefined,
    behaviour: { failures: 1 },
  },
  queue: { keepFailedMs: 20_000, ...queue },
  perKey: {},
  work: { attempts: 1 },
  batch: undefined,
  quota: undefined,
}))

export const deadLettersOperation: typeof operation = operation.map((drawn) =>
  drawn.kind === 'add' ? { ...drawn, count: 1, own: undefined } : drawn,
)

/** Failing jobs that share a unique key or a debounce key, so that adds meet their attempts and their retries. */
export const laterAddsSetup: typeof setup = fc.tuple(setup, fc.boolean()).map(([drawn, isDebounced]) => ({
  ...drawn,
  usual: {
    options: {},
    uniqueKey: 'u',
    debounce: isDebounced ? { delayMs: 200 } : undefined,
    behaviour: { durationMs: Math.min(drawn.usual.behaviour.durationMs ?? 0, 2_700), failures: 8 },
  },
  work: { ...drawn.work, onError: undefined },
}))

export const laterAddsOperation: typeof operation = operation.map((drawn) =>
  drawn.kind === 'add' ? { ...drawn, count: 1, own: drawn.count > 2 ? drawn.own : undefined } : drawn,
)

export const recent = { 'jobs.work': retryLimits, 'jobs.usual.options': handlerTimeout }

export type Setup = Drawn<typeof setup> & { readonly work: RetryLimits }
/** Only `offers.ts` and `outcome-pages.ts` draw `clear`. */
export type Operation = Drawn<typeof operation> | { readonly kind: 'clear' }
