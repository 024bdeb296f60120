import * as z from 'zod'
import {
  countHistory,
  countQueue,
  countQueues,
  type QueueSummary as QueueCounts,
  readPerKey,
} from '../../../blocks/queue/inspect.ts'
import { internal } from '../../../foundation/internal.ts'
import { withoutUndefined } from '../../../foundation/without-undefined.ts'
import { durationMs, nameCursor, pageOf, pageQuery, purgeRequest, queueParams } from '../schemas.ts'
import { takePage } from '../take-page.ts'
import { contextOf, snakeCased } from './conversions.ts'
import { type Route, route } from './route.ts'

const tag = 'queues'
const pauseState = z.object({ paused: z.boolean() })

const queueSummary = z.object({
  name: z.string(),
  waiting: z.int(),
  delayed: z.int(),
  retrying: z.int().meta({ description: 'The delayed jobs that have had a failed attempt.' }),
  running: z.int(),
  failed: z.int().meta({ description: 'Dead letters.' }),
  oldest_wait_ms: z
    .number()
    .meta({ description: 'How long the oldest waiting job has been due, apart from those of paused keys.' }),
  paused: z.boolean(),
  is_lower_bound: z.boolean().meta({ description: 'Always false, because the counts are exact.' }),
})
const queuePage = pageOf(queueSummary)
const queueDetails = queueSummary.extend({
  per_key: z.object({ concurrency: z.number().optional(), per_second: z.number().optional() }).optional(),
})
const endedJobs = z.object({ done: z.int(), failed: z.int(), cancelled: z.int(), expired: z.int() })
export type EndedJobs = z.output<typeof endedJobs>
export type QueueSummary = z.output<typeof queueSummary>
export type QueuePage = z.output<typeof queuePage>
export type QueueDetails = z.output<typeof queueDetails>

const summaryOf = ({ isPaused, ...counts }: QueueCounts): QueueSummary => ({
  ...snakeCased(counts),
  paused: isPaused,
  is_lower_bound: false,
})

export const queueRoutes: readonly Route[] = [
  route({
    operationId: 'listQueues',
    method: 'GET',
    path: '/v1/queues',
    tag,
    summary: 'Lists the queues that have jobs, results or a worker, with the number of jobs in each state.',
    access: 'view',
    query: pageQuery.extend({ cursor: nameCursor }),
    response: queuePage,
    async handle({ dure, query, call }) {
      const queues = countQueues(contextOf(dure), call, query.cursor)
      const { items, next } = await takePage(queues, query.limit, ({ name }) => name)
      return { items: items.map(summaryOf), next }
    },
  }),
  route({
    operationId: 'getQueue',
    method: 'GET',
    path: '/v1/queues/{queue}',
    tag,
    summary: 'Counts the jobs of a queue. A queue that has never been used is empty.',
    access: 'view',
    params: queueParams,
    response: queueDetails,
    async handle({ dure, params: { queue }, call }) {
      const counts = await countQueue(contextOf(dure), queue, call)
      const perKey = await readPerKey(dure[internal].context.store, queue, call)
      return { ...summaryOf(counts), per_key: perKey && snakeCased(perKey) }
    },
  }),
  route({
    operationId: 'countQueueHistory',
    method: 'GET',
    path: '/v1/queues/{queue}/history',
    tag,
    summary: 'Counts the ended jobs in the history of a queue. All counts are 0 if it keeps none.',
    access: 'view',
    params: queueParams,
    response: endedJobs,
    handle: ({ dure, params: { queue }, call }) => countHistory(contextOf(dure), queue, call),
  }),
  route({
    operationId: 'pauseQueue',
    method: 'POST',
    path: '/v1/queues/{queue}/pause',
    tag,
    summary: 'Pauses a queue: no worker claims a job until it is resumed. Running jobs continue.',
    access: 'operate',
    params: queueParams,
    response: pauseState,
    async handle({ dure, params, call }) {
      await dure.queue(params.queue).pause(call)
      return { paused: true }
    },
  }),
  route({
    operationId: 'resumeQueue',
    method: 'POST',
    path: '/v1/queues/{queue}/resume',
    tag,
    summary: 'Resumes a paused queue.',
    access: 'operate',
    params: queueParams,
    response: pauseState,
    async handle({ dure, params, call }) {
      await dure.queue(params.queue).resume(call)
      return { paused: false }
    },
  }),
  route({
    operationId: 'purgeQueue',
    method: 'POST',
    path: '/v1/queues/{queue}/purge',
    tag,
    summary: 'Permanently deletes the ended jobs of one key or age, with their results and dead letters.',
    description: 'It is not atomic. Repeat it after an error, and once the jobs in `kept` have ended.',
    access: 'operate',
    params: queueParams,
    body: purgeRequest
      .partial()
      .extend({ older_than_ms: durationMs('Only the jobs that ended at least this long ago.').optional() })
      .refine(
        ({ key, older_than_ms }) => (key ?? older_than_ms) !== undefined,
        'send key, older_than_ms or both',
      ),
    response: z.object({
      jobs: z.int(),
      kept: z.array(z.object({ id: z.string(), state: z.enum(['waiting', 'running']) })).readonly(),
    }),
    handle: ({ dure, params, body: { key, older_than_ms: olderThanMs }, call }) =>
      dure
        .queue(params.queue)
        .purge(
          withoutUndefined(
            key === undefined ? { olderThanMs: olderThanMs!, ...call } : { key, olderThanMs, ...call },
          ),
        ),
  }),
]
