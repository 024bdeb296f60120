import * as z from 'zod'
import type { Dure } from '../../../app/dure.ts'
import { addEach, discardDeadLetter, jobLimits, replaySelected } from '../../../blocks/queue/admin.ts'
import { hasEnded } from '../../../blocks/queue/handle/job-state.ts'
import { jobHandleOf, listJobPage, readJob, readPerKey } from '../../../blocks/queue/inspect.ts'
import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { problemSchema, toProblem } from '../../transport/problem.ts'
import { NotFound } from '../definition.ts'
import { changed, idempotencyKeyHeader, pageQuery, queueParams, waitQuery } from '../schemas.ts'
import { contextOf, snakeCased } from './conversions.ts'
import {
  addedJob,
  BECOMES_ID,
  jobDetails,
  jobDetailsOf,
  jobFilter,
  jobId,
  jobKey,
  jobName,
  jobOptionsOf,
  jobPage,
  jobSummaryOf,
  newJob,
  newJobWithKey,
} from './job-schemas.ts'
import { type Route, route } from './route.ts'
import { waitForEnd } from './wait-for-end.ts'

const tag = 'queues'
const BATCH_JOBS_MAX = 1_000
const BULK_JOBS_MAX = 500
/** The number of jobs that a bulk request changes at once. Concurrent changes are batched into shared commits. */
const BULK_CONCURRENCY = 25

const jobParams = queueParams.extend({ id: jobId })
const reason = z
  .string()
  .max(2_000)
  .optional()
  .meta({ description: 'Stored as the error of a cancelled job.' })
const keepKeys = z.boolean().optional().meta({
  description: 'Leaves the idempotency key of a discarded job taken, until a day after its failure.',
})
const action = z.enum(['cancel', 'retry', 'discard'])

const bulkRequest = z
  .strictObject({
    action,
    reason,
    keep_keys: keepKeys,
    older_than_ms: z.number().min(0).optional().meta({
      description:
        'With the action `discard`: leaves the dead letters that failed more recently, and reports them as unchanged.',
    }),
    ids: z.array(jobId).min(1).max(BULK_JOBS_MAX).optional(),
    state: z
      .enum(['waiting', 'delayed', 'running', 'failed', 'dead'])
      .optional()
      .meta({
        description: `Instead of \`ids\`: the next ${BULK_JOBS_MAX} jobs in this state. Both \`failed\` and \`dead\` select the dead letters. With a per-key concurrency of 1, one request retries all of them, in their original order.`,
      }),
    key: jobKey.optional().meta({ description: 'With `state`: only the jobs with this key.' }),
    name: jobName.optional().meta({ description: 'With `state`: only the jobs with this name.' }),
    cursor: pageQuery.shape.cursor,
  })
  .refine(({ ids, state }) => (ids === undefined) !== (state === undefined), 'send either ids or state')
  .refine(
    ({ ids, key, name, cursor }) => ids === undefined || (key ?? name ?? cursor) === undefined,
    'key, name and cursor need state, not ids',
  )
  .refine(({ action, keep_keys }) => action === 'discard' || !keep_keys, 'keep_keys needs the action discard')
  .refine(
    ({ action, older_than_ms }) => action === 'discard' || older_than_ms === undefined,
    'older_than_ms needs the action discard',
  )

const bulkResult = z.object({
  results: z.array(changed.extend({ id: z.string(), error: problemSchema.optional() })),
  next: z
    .string()
    .nullable()
    .meta({ description: 'With `state`: repeat the request with this `cursor` until it is null.' }),
})
export type BulkRequest = z.input<typeof bulkRequest>
export type BulkResult = z.output<typeof bulkResult>

interface Change {
  readonly action: z.output<typeof action>
  readonly queue: string
  readonly id: string
  readonly reason?: string | undefined
  readonly keep_keys?: boolean | undefined
  readonly older_than_ms?: number | undefined
}

function changeJob(
  dure: Dure,
  { action, queue, id, reason, keep_keys, older_than_ms }: Change,
  call: CallOptions,
): Promise<boolean> {
  switch (action) {
    case 'cancel':
      return jobHandleOf(contextOf(dure), queue, id).cancel(reason, call)
    case 'retry':
      return jobHandleOf(contextOf(dure), queue, id).retry(call)
    case 'discard':
      return discardDeadLetter(contextOf(dure), queue, id, {
        keepKeys: keep_keys,
        olderThanMs: older_than_ms,
        ...call,
      })
  }
}

/** Replays a dead letter that was selected by its state. Like `replayDeadLetters`, it leaves the job of a saga. */
async function replayListed(dure: Dure, { queue, id }: Change, call: CallOptions): Promise<boolean> {
  const { replayed, refused } = await replaySelected(
    contextOf(dure),
    queue,
    { ids: [id], isNamed: false },
    call,
  )
  if (refused.has(id)) throw refused.get(id)
  return replayed.has(id)
}

type JobResult = BulkResult['results'][number]

const refusalOf = (id: string, error: DureError): JobResult => ({
  id,
  changed: false,
  error: toProblem(error).problem,
})

/**
 * Changes one job of a bulk request. Its error is reported for that job alone, so that it does not hide the results of
 * the others. A permission error fails the whole request.
 */
async function changeOneOfMany(id: string, change: () => Promise<boolean>): Promise<JobResult> {
  try {
    return { id, changed: await change() }
  } catch (error) {
    if (!(error instanceof DureError) || error.code === 'forbidden') throw error
    return refusalOf(id, error)
  }
}

const actionRoute = (name: Change['action'], summary: string): Route =>
  route({
    operationId: `${name}Job`,
    method: 'POST',
    path: `/v1/queues/{queue}/jobs/{id}/${name}`,
    tag,
    summary,
    access: name === 'cancel' ? 'write' : 'operate',
    params: jobParams,
    ...(name === 'cancel' && { body: z.strictObject({ reason }) }),
    ...(name === 'discard' && { body: z.strictObject({ keep_keys: keepKeys }) }),
    response: changed,
    ...(name === 'retry' && { problems: [409] }),
    handle: async ({ dure, params, body, call }) => ({
      changed: await changeJob(dure, { ...params, ...body, action: name }, call),
    }),
  })

export const jobRoutes: readonly Route[] = [
  route({
    operationId: 'addJob',
    method: 'POST',
    path: '/v1/queues/{queue}/jobs',
    tag,
    summary: 'Adds a job. An `Idempotency-Key` deduplicates it, and becomes its id.',
    access: 'write',
    params: queueParams,
    body: newJob,
    // Every field is optional, so a request that has lost its body would otherwise add a job without data.
    requiresBody: true,
    acceptsIdempotencyKey: true,
    headers: idempotencyKeyHeader(BECOMES_ID, jobLimits.keyCharactersMax),
    response: addedJob,
    async handle({ dure, params, body, call, idempotencyKey }) {
      const job = await dure
        .queue(params.queue)
        .add(body.data, { ...jobOptionsOf(body), idempotencyKey, ...call })
      return { id: job.id, is_duplicate: job.isDuplicate }
    },
  }),
  route({
    operationId: 'addJobs',
    method: 'POST',
    path: '/v1/queues/{queue}/jobs-batch',
    tag,
    summary: 'Adds many jobs, about a hundred per commit.',
    description:
      'If one job is invalid, none is added. After an error whose `outcome` is `unknown`, some of the jobs may exist: give each an `idempotency_key`, and repeat the request.',
    access: 'write',
    params: queueParams,
    body: z.strictObject({
      jobs: z
        .array(newJobWithKey.omit({ debounce: true }))
        .min(1)
        .max(BATCH_JOBS_MAX),
    }),
    response: z.object({ jobs: z.array(addedJob) }),
    async handle({ dure, params, body, call }) {
      const all = body.jobs.map((job) => ({ data: job.data, options: jobOptionsOf(job) }))
      return { jobs: (await addEach(contextOf(dure), dure.queue(params.queue), all, call)).map(snakeCased) }
    },
  }),
  route({
    operationId: 'listJobs',
    method: 'GET',
    path: '/v1/queues/{queue}/jobs',
    tag,
    summary:
      'Lists jobs: running ones first, then waiting and delayed ones in queue order, then those that have ended.',
    access: 'read',
    params: queueParams,
    query: pageQuery.extend({
      state: jobFilter.optional(),
      name: jobName.optional().meta({ description: 'Only the jobs with this name.' }),
      key: jobKey.optional().meta({ description: 'Only the jobs with this key.' }),
      newest_first: z.enum(['true', 'false']).optional().meta({
        description:
          'Lists the ended jobs by the time of their end, the latest first. Without a history, they are listed by id, and the server logs a warning.',
      }),
    }),
    response: jobPage,
    async handle({ dure, params, query: { cursor, newest_first, ...filter }, call }) {
      const page = await listJobPage(contextOf(dure), params.queue, {
        ...filter,
        newestFirst: newest_first && newest_first === 'true',
        after: cursor,
        ...call,
      })
      return { items: page.jobs.map(jobSummaryOf), next: page.next ?? null }
    },
  }),
  route({
    operationId: 'getJob',
    method: 'GET',
    path: '/v1/queues/{queue}/jobs/{id}',
    tag,
    summary: 'Returns a job with its data, progress, failed attempts and result.',
    access: 'read',
    params: jobParams,
    query: waitQuery,
    response: jobDetails,
    problems: [404],
    async handle({ dure, params: { queue, id }, query, call }) {
      let job = await readJob(contextOf(dure), queue, id, call)
      if (job !== undefined && !hasEnded(job.state) && query.wait_ms) {
        await waitForEnd(jobHandleOf(contextOf(dure), queue, id), query.wait_ms, call.signal)
        job = await readJob(contextOf(dure), queue, id, call)
      }
      if (job !== undefined) return jobDetailsOf(job)
      throw new NotFound(
        `the queue ${queue} has no job ${JSON.stringify(id)}: it was never added, or it ended longer ago than the queue's keepMs`,
      )
    },
  }),
  actionRoute('cancel', 'Cancels a job that has not ended. A running job has its signal aborted.'),
  actionRoute(
    'retry',
    'Enqueues a dead letter again unless a pending job has its unique key, or makes a delayed job due now.',
  ),
  actionRoute('discard', 'Deletes a dead letter, and frees its idempotency key unless `keep_keys` is set.'),
  route({
    operationId: 'changeJobs',
    method: 'POST',
    path: '/v1/queues/{queue}/bulk',
    tag,
    summary: 'Cancels, retries or discards many jobs, with a result for each.',
    access: 'operate',
    params: queueParams,
    body: bulkRequest,
    response: bulkResult,
    async handle({ dure, params: { queue }, body, call }) {
      const { action, reason, keep_keys, older_than_ms, state, key, name, cursor } = body
      const selection = {
        state: state === 'failed' ? 'dead' : state,
        key,
        name,
        after: cursor,
        limit: BULK_JOBS_MAX,
      } as const
      const isOrdered =
        action === 'retry' &&
        (selection.state ?? 'dead') === 'dead' &&
        (await readPerKey(dure[internal].context.store, queue, call))?.concurrency === 1
      const ordered = new Map<string, JobResult>()
      if (isOrdered) {
        const { ids } = body
        const { replayed, refused } = await replaySelected(contextOf(dure), queue, { ids, key, name }, call)
        for (const id of replayed) ordered.set(id, { id, changed: true })
        for (const [id, error] of refused) ordered.set(id, refusalOf(id, error))
      }
      // Pages are in the order of the ids, so an ordered replay cannot be split into pages.
      if (isOrdered && state)
        return { results: [...ordered.keys()].sort().map((id) => ordered.get(id)!), next: null }
      const apply = action === 'retry' && selection.state === 'dead' ? replayListed : changeJob
      const change = (id: string) =>
        ordered.get(id) ??
        changeOneOfMany(id, () => apply(dure, { action, queue, id, reason, keep_keys, older_than_ms }, call))
      const page = state && (await listJobPage(contextOf(dure), queue, { ...selection, ...call }))
      const ids = [...new Set(page?.jobs.map(({ id }) => id) ?? body.ids)]
      const results: BulkResult['results'] = []
      for (let at = 0; at < ids.length; at += BULK_CONCURRENCY)
        results.push(...(await Promise.all(ids.slice(at, at + BULK_CONCURRENCY).map(change))))
      return { results, next: page?.next ?? null }
    },
  }),
]
