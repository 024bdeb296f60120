import * as z from 'zod'
import { JOB_SETTINGS, type JobSettings } from '../../../blocks/core/job-settings.ts'
import { jobLimits } from '../../../blocks/queue/admin.ts'
import type { JobState } from '../../../blocks/queue/handle/job-state.ts'
import type { AddOptions } from '../../../blocks/queue/queue-options.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { durationMs, errorDetails, identifier, pageOf } from '../schemas.ts'
import { errorBodyOf, previewOf, type SnakeCase, snakeCase, snakeCased } from './conversions.ts'

const { attemptsMax, keyCharactersMax, nameCharactersMax } = jobLimits

export const jobId = identifier('The id of the job, or its idempotency key.', keyCharactersMax)
export const jobName = identifier(
  'The kind of the job, in a queue that has several. Workers receive it as `name`.',
  nameCharactersMax,
)
export const jobKey = z.string().min(1).max(keyCharactersMax).meta({
  description:
    "The key for round-robin and the per-key limits. The server does not have the queue's `key` function.",
})

/** `JobSettings` in the requests that add jobs, and in schedules. */
export const jobSettingFields = {
  name: jobName.optional(),
  attempts: z
    .int()
    .min(1)
    .max(attemptsMax)
    .optional()
    .meta({ description: "Maximum attempts. It replaces the worker's `attempts`." }),
  backoff_ms: durationMs("The delay before each retry. It replaces the worker's backoff.").optional(),
  handler_timeout_ms: z
    .number()
    .positive()
    .max(2 ** 31 - 1)
    .optional()
    .meta({ description: "Maximum duration of each attempt. It replaces the worker's timeout." }),
} satisfies Record<SnakeCase<keyof JobSettings>, z.ZodType>

export const jobSettingsOf = (body: z.output<z.ZodObject<typeof jobSettingFields>>): JobSettings =>
  Object.fromEntries(JOB_SETTINGS.map((name) => [name, body[snakeCase(name)]]))

export const newJob = z.strictObject({
  data: z.unknown().optional().meta({
    description: "Any JSON value. Workers validate it, because the server does not have the queue's schema.",
  }),
  ...jobSettingFields,
  key: jobKey.optional(),
  unique_key: identifier(
    'Adds no job while another with this key is pending. If that job waits for a retry, or its running attempt fails, it starts again with this data. Cannot be combined with an idempotency key or `debounce`.',
    keyCharactersMax,
  ).optional(),
  priority: z.int().min(-9).max(9).optional().meta({ description: 'Higher runs first (default 0).' }),
  delay_ms: durationMs('Delays the first attempt.').optional(),
  run_at_ms: z.number().optional().meta({
    description: 'Delays the first attempt until this Unix time. Cannot be combined with `delay_ms`.',
  }),
  expires_in_ms: durationMs('Drops the job if it has not started this long after it became due.').optional(),
  debounce: z
    .strictObject({
      key: z.string().min(1).max(keyCharactersMax),
      delay_ms: z.number().min(0),
      delay_ms_max: z.number().min(0).optional(),
    })
    .optional()
    .meta({ description: 'Merges this job with others of the same debounce key that have not started.' }),
})

export const BECOMES_ID =
  'Deduplicates the job, and becomes its id. The id of a key with over 128 characters is its hash.'

/**
 * A new job in a request that adds several. It has its own idempotency key, because the `Idempotency-Key`
 * header cannot identify one job among many.
 */
export const newJobWithKey = newJob.extend({
  idempotency_key: identifier(BECOMES_ID, keyCharactersMax).optional(),
})

export const jobOptionsOf = (job: z.output<typeof newJobWithKey>): Omit<AddOptions, keyof CallOptions> => ({
  ...jobSettingsOf(job),
  key: job.key,
  uniqueKey: job.unique_key,
  priority: job.priority,
  delayMs: job.delay_ms,
  runAt: job.run_at_ms,
  expiresInMs: job.expires_in_ms,
  idempotencyKey: job.idempotency_key,
  debounce: job.debounce && {
    key: job.debounce.key,
    delayMs: job.debounce.delay_ms,
    delayMsMax: job.debounce.delay_ms_max,
  },
})

export const addedJob = z.object({
  id: z.string(),
  is_duplicate: z.boolean().meta({
    description:
      'True if no job was added, because another has the same unique, idempotency or debounce key. `id` then names that job.',
  }),
})

const jobState = z.enum(['waiting', 'delayed', 'running', 'done', 'failed', 'cancelled', 'expired'])
export const jobFilter = z.enum([...jobState.options, 'dead']).meta({
  description:
    '`dead` selects the dead letters. `failed` also includes jobs that were discarded or skipped, while their outcome is kept.',
})

const jobFields = z.object({
  id: z.string(),
  state: jobState,
  is_dead_letter: z
    .boolean()
    .meta({ description: 'True if the job has failed, and can be retried or discarded.' }),
  name: z.string().optional(),
  key: z.string().optional(),
  unique_key: z.string().optional().meta({
    description: 'The unique key, or the hash of one with over 128 characters. Kept as long as the data.',
  }),
  priority: z.int().optional(),
  attempts: z.int().meta({ description: 'The attempts that count toward the limit.' }),
  runs: z
    .int()
    .meta({ description: 'How often the handler has started, including runs that used no attempt.' }),
  error: z.string().optional().meta({ description: 'The latest error, or the reason of a cancellation.' }),
  added_at_ms: z.number().optional(),
  due_at_ms: z.number().optional(),
  started_at_ms: z
    .number()
    .optional()
    .meta({ description: 'With history: when the latest attempt started.' }),
  ended_at_ms: z.number().optional(),
  settings: z
    .object(jobSettingFields)
    .optional()
    .meta({ description: 'With history: the settings with which the job was added.' }),
  is_data_lost: z.boolean().optional().meta({
    description:
      'True if the history lacks large data, because the worker stopped right after confirming the job.',
  }),
  trace: z.string().optional().meta({ description: 'The id of the trace in which the job was added.' }),
})

const preview = z.string().optional().meta({ description: 'The first 200 characters of the JSON.' })
const jobSummary = jobFields.extend({
  data_preview: preview,
  progress_preview: preview,
  result_preview: preview,
})
export const jobPage = pageOf(jobSummary)

export const jobDetails = jobFields.extend({
  data: z.unknown().optional().meta({
    description:
      'Kept until the job ends, while it is a dead letter, and with history. Missing if the job has none.',
  }),
  progress: z.unknown().optional(),
  result: z.unknown().optional(),
  failures: z
    .array(z.object({ attempt: z.int(), failed_at_ms: z.number(), error: z.string() }))
    .meta({ description: 'The first failed attempt, and up to nine of the latest.' }),
  error_details: errorDetails.optional(),
})

export type JobSummary = z.output<typeof jobSummary>
export type JobDetails = z.output<typeof jobDetails>

type InspectedJob = JobState & { readonly isDeadLetter: boolean; readonly cursor?: string }

export function jobSummaryOf({
  data,
  progress,
  result,
  failures: _,
  errorDetails: _details,
  cursor: _cursor,
  ...fields
}: InspectedJob): JobSummary {
  return {
    ...snakeCased(fields),
    runs: fields.runs,
    settings: fields.settings && snakeCased(fields.settings),
    data_preview: previewOf(data),
    progress_preview: previewOf(progress),
    result_preview: previewOf(result),
  }
}

export const jobDetailsOf = (job: InspectedJob): JobDetails => ({
  ...snakeCased(job),
  runs: job.runs,
  settings: job.settings && snakeCased(job.settings),
  failures: job.failures.map(snakeCased),
  error_details: errorBodyOf(job.errorDetails),
})
