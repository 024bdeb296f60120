import * as fc from 'fast-check'
import type { ScheduleOptions } from '../../../src/blocks/schedule/schedule.ts'
import type {
  PutScheduleOptions,
  ScheduleWriteOptions,
} from '../../../src/blocks/schedule/stored/put-options.ts'
import { type Drawn, HOUR_MS, ignore, options, record, variant } from '../harness/draw.ts'
import { type Behaviour, behaviours } from '../harness/handler.ts'
import { handlerTimeout, perKey, queueOptions, type RetryLimits } from '../jobs/generator.ts'

/** The cron expression that is equivalent to each interval. */
export const CRON: Readonly<Record<number, string>> = {
  4000: '*/4 * * * * *',
  6000: '*/6 * * * * *',
  20000: '*/20 * * * * *',
  30000: '*/30 * * * * *',
  [8 * HOUR_MS]: '0 */8 * * *',
  [12 * HOUR_MS]: '0 */12 * * *',
}

type Retries = Pick<ScheduleOptions, 'attempts' | keyof RetryLimits> & { readonly backoffMs?: number }

export const setup = record({
  /** Intervals are two or three of these. */
  unitMs: fc.constantFrom(2_000, 10_000, 4 * HOUR_MS),
  isCron: fc.boolean(),
  behaviour: options<Behaviour>({ ...behaviours, failures: [1, 1, 4] }, 3),
  queue: queueOptions,
  perKey,
  stored: options<Omit<PutScheduleOptions, keyof ScheduleWriteOptions | 'handlerTimeoutMs'>>({
    catchUp: ['all', 'all', 'once', 'never'],
    overlap: ['allow', 'skip'],
    spreadMs: [1_000],
    priority: [5],
    key: ['a'],
    expiresInMs: [3_000],
    name: ['digest'],
    attempts: [1, 3],
    backoffMs: [0, 700],
  }),
  inCode: fc.option(
    options<Omit<ScheduleOptions, keyof Retries>>({
      catchUp: ['all', 'all', 'once', 'never'],
      graceMs: [0, 5_000],
      timeoutMs: [1_000],
      onError: [ignore],
      onTrouble: [ignore],
    }),
    { nil: undefined, freq: 2 },
  ),
})

export const operation = fc.oneof(
  variant(5, 'put', { units: fc.constantFrom(2, 3), isInTransaction: fc.boolean() }),
  variant(1, 'pause', {}),
  variant(2, 'resume', {}),
  variant(1, 'delete', {}),
)

export const recent = {
  'schedules.stored': handlerTimeout,
  'schedules.inCode': options<Retries>({
    attempts: [1, 3],
    retryForMs: [2_500],
    crashes: [1],
    backoffMs: [0, 700],
  }),
}

export type Setup = Drawn<typeof setup> & { readonly inCode: Retries | undefined }
export type Operation = Drawn<typeof operation>
