import * as fc from 'fast-check'
import type { PublishOptions } from '../../../src/blocks/topic/publisher.ts'
import type { SubscribeOptions } from '../../../src/blocks/topic/subscribe-options.ts'
import type { TopicOptions } from '../../../src/blocks/topic/topic-options.ts'
import type { CallOptions } from '../../../src/ports/key-value/key-value-store.ts'
import {
  anySchema,
  DAY_MS,
  type Drawn,
  deadLetter,
  ignore,
  linearBackoff,
  options,
  producer,
  record,
  retrySoon,
  skip,
  snooze,
  variant,
} from '../harness/draw.ts'
import { type Behaviour, behaviours } from '../harness/handler.ts'
import { oneKey, type RetryLimits, retryLimits, threeKeys } from '../jobs/generator.ts'

const decodeJson = async (bytes: Uint8Array): Promise<unknown> => JSON.parse(new TextDecoder().decode(bytes))

const group = record({
  confirms: fc.boolean(),
  options: options<Omit<SubscribeOptions<number>, keyof RetryLimits | 'ifExpired'>>({
    concurrency: [2, 5],
    attempts: [1, 2],
    graceMs: [0, 5_000],
    timeoutMs: [1_000],
    backoffMs: [0, linearBackoff],
    from: ['start', 'now'],
    onError: [ignore, deadLetter, skip, retrySoon, snooze],
    onTrouble: [ignore],
  }),
})

export const setup = record({
  topic: options<Omit<TopicOptions<number>, 'decode'>>({
    schema: [anySchema()],
    key: [oneKey, threeKeys],
    keepMs: [600_000, 3 * DAY_MS],
  }),
  groups: fc.array(group, { maxLength: 2 }),
})

export const operation = fc.oneof(
  variant(5, 'publish', {
    producer,
    count: fc.constantFrom<number>(1, 1, 4),
    isInTransaction: fc.boolean(),
    options: options<Omit<PublishOptions, keyof CallOptions | 'headers'>>({ idempotencyKey: ['x', 'y'] }, 4),
    behaviour: options<Behaviour>(behaviours, 3),
  }),
  variant(1, 'replay', {}),
)

export const recent = {
  'topics.groups.options': fc
    .tuple(retryLimits, options<Pick<SubscribeOptions<number>, 'ifExpired'>>({ ifExpired: ['continue'] }))
    .map(([limits, expiry]) => ({ ...limits, ...expiry })),
  'topics.topic': options<Pick<TopicOptions<number>, 'decode'>>({ decode: [decodeJson] }),
  'topics.publish.options': options<Pick<PublishOptions, 'headers'>>({ headers: [{ tenant: 'a' }] }),
}

export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
