import * as z from 'zod'
import { readFailingEvents, resolveFailingEvent } from '../../../blocks/topic/admin.ts'
import { internal } from '../../../foundation/internal.ts'
import { changed, pageOf, pageQuery, resourceName, topicParams } from '../schemas.ts'
import { snakeCased } from './conversions.ts'
import { type Route, route } from './route.ts'

const tag = 'topics'
const PATH = '/v1/topics/{topic}/groups/{group}/failing-events'

const groupParams = topicParams.extend({ group: resourceName('The name of the consumer group.') })
const position = z
  .string()
  .regex(/^\d{1,6}\.\d{1,15}$/, 'use the position of a failing event, such as 0.17')
  .meta({ description: 'The partition and the offset of an event, such as `0.17`.' })

const failingEvent = z.object({
  id: z.string(),
  key: z.string(),
  position,
  published_at_ms: z.number(),
  attempts: z.int(),
  first_error: z.string(),
  error: z.string(),
  since_ms: z.number().meta({ description: 'When the first failed attempt started.' }),
  retry_at_ms: z.number().meta({ description: 'When the next attempt is due.' }),
  is_snoozed: z
    .boolean()
    .meta({ description: 'True if the latest failure has used no attempt, because of a snooze.' }),
})

export type FailingEvent = z.output<typeof failingEvent>

const actionRoute = (action: 'retry' | 'dead-letter', operationId: string, summary: string): Route =>
  route({
    operationId,
    method: 'POST',
    path: `${PATH}/{position}/${action}`,
    tag,
    summary,
    description:
      "The member that owns the event's key does so as soon as no attempt of the event is running. `changed` is false if the event no longer fails.",
    access: 'operate',
    params: groupParams.extend({ position }),
    response: changed,
    async handle({ dure, params, call }) {
      return { changed: await resolveFailingEvent(dure[internal].context.store, params, action, call) }
    },
  })

export const failingEventRoutes: readonly Route[] = [
  route({
    operationId: 'listFailingEvents',
    method: 'GET',
    path: PATH,
    tag,
    summary: 'Lists the events of a consumer group that wait for a retry, in publication order.',
    description: 'Each holds back the later events of its key.',
    access: 'read',
    params: groupParams,
    query: pageQuery.extend({
      cursor: position.optional().meta({ description: 'The `next` value of the previous page.' }),
    }),
    response: pageOf(failingEvent),
    async handle({ dure, params, query: { cursor, limit }, call }) {
      const events = readFailingEvents(dure[internal].context.store, params, { ...call, after: cursor })
      const items: FailingEvent[] = []
      for await (const { retry: _retry, deadLetter: _deadLetter, ...event } of events) {
        if (items.length === limit) return { items, next: items.at(-1)!.position }
        items.push(snakeCased(event))
      }
      return { items, next: null }
    },
  }),
  actionRoute('retry', 'retryFailingEvent', 'Ends the wait of a failing event for its next attempt.'),
  actionRoute(
    'dead-letter',
    'deadLetterFailingEvent',
    'Makes a failing event a dead letter, so that the later events of its key are handled.',
  ),
]
