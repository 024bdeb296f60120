import * as z from 'zod'
import { type AfterError, DELAY_MS_MAX } from '../../../blocks/core/failure-policy.ts'
import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import { toProblem } from '../../transport/problem.ts'
import { resourceName } from '../schemas.ts'
import { type Route, route } from './route.ts'

const tag = 'topics'
const path = '/v1/topics/{topic}/groups/{group}'
const BATCH_MAX = 100

const params = z.strictObject({
  topic: resourceName('The name of the topic.'),
  group: resourceName('The name of the consumer group.'),
})
const leaseMs = z.int().min(100).max(86_400_000)
const delayMs = z.int().min(0).max(DELAY_MS_MAX)
const receipt = z
  .string()
  .regex(/^[a-z0-9-]{1,64}$/, 'send the receipt that receive returned')
  .meta({ description: 'Identifies one delivery of an event.' })
const batchOf = <Item extends z.ZodType>(item: Item): z.ZodArray<Item> => z.array(item).min(1).max(BATCH_MAX)

const receivedEvent = z.object({
  receipt,
  id: z.string().meta({ description: 'The same in every attempt. Use it to deduplicate side effects.' }),
  key: z.string(),
  data: z.unknown(),
  headers: z.record(z.string(), z.string()).optional(),
  attempt: z.int().meta({ description: 'Starts at 1.' }),
  is_last_attempt: z
    .boolean()
    .meta({ description: 'True if the event is dead-lettered if this attempt fails.' }),
  cursor: z.string(),
  published_at_ms: z.number(),
})

const failure = z
  .strictObject({
    receipt,
    error: z.string().max(2_000).meta({ description: 'The error message.' }),
    stack: z.string().max(16_000).optional(),
    retry_in_ms: delayMs
      .optional()
      .meta({ description: 'The delay before the retry, instead of the backoff.' }),
    snooze_ms: delayMs.optional().meta({ description: 'Retries after this delay without using an attempt.' }),
    dead_letter: z
      .boolean()
      .optional()
      .meta({ description: 'Dead-letters the event without further attempts.' }),
  })
  .refine(
    ({ retry_in_ms, snooze_ms, dead_letter }) =>
      [retry_in_ms !== undefined, snooze_ms !== undefined, dead_letter].filter(Boolean).length <= 1,
    'send at most one of retry_in_ms, snooze_ms and dead_letter',
  )

const results = z.object({
  results: z
    .array(
      z.object({
        receipt,
        ok: z.boolean(),
        error: z
          .object({ code: z.string(), outcome: z.string(), message: z.string(), retryable: z.boolean() })
          .optional()
          .meta({ description: 'The code is `lease-lost` if the delivery is no longer open.' }),
      }),
    )
    .meta({ description: 'In the order of the request.' }),
})

/**
 * Calls `apply` for each delivered event, and reports success or failure per event. A permission error fails the whole
 * request instead.
 */
async function forEach<Item extends { readonly receipt: string }>(
  items: readonly Item[],
  apply: (item: Item) => Promise<void>,
): Promise<z.output<typeof results>> {
  const resultOf = async (item: Item): Promise<z.output<typeof results>['results'][number]> => {
    try {
      await apply(item)
      return { receipt: item.receipt, ok: true }
    } catch (error) {
      if (!(error instanceof DureError) || error.code === 'forbidden') throw error
      return { receipt: item.receipt, ok: false, error: toProblem(error).problem }
    }
  }
  return { results: await Promise.all(items.map(resultOf)) }
}

const refuseOutageMs: z.core.$ZodErrorMap = (issue) =>
  issue.code === 'unrecognized_keys' && issue.keys.includes('outage_ms')
    ? 'outage_ms is not an option, because consumer groups have no circuit breaker: remove it, and attempts too: an event is then retried for 23 hours, or for retry_for_ms'
    : undefined

export const consumerRoutes: readonly Route[] = [
  route({
    operationId: 'receiveEvents',
    method: 'POST',
    path: `${path}/receive`,
    tag,
    summary: 'Waits for events as a member of a consumer group (long poll).',
    description:
      'Returns at most one event per key. The next event of a key is delivered when this one is acknowledged or dead-lettered. The list is empty if no event was ready within `wait_ms`.',
    access: 'write',
    params,
    body: z.strictObject(
      {
        limit: z
          .int()
          .min(1)
          .max(BATCH_MAX)
          .default(1)
          .meta({ description: 'The maximum number of events.' }),
        wait_ms: z.int().min(1_000).max(60_000).default(20_000).meta({
          description:
            'How long to wait for the first event. The server may need a second to join the group.',
        }),
        lease_ms: leaseMs
          .default(30_000)
          .meta({ description: 'An attempt fails if no ack, fail or heartbeat arrives for this long.' }),
        retry_for_ms: delayMs.optional().meta({
          description:
            'How long an event is retried, from the start of its first failed attempt (default 23 hours, or unlimited with `attempts`). Time without a consumer does not count.',
        }),
        attempts: z.int().min(1).optional().meta({
          description:
            'Maximum attempts before an event is dead-lettered. By default only `retry_for_ms` limits them.',
        }),
        crashes: z.int().min(0).optional().meta({
          description:
            "How often an event's lease may end without using an attempt (default 0). If it is retried by time, one more dead-letters the event; by default the fifth does.",
        }),
        backoff_ms: delayMs.optional().meta({
          description: 'The delay before a retry. The default is exponential backoff with jitter.',
        }),
        from: z.enum(['start', 'now']).default('start').meta({ description: 'Where a new group starts.' }),
        if_expired: z.enum(['stop', 'continue']).default('stop').meta({
          description:
            'If Kafka has deleted unhandled events: `stop` responds with 410, and `continue` logs the loss and delivers the events that are left.',
        }),
      },
      { error: refuseOutageMs },
    ),
    response: z.object({ events: z.array(receivedEvent) }),
    problems: [410],
    async handle({ dure, params, body, call }) {
      const received = await dure[internal].remoteConsumers.receive(
        params.topic,
        params.group,
        {
          retryForMs: body.retry_for_ms,
          attempts: body.attempts,
          crashes: body.crashes,
          backoffMs: body.backoff_ms,
          from: body.from,
          ifExpired: body.if_expired,
        },
        { ...call, limit: body.limit, waitMs: body.wait_ms, leaseMs: body.lease_ms },
      )
      const events = received.map(
        ({ receipt, event: { id, key, data, attempt, isLastAttempt, cursor, publishedAtMs, headers } }) => ({
          receipt,
          id,
          key,
          attempt,
          is_last_attempt: isLastAttempt,
          cursor,
          data: data ?? null,
          headers,
          published_at_ms: publishedAtMs,
        }),
      )
      return { events }
    },
  }),
  route({
    operationId: 'heartbeatEvents',
    method: 'POST',
    path: `${path}/heartbeat`,
    tag,
    summary: 'Renews the leases of received events.',
    access: 'write',
    params,
    body: z.strictObject({
      events: batchOf(z.strictObject({ receipt })),
      lease_ms: leaseMs
        .optional()
        .meta({ description: 'The new lease. By default it is as long as the last.' }),
    }),
    response: results,
    handle({ dure, params, body, call }) {
      const receipts = dure[internal].remoteConsumers.receipts(params.topic, params.group)
      return forEach(body.events, ({ receipt }) => receipts.heartbeat(receipt, body.lease_ms, call))
    },
  }),
  route({
    operationId: 'ackEvents',
    method: 'POST',
    path: `${path}/ack`,
    tag,
    summary: 'Acknowledges received events, which the group then never receives again.',
    description: 'Repeating an ack succeeds for `lease_ms`, but at least 5 and at most 60 seconds.',
    access: 'write',
    params,
    body: z.strictObject({ events: batchOf(z.strictObject({ receipt })) }),
    response: results,
    handle({ dure, params, body, call }) {
      const receipts = dure[internal].remoteConsumers.receipts(params.topic, params.group)
      return forEach(body.events, ({ receipt }) => receipts.ack(receipt, call))
    },
  }),
  route({
    operationId: 'failEvents',
    method: 'POST',
    path: `${path}/fail`,
    tag,
    summary: 'Fails the attempts of received events, which are then retried or dead-lettered.',
    access: 'write',
    params,
    body: z.strictObject({ events: batchOf(failure) }),
    response: results,
    handle({ dure, params, body, call }) {
      const receipts = dure[internal].remoteConsumers.receipts(params.topic, params.group)
      return forEach(body.events, (sent) =>
        receipts.fail(sent.receipt, { message: sent.error, stack: sent.stack, action: actionOf(sent) }, call),
      )
    },
  }),
]

function actionOf({ retry_in_ms, snooze_ms, dead_letter }: z.output<typeof failure>): AfterError {
  if (dead_letter) return 'dead-letter'
  if (snooze_ms !== undefined) return { snoozeMs: snooze_ms }
  return retry_in_ms === undefined ? 'retry' : { retryInMs: retry_in_ms }
}
