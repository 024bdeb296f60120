import * as z from 'zod'
import { DELAY_MS_MAX } from '../../../blocks/core/failure-policy.ts'
import { type JobFailure, remoteLimits } from '../../../blocks/queue/remote/remote-types.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { queueParams } from '../schemas.ts'
import { snakeCased } from './conversions.ts'
import { jobId } from './job-schemas.ts'
import { type Route, route } from './route.ts'

const tag = 'queues'
const { jobsMax, waitMsMax, leaseMsMin, leaseMsMax, leaseMsDefault } = remoteLimits
const delayMs = z.number().min(0).max(DELAY_MS_MAX)
const json = (description: string) => z.unknown().optional().describe(description)

const ticket = {
  id: jobId.describe('The id of the job, from the claim.'),
  token: z.int().min(1).describe('The fencing token of the attempt, from the claim.'),
}

const result = json('Any JSON value of up to 1 MB.')

const batchOf = <Shape extends z.ZodRawShape>(fields: Shape) =>
  z.strictObject({
    jobs: z
      .array(z.strictObject({ ...ticket, ...fields }))
      .min(1)
      .max(jobsMax),
  })

/** The schema with which a commit request names a claimed job to complete, and its result. */
export const confirmedJob = queueParams.extend({ ...ticket, result })

const results = z.object({
  results: z
    .array(
      z.object({
        id: z.string(),
        ok: z.boolean(),
        code: z.enum(['lease-lost', 'job-cancelled']).optional().describe('Why it was refused.'),
        message: z.string().optional(),
      }),
    )
    .readonly()
    .describe('One result for each job, in order. Stop working on a job that was refused.'),
})

const claimBody = z.strictObject({
  max: z.int().min(1).max(jobsMax).optional().describe('Maximum number of jobs (default 1).'),
  wait_ms: z.int().min(0).max(waitMsMax).optional().describe('How long to wait for a job (default 0).'),
  lease_ms: z
    .int()
    .min(leaseMsMin)
    .max(leaseMsMax)
    .optional()
    .describe(`How long the claims last without a heartbeat (default ${leaseMsDefault}).`),
  retry_for_ms: delayMs
    .optional()
    .describe(
      'How long a job is retried, from the start of its first failed attempt (default 23 hours, or unlimited with `attempts`). It then gets one last attempt.',
    ),
  crashes: z
    .int()
    .min(0)
    .optional()
    .describe(
      "How often a job's lease may end without using an attempt (default 0). If it is retried by time, one more dead-letters it; by default the fifth does.",
    ),
  attempts: z
    .int()
    .min(1)
    .max(10_000)
    .optional()
    .describe(
      "Attempts before a job is dead-lettered (no limit by default). A job's own `attempts` replaces it.",
    ),
  backoff_ms: delayMs
    .optional()
    .describe(
      "A fixed delay before a retry, instead of exponential backoff. A job's own `backoff_ms` replaces it.",
    ),
  per_second: z.number().positive().optional().describe('A rate limit, shared by all workers that set it.'),
  per_key: z
    .strictObject({
      concurrency: z.int().min(1).max(1_000).optional(),
      per_second: z.number().min(1e-6).optional(),
    })
    .optional()
    .describe('Stores the limits of each key, for all workers. Without it, the stored limits apply.'),
})

const claimedJob = z.object({
  ...ticket,
  name: z.string().describe('The name that the job was added with, or else the name of its queue.'),
  data: z.unknown().describe('Null if the job has no data.'),
  key: z.string().optional(),
  attempt: z.int().describe('The number of this attempt, starting at 1.'),
  is_last_attempt: z.boolean().describe('True if the job is dead-lettered if this attempt fails.'),
  added_at_ms: z.number().describe('When the job was added or replayed.'),
  progress: json('The latest progress of an earlier attempt.'),
  handler_timeout_ms: z
    .number()
    .optional()
    .describe("The job's limit for the duration of an attempt, which the worker enforces."),
  traceparent: z.string().optional().describe('The W3C trace context of the span that added the job.'),
})

const failBody = batchOf({
  error: z
    .strictObject({ message: z.string(), name: z.string().optional(), stack: z.string().optional() })
    .optional()
    .describe('Required unless the job is snoozed.'),
  retry_in_ms: delayMs.optional().describe('Replaces the backoff. The attempt counts.'),
  snooze_ms: delayMs.optional().describe('Runs the job again after this time, without using an attempt.'),
  dead_letter: z.boolean().optional().describe('Dead-letters the job now, even if it has attempts left.'),
})

function failureOf(job: z.output<typeof failBody>['jobs'][number]): JobFailure {
  const { id, token, error, retry_in_ms: retryInMs, snooze_ms: snoozeMs, dead_letter } = job
  const actions: JobFailure['action'][] = [
    ...(retryInMs === undefined ? [] : [{ retryInMs }]),
    ...(snoozeMs === undefined ? [] : [{ snoozeMs }]),
    ...(dead_letter ? ['dead-letter' as const] : []),
  ]
  if (actions.length > 1)
    refuseArgument(
      `the job ${id} has more than one of retry_in_ms, snooze_ms and dead_letter`,
      'send one of them',
    )
  // Build a stack if there is none, because the library stores an error's name only if the error has a stack.
  const stack = error?.stack ?? (error?.name && `${error.name}: ${error.message}`)
  return { id, token, error: error && { ...error, stack }, action: actions[0] }
}

export const workerRoutes: readonly Route[] = [
  route({
    operationId: 'claimJobs',
    method: 'POST',
    path: '/v1/queues/{queue}/claim',
    tag,
    summary: 'Claims jobs, and waits for one if none is due (long poll).',
    description:
      'It responds as soon as it has any job. Send a heartbeat well within `lease_ms`, and then complete or fail each job. Any server accepts these requests.',
    access: 'write',
    params: queueParams,
    body: claimBody,
    response: z.object({ jobs: z.array(claimedJob).readonly() }),
    async handle({ dure, params, body, call }) {
      const perKey = body.per_key && {
        concurrency: body.per_key.concurrency,
        perSecond: body.per_key.per_second,
      }
      const jobs = await dure.queue(params.queue, { perKey }).remote.claim({
        max: body.max,
        waitMs: body.wait_ms,
        leaseMs: body.lease_ms,
        retryForMs: body.retry_for_ms,
        crashes: body.crashes,
        attempts: body.attempts,
        backoffMs: body.backoff_ms,
        perSecond: body.per_second,
        ...call,
      })
      return { jobs: jobs.map((job) => ({ ...snakeCased(job), data: job.data ?? null })) }
    },
  }),
  route({
    operationId: 'heartbeatJobs',
    method: 'POST',
    path: '/v1/queues/{queue}/heartbeat',
    tag,
    summary: 'Renews the claims of jobs, stores their progress, and reports cancellations.',
    access: 'write',
    params: queueParams,
    body: batchOf({ progress: json('Any JSON value of up to 64 KiB.') }),
    response: results,
    async handle({ dure, params, body, call }) {
      return { results: await dure.queue(params.queue).remote.heartbeat(body.jobs, call) }
    },
  }),
  route({
    operationId: 'completeJobs',
    method: 'POST',
    path: '/v1/queues/{queue}/complete',
    tag,
    summary: 'Completes claimed jobs. The request can be repeated.',
    access: 'write',
    params: queueParams,
    body: batchOf({ result }),
    response: results,
    async handle({ dure, params, body, call }) {
      return { results: await dure.queue<unknown, unknown>(params.queue).remote.complete(body.jobs, call) }
    },
  }),
  route({
    operationId: 'failJobs',
    method: 'POST',
    path: '/v1/queues/{queue}/fail',
    tag,
    summary: 'Ends attempts as failed. Each job is retried, snoozed or dead-lettered.',
    description: 'A repeated request is refused with `lease-lost`, and uses no further attempt.',
    access: 'write',
    params: queueParams,
    body: failBody,
    response: results,
    async handle({ dure, params, body, call }) {
      return { results: await dure.queue(params.queue).remote.fail(body.jobs.map(failureOf), call) }
    },
  }),
]
