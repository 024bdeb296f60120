import * as fc from 'fast-check'
import type { RetrySagasOptions } from '../../../src/blocks/saga/retry-many.ts'
import type { SagaOptions, SagaWorkOptions, StartOptions } from '../../../src/blocks/saga/saga.ts'
import type { RetrySagaOptions, SendOptions } from '../../../src/blocks/saga/saga-run.ts'
import type { JobsOptions, ReceiveOptions, StepOptions } from '../../../src/blocks/saga/steps.ts'
import type { CallOptions } from '../../../src/ports/key-value/key-value-store.ts'
import {
  anySchema,
  DAY_MS,
  Declined,
  type Drawn,
  ignore,
  linearBackoff,
  options,
  producer,
  record,
  reference,
  retrySoon,
  snooze,
  variant,
} from '../harness/draw.ts'
import { type Behaviour, behaviours } from '../harness/handler.ts'
import {
  handlerTimeout,
  type JobBehaviour,
  oneKey,
  perKey,
  queueOptions,
  retryLimits,
  threeKeys,
  workOptions,
} from '../jobs/generator.ts'

export const failAtOnce = () => 'fail' as const
const hold = () => 'stuck' as const
const compensate = () => 'undo' as const

// `../saga-replay` draws `retryForMs`, for sagas and for steps. Drawing it here would give every seed another scenario.
const sagaOptions = options<Omit<SagaOptions<number>, 'perKey' | 'retryForMs' | 'undoOn'>>({
  version: [2],
  onError: [hold, compensate],
  schema: [anySchema()],
  keepMs: [600_000, 600_000, 10 * DAY_MS],
  key: [oneKey, threeKeys],
})

/** Whether a saga with these options holds a run that fails with an error that it does not list. */
export const holds = ({ onError }: Setup['parent']): boolean => onError !== compensate

/** Whether it compensates a run that fails with `Declined`, which only the instruction `throw` throws. */
export const undoesDeclined = ({ onError, undoOn }: Setup['parent']): boolean =>
  onError === compensate || (onError !== hold && undoOn !== undefined)

export const setup = record({
  parent: sagaOptions,
  child: sagaOptions,
  perKey,
  work: options<Omit<SagaWorkOptions, 'ifDisconnected'>>(
    { concurrency: [1, 2], graceMs: [5_000], onTrouble: [ignore], replayEachStep: [true] },
    4,
  ),
  queue: queueOptions,
  queuePerKey: perKey,
  queueWork: workOptions,
  undoOn: options<Record<'parent' | 'child', readonly [typeof Declined]>>(
    { parent: [[Declined]], child: [[Declined]] },
    3,
  ),
}).map(({ undoOn, parent, child, ...rest }) => ({
  parent: { ...parent, undoOn: undoOn.parent },
  child: { ...child, undoOn: undoOn.child },
  ...rest,
}))

/** The behaviour of the compensation, if there is one. */
const undo = fc.option(options<Behaviour>({ ...behaviours, failures: [1] }, 5), { nil: undefined })

const step = variant(6, 'step', {
  /** A call to an idempotent service, a transaction with the step's key, or one that confirms the step. */
  effect: fc.constantFrom('call', 'transaction', 'transaction', 'confirmation'),
  behaviour: options<Behaviour>(behaviours, 3),
  undo,
  options: options<Omit<StepOptions<string>, 'retryForMs' | 'undo'>>(
    {
      attempts: [1, 2],
      backoffMs: [0, linearBackoff],
      timeoutMs: [1_000],
      onError: [ignore, failAtOnce, retrySoon, snooze],
      schema: [anySchema()],
    },
    3,
  ),
})

const leaf = fc.oneof(
  step,
  variant(2, 'sleep', { durationMs: fc.constantFrom(2_000, 20_000, 9 * DAY_MS) }),
  variant(1, 'receive', {
    options: options<ReceiveOptions<string>>({ schema: [anySchema()], waitMs: [3_000], sentAs: ['go'] }),
  }),
  variant(1, 'throw', {}),
  variant(3, 'jobs', {
    jobs: fc.array(
      options<JobBehaviour>(
        {
          ...behaviours,
          confirms: [true],
          quirk: ['snoozes once', 'reports progress', 'crashes after confirming', 'returns too much'],
        },
        3,
      ),
      { maxLength: 3 },
    ),
    undo,
    options: options<Omit<JobsOptions, 'handlerTimeoutMs' | 'ifAbandoned' | 'undo'>>(
      {
        allSettled: [true],
        delayMs: [1_500],
        runAt: [0],
        expiresInMs: [800],
        key: ['a'],
        priority: [5],
        name: ['task'],
        attempts: [1, 4],
        backoffMs: [0, 3_000],
      },
      4,
    ),
  }),
)

const leaves = fc.array(leaf, { minLength: 1, maxLength: 2 })
const instruction = fc.oneof(
  { weight: 5, arbitrary: leaf },
  variant(2, 'child', { program: leaves }),
  variant(1, 'parallel', { program: leaves }),
)

export const operation = fc.oneof(
  variant(6, 'start', {
    producer,
    saga: fc.constantFrom('order', 'trip'),
    options: options<Omit<StartOptions, keyof CallOptions>>({ id: ['y', 'z'], key: ['b'] }),
    program: fc.array(instruction, { minLength: 1, maxLength: 3 }),
  }),
  variant(6, 'start again', { run: reference }),
  variant(3, 'cancel', { run: reference, inTransaction: fc.boolean() }),
  variant(2, 'retry', {
    run: reference,
    // `saga-edits` draws `acceptChanges`, because the code of this model needs no consent. `saga-messages` draws
    // `keepMessages`. The history expects `from` to repeat every later step, so `repeat` is always `all`.
    options: options<Omit<RetrySagaOptions, keyof CallOptions | 'acceptChanges' | 'keepMessages' | 'repeat'>>(
      {
        from: ['0', '1', '0.1'],
      },
    ),
  }),
  variant(1, 'retry many', {
    run: reference,
    // `from` and the state `undone` are the operations `retry` and `restart`, whose runs the history must know.
    options: options<Omit<RetrySagasOptions, keyof RetrySagaOptions | 'state' | 'repeat'>>({
      key: ['b'],
      limit: [1],
    }),
  }),
  variant(2, 'restart', { run: reference }),
  variant(1, 'send', {
    run: reference,
    inTransaction: fc.boolean(),
    options: options<Omit<SendOptions, keyof CallOptions | 'tx'>>({ idempotencyKey: ['once'] }),
  }),
)

export type Instruction = Drawn<typeof instruction>
export const recent = { 'sagas.queueWork': retryLimits, '.jobs.options': handlerTimeout }

export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
