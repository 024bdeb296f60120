import { isDeepStrictEqual } from 'node:util'
import * as z from 'zod'
import type { Dure } from '../../../app/dure.ts'
import { hasCode } from '../../../blocks/core/classify-error.ts'
import {
  hasGroup,
  readDeadEvent,
  readDeadEventPage,
  readEventPage,
  refuseIfEventStore,
} from '../../../blocks/topic/admin.ts'
import { inspectTopic, isInExternalLog, logOf, topicNames } from '../../../blocks/topic/inspect.ts'
import type { Topic } from '../../../blocks/topic/topic.ts'
import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import { positionFromText, positionToText } from '../../../ports/event-log/position.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { NotFound } from '../definition.ts'
import {
  changed,
  errorDetails,
  jsonValue,
  nameCursor,
  pageOf,
  pageQuery,
  resourceName,
  topicParams,
} from '../schemas.ts'
import { errorBodyOf, snakeCased } from './conversions.ts'
import { failingEventRoutes } from './failing-event-routes.ts'
import { keyReused } from './idempotency.ts'
import { type Route, type RouteRequest, route } from './route.ts'

const tag = 'topics'
/** A page of the topic list ends early once its topics have this many consumer groups in total. */
const PAGE_GROUPS_MAX = 50

const groupParams = topicParams.extend({ group: resourceName('The name of the consumer group.') })
const position = z
  .string()
  .regex(/^\d{1,6}\.\d{1,15}$/, 'use the position of a dead letter, such as 0.17')
  .meta({ description: 'The partition and the offset of a dead letter, such as `0.17`.' })
const deadLetterParams = groupParams.extend({ position })

const headers = z.record(z.string(), z.string()).optional()

export const newEvent = z.strictObject({
  headers: headers.meta({ description: 'Strings that consumers receive with the event, at most 8 KiB.' }),
  data: jsonValue(
    "The data of the event. Consumers validate it, because the server does not have the topic's schema.",
  ),
  key: z.string().optional().meta({
    description:
      "Events with the same key are handled in order. The server does not have the topic's `key` function: by default each event has a key of its own.",
  }),
})

const groupSummary = z.object({
  name: z.string(),
  members: z.int(),
  processes: z
    .array(z.object({ name: z.string(), share: z.int() }))
    .readonly()
    .meta({
      description: "The members, each with its share of the group's 16 key slots.",
    }),
  lag: z.int().meta({
    description:
      'Events that the group has not handled. An estimate in a long backlog, or behind a blocked key.',
  }),
  oldest_at_ms: z.number().optional().meta({ description: 'When the oldest unhandled event was published.' }),
  failing: z
    .int()
    .meta({ description: 'Events that wait for a retry. Each holds back the later events of its key.' }),
  failing_since_ms: z.number().optional().meta({ description: 'When the first of them began to fail.' }),
  dead_letters: z.int(),
  is_lower_bound: z.boolean().meta({ description: 'Always false, because `dead_letters` is exact.' }),
})
const topicSummary = z.object({
  name: z.string(),
  events: z.int().meta({ description: 'The number of retained events.' }),
  is_external: z.boolean().meta({
    description:
      'True if the events are in Kafka, which this server is not connected to. `events` and `lag` are then meaningless.',
  }),
  groups: z.array(groupSummary),
})
const topicPage = pageOf(topicSummary)
const eventFields = {
  id: z.string(),
  key: z.string(),
  data: z.unknown(),
  headers,
  published_at_ms: z.number(),
}
const topicEvent = z.object({
  ...eventFields,
  cursor: z.string().meta({ description: 'The position after this event.' }),
})
const eventPage = pageOf(topicEvent)
const deadEvent = z.object({
  ...eventFields,
  position,
  attempts: z.int(),
  runs: z
    .int()
    .meta({ description: 'How often the handler has started, including runs that used no attempt.' }),
  first_error: z.string(),
  error: z.string(),
  error_details: errorDetails.optional(),
  failed_at_ms: z.number(),
  is_truncated: z
    .boolean()
    .optional()
    .meta({ description: 'True if `data` is only the beginning of a very large event.' }),
})
const deadEventPage = pageOf(deadEvent)

export type GroupSummary = z.output<typeof groupSummary>
export type TopicSummary = z.output<typeof topicSummary>
export type TopicPage = z.output<typeof topicPage>
export type TopicEvent = z.output<typeof topicEvent>
export type DeadEvent = z.output<typeof deadEvent>

/** Returns a topic handle that publishes every event with the `key` given in the request, if there is one. */
export const topicWithKey = (dure: Dure, name: string, key: string | undefined): Topic<unknown> =>
  dure.topic(name, key === undefined ? {} : { key: () => key })

/**
 * Throws `unsupported` if the topic is in Kafka and this server is not connected to Kafka. An event published here
 * would go to Dure's own store, and never reach the topic's consumers.
 */
async function refuseExternalTopic(dure: Dure, topic: string, call: CallOptions): Promise<void> {
  if (!(await isInExternalLog(dure[internal].context.store, dure[internal].log, topic, call))) return
  throw new DureError(
    'unsupported',
    `the events of topic ${topic} are in Kafka, which this server is not connected to: use Kafka directly, dure dashboard --kafka, or the API of an application that was opened with "events"`,
  )
}

/** Throws unless this server may publish to the topic. Only the store knows whether it belongs to an event store. */
export async function checkPublishable(dure: Dure, topic: string, call: CallOptions): Promise<void> {
  await refuseExternalTopic(dure, topic, call)
  await refuseIfEventStore(dure[internal].context.store, dure[internal].log, topic, call)
}

/**
 * Whether the event stored at `cursor` differs from the one in the request. Publishing with an idempotency key that was
 * used before returns the cursor of the earlier event, so a difference means that the key was reused.
 */
async function isOtherEvent(
  dure: Dure,
  topic: string,
  cursor: string,
  { key, data, headers = {} }: z.output<typeof newEvent>,
  call: CallOptions,
): Promise<boolean> {
  const from = positionToText(positionFromText(cursor).map((offset) => Math.max(0, offset - 1)))
  try {
    const [first] = (await readEventPage(dure[internal].log, topic, { from, limit: 1, ...call })).items
    if (first?.cursor !== cursor) return false
    return (
      (key !== undefined && key !== first.key) ||
      !isDeepStrictEqual(first.headers ?? {}, headers) ||
      !isDeepStrictEqual(first.data, JSON.parse(JSON.stringify(data)))
    )
  } catch (cause) {
    // The stored event cannot be compared: retention has removed it, or the server may publish to the topic but not
    // read it.
    if (hasCode(cause, 'compacted') || hasCode(cause, 'forbidden')) return false
    if (!(cause instanceof DureError)) throw cause
    const message = `the event was published unless its idempotency key was in use, which could not be checked: ${cause.message}`
    throw new DureError(cause.code, message, { outcome: 'unknown', retryable: cause.retryable, cause })
  }
}

async function summaryOf(
  { dure, overview }: Pick<RouteRequest<unknown, unknown, unknown>, 'dure' | 'overview'>,
  name: string,
  call: CallOptions,
): Promise<TopicSummary> {
  const log = await logOf(dure[internal].context.store, dure[internal].log, name, call)
  const [{ events, groups }, isExternal] = await Promise.all([
    inspectTopic(dure[internal].context.store, log, name, call),
    isInExternalLog(overview.store, log, name, call),
  ])
  return {
    name,
    events,
    is_external: isExternal,
    groups: groups.map(({ events: lag, oldestFailing, ...group }) => ({
      ...snakeCased(group),
      lag,
      // Keys and errors need the access `read`.
      failing_since_ms: oldestFailing?.sinceMs,
      is_lower_bound: false,
    })),
  }
}

export const topicRoutes: readonly Route[] = [
  route({
    operationId: 'listTopics',
    method: 'GET',
    path: '/v1/topics',
    tag,
    summary: 'Lists the topics by name, with their consumer groups.',
    access: 'view',
    query: pageQuery.extend({ cursor: nameCursor }),
    response: topicPage,
    async handle({ dure, overview, query: { cursor, limit }, call }) {
      const items: TopicSummary[] = []
      let groups = 0
      for (const name of await topicNames(dure[internal].context.store, call, {
        after: cursor,
        limit: limit + 1,
      })) {
        if (items.length === limit || groups >= PAGE_GROUPS_MAX) return { items, next: items.at(-1)!.name }
        items.push(await summaryOf({ dure, overview }, name, call))
        groups += items.at(-1)!.groups.length
      }
      return { items, next: null }
    },
  }),
  route({
    operationId: 'getTopic',
    method: 'GET',
    path: '/v1/topics/{topic}',
    tag,
    summary:
      'Returns the consumer groups of a topic with their lag. A topic that has never been used is empty.',
    access: 'view',
    params: topicParams,
    response: topicSummary,
    handle: ({ dure, overview, params, call }) => summaryOf({ dure, overview }, params.topic, call),
  }),
  route({
    operationId: 'publishEvent',
    method: 'POST',
    path: '/v1/topics/{topic}/events',
    tag,
    summary:
      'Publishes an event. An `Idempotency-Key` deduplicates it for 24 hours, and a different event with that key gets 400.',
    access: 'write',
    params: topicParams,
    body: newEvent,
    acceptsIdempotencyKey: true,
    response: topicEvent.pick({ cursor: true }),
    async handle({ dure, overview, params: { topic }, body, call, idempotencyKey }) {
      await checkPublishable(overview, topic, call)
      const { cursor } = await topicWithKey(dure, topic, body.key).publish(body.data, {
        idempotencyKey,
        headers: body.headers,
        ...call,
      })
      if (idempotencyKey !== undefined && (await isOtherEvent(overview, topic, cursor, body, call)))
        throw keyReused(idempotencyKey)
      return { cursor }
    },
  }),
  route({
    operationId: 'listEvents',
    method: 'GET',
    path: '/v1/topics/{topic}/events',
    tag,
    summary: 'Lists events in publication order, without changing the offsets of any consumer group.',
    access: 'read',
    params: topicParams,
    query: pageQuery.extend({
      cursor: z
        .string()
        .regex(
          /^(?:start|latest|\d{1,5}:\d{1,15}|\d{1,15}(?:\.\d{1,15})*)$/,
          'use start, latest, or the cursor of an event',
        )
        .default('start')
        .meta({
          description:
            '`start`, `latest` for the last `limit` events of each partition, or the `cursor` of an event or `next` of a page.',
        }),
      key: z.string().optional().meta({ description: 'Only the events with this key.' }),
    }),
    response: eventPage,
    problems: [410],
    async handle({ dure, overview, params: { topic }, query: { cursor, key, limit }, call }) {
      await refuseExternalTopic(overview, topic, call)
      const log = await logOf(dure[internal].context.store, dure[internal].log, topic, call)
      const { items, next } = await readEventPage(log, topic, { from: cursor, key, limit, ...call })
      return { items: items.map(snakeCased), next: next ?? null }
    },
  }),
  route({
    operationId: 'moveGroup',
    method: 'POST',
    path: '/v1/topics/{topic}/groups/{group}/move',
    tag,
    summary: 'Moves a consumer group to the start, the end, a time, or past the events that have expired.',
    description: 'Running members continue from the new position. Dead letters are kept.',
    access: 'operate',
    params: groupParams,
    body: z.strictObject({
      to: z.union([z.enum(['start', 'end', 'retained', 'same']), z.int().min(0)]).meta({
        description:
          '`retained` passes only the events that have expired. `same` does so too, and keeps the offsets in a mirror of the Kafka topic. A number is a time in milliseconds since 1970.',
      }),
      dry_run: z.boolean().default(false).meta({ description: 'Returns the result, and changes nothing.' }),
    }),
    response: z.object({
      cursor: z.string().meta({ description: 'The position from which the group continues.' }),
      lag_before: z.int(),
      lag_after: z.int(),
      expired: z
        .int()
        .meta({ description: 'At most this many events were deleted before the group handled them.' }),
    }),
    problems: [404],
    async handle({ dure, overview, params: { topic, group }, body: { to, dry_run: dryRun }, call }) {
      if (!(await hasGroup(dure[internal].context.store, { topic, group }, call)))
        throw new NotFound(`the topic ${topic} has no consumer group ${group}`)
      await refuseExternalTopic(overview, topic, call)
      const { signal, timeoutMs } = call
      const options = { to, dryRun, signal, timeoutMs }
      return snakeCased(await dure.topic(topic).move(group, options))
    },
  }),
  ...failingEventRoutes,
  route({
    operationId: 'listDeadEvents',
    method: 'GET',
    path: '/v1/topics/{topic}/groups/{group}/dead-letters',
    tag,
    summary: 'Lists the dead letters of a consumer group, in publication order.',
    access: 'read',
    params: groupParams,
    query: pageQuery.extend({
      cursor: position.optional().meta({ description: 'The `next` value of the previous page.' }),
    }),
    response: deadEventPage,
    async handle({ dure, params, query: { cursor, limit }, call }) {
      const page = await readDeadEventPage(dure[internal].context.store, params, {
        after: cursor,
        limit,
        ...call,
      })
      const items = page.items.map(({ replay: _replay, discard: _discard, ...letter }) => ({
        ...snakeCased(letter),
        runs: letter.runs,
        error_details: errorBodyOf(letter.errorDetails),
      }))
      return { items, next: page.next ?? null }
    },
  }),
  route({
    operationId: 'retryDeadEvent',
    method: 'POST',
    path: '/v1/topics/{topic}/groups/{group}/dead-letters/{position}/retry',
    tag,
    summary: 'Delivers a dead letter to its consumer group again.',
    access: 'operate',
    params: deadLetterParams,
    body: z.strictObject({
      data: z.unknown().optional().meta({ description: "Replaces the event's data for this group." }),
    }),
    response: changed,
    async handle({ dure, params, body, call }) {
      const letter = await readDeadEvent(dure[internal].context.store, params, params.position, call)
      return { changed: (await letter?.replay({ ...call, data: body.data })) ?? false }
    },
  }),
  route({
    operationId: 'discardDeadEvent',
    method: 'POST',
    path: '/v1/topics/{topic}/groups/{group}/dead-letters/{position}/discard',
    tag,
    summary: 'Deletes a dead letter of a consumer group.',
    access: 'operate',
    params: deadLetterParams,
    response: changed,
    async handle({ dure, params, call }) {
      const letter = await readDeadEvent(dure[internal].context.store, params, params.position, call)
      return { changed: (await letter?.discard(call)) ?? false }
    },
  }),
]
