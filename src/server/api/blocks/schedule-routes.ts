import * as z from 'zod'
import type { Dure } from '../../../app/dure.ts'
import { queueNames } from '../../../blocks/queue/inspect.ts'
import { inspectSchedule, scheduleNames } from '../../../blocks/schedule/inspect.ts'
import type { StoredSchedule } from '../../../blocks/schedule/stored/stored-schedules.ts'
import { internal } from '../../../foundation/internal.ts'
import { WIDE_NAME_PATTERN } from '../../../foundation/resource-name.ts'
import { withoutUndefined } from '../../../foundation/without-undefined.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { NotFound } from '../definition.ts'
import { changed, durationMs, errorDetails, identifier, pageOf, pageQuery, queueParams } from '../schemas.ts'
import { takePage } from '../take-page.ts'
import { errorBodyOf, previewOf, snakeCased } from './conversions.ts'
import { jobSettingFields, jobSettingsOf, newJob } from './job-schemas.ts'
import { type Route, route } from './route.ts'

const tag = 'schedules'
/** A page of the list of all schedules ends after scanning this many queues, even if they have no schedules. */
const PAGE_QUEUES_MAX = 100
/** The maximum length of a schedule id. It repeats the limit in `queue.schedules`, for the OpenAPI document. */
const ID_CHARACTERS_MAX = 100
const RUNS_SHOWN = 10
/** The latest time that a `Date` can represent. A schedule that will never run again has a due time later than this. */
const DATE_MS_MAX = 8.64e15

const scheduleParams = queueParams.extend({ id: identifier('The id of the schedule.', ID_CHARACTERS_MAX) })
const catchUp = z
  .enum(['once', 'all', 'never'])
  .meta({ description: 'Which missed occurrences add a job (default `once`).' })
const overlap = z
  .enum(['allow', 'skip'])
  .meta({ description: 'With `skip`, no job is added while the previous one has not ended.' })

const newSchedule = newJob
  .pick({
    data: true,
    key: true,
    priority: true,
    expires_in_ms: true,
  })
  .extend({
    ...jobSettingFields,
    cron: z
      .string()
      .max(1_000)
      .optional()
      .meta({ description: 'Five fields, or six with the second in front.' }),
    time_zone: z
      .string()
      .max(100)
      .optional()
      .meta({ description: 'An IANA time zone for `cron` (default UTC).' }),
    every_ms: z.int().min(1).optional().meta({ description: 'An interval, instead of `cron`.' }),
    catch_up: catchUp.optional(),
    overlap: overlap.optional(),
    spread_ms: durationMs(
      'Delays every job by a fixed amount below this, which is derived from the id.',
    ).optional(),
  })
  .refine(
    ({ cron, every_ms }) => (cron === undefined) !== (every_ms === undefined),
    'send either cron or every_ms',
  )
  .refine(({ cron, time_zone }) => cron !== undefined || time_zone === undefined, 'time_zone needs cron')

const scheduleFields = z.object({
  queue: z.string(),
  id: z.string(),
  cron: z.string().optional(),
  time_zone: z.string().optional(),
  every_ms: z.number().optional(),
  catch_up: catchUp,
  overlap,
  spread_ms: z.number(),
  ...jobSettingFields,
  priority: z.int(),
  key: z.string().optional(),
  expires_in_ms: z.number().optional(),
  paused: z.boolean(),
  next_at_ms: z
    .number()
    .optional()
    .meta({ description: 'Missing if it is paused, or has no further occurrence.' }),
  last_job_id: z.string().optional(),
  manual_job_id: z
    .string()
    .optional()
    .meta({ description: 'The latest job that was added on demand, until an occurrence adds one.' }),
  fired: z.int().meta({ description: 'The occurrences that have added a job.' }),
  skipped: z.int().meta({ description: 'The occurrences that `overlap` has skipped.' }),
})
const scheduleSummary = scheduleFields.extend({ data_preview: z.string().optional() })
const schedulePage = pageOf(scheduleSummary)
const scheduleDetails = scheduleFields.extend({
  data: z.unknown().optional().meta({ description: 'Missing if its jobs have none.' }),
})

const declaredSchedule = z.object({
  name: z.string(),
  when: z.string().meta({ description: 'Such as `0 9 * * * UTC` or `every 60000 ms`.' }),
  next_at_ms: z.number().optional(),
  running_on: z.string().optional().meta({ description: 'The process that runs it now.' }),
  attempts: z
    .number()
    .optional()
    .meta({ description: 'The attempts so far of a run that has not finished.' }),
  error: z.string().optional().meta({ description: 'The latest error of a run that is being retried.' }),
  retry_at_ms: z.number().optional().meta({ description: 'When the next attempt of that run is due.' }),
  runs: z
    .array(
      z.object({
        due_at_ms: z.number(),
        began_at_ms: z.number(),
        duration_ms: z.number(),
        by: z.string(),
        attempts: z.number().optional().meta({ description: 'Present if the run had several attempts.' }),
        result: z.string().optional(),
        error: z.string().optional(),
        error_details: errorDetails.optional(),
      }),
    )
    .meta({ description: `The last ${RUNS_SHOWN} runs, newest first.` }),
})
const declaredSchedulePage = pageOf(declaredSchedule)

export type ScheduleSummary = z.output<typeof scheduleSummary>
export type SchedulePage = z.output<typeof schedulePage>
export type ScheduleDetails = z.output<typeof scheduleDetails>
export type DeclaredSchedule = z.output<typeof declaredSchedule>
export type DeclaredSchedulePage = z.output<typeof declaredSchedulePage>

const detailsOf = (
  queue: string,
  { when, isPaused, nextAt, ...fields }: StoredSchedule<unknown>,
): ScheduleDetails => ({
  queue,
  ...snakeCased(fields),
  ...snakeCased<{ cron?: string; timeZone?: string; everyMs?: number }>(when),
  paused: isPaused,
  next_at_ms: nextAt?.getTime(),
})

async function readPage(
  dure: Dure,
  queue: string,
  options: CallOptions & {
    readonly after: string | undefined
    readonly prefix?: string | undefined
    readonly limit: number
  },
): Promise<SchedulePage> {
  const { items, next } = await takePage(
    dure.queue(queue).schedules.list(withoutUndefined({ ...options, limit: options.limit + 1 })),
    options.limit,
    ({ id }) => id,
  )
  const summaries = items.map((schedule) => {
    const { data, ...fields } = detailsOf(queue, schedule)
    return { ...fields, data_preview: previewOf(data) }
  })
  return { items: summaries, next }
}

async function readDetails(
  dure: Dure,
  { queue, id }: z.output<typeof scheduleParams>,
  call: CallOptions,
): Promise<ScheduleDetails> {
  const schedule = await dure.queue(queue).schedules.get(id, call)
  if (schedule === undefined) throw new NotFound(`the queue ${queue} has no schedule ${JSON.stringify(id)}`)
  return detailsOf(queue, schedule)
}

/**
 * Yields the queues to scan for a page of schedules. It starts at `first`, the queue in which the previous page ended.
 */
async function* queuesFrom(dure: Dure, first: string | undefined, call: CallOptions): AsyncGenerator<string> {
  if (first !== undefined) yield first
  yield* queueNames(dure[internal].context.store, call, first)
}

const pauseRoute = (action: 'pause' | 'resume', summary: string): Route =>
  route({
    operationId: `${action}Schedule`,
    method: 'POST',
    path: `/v1/queues/{queue}/schedules/{id}/${action}`,
    tag,
    summary,
    access: 'operate',
    params: scheduleParams,
    response: z.object({ paused: z.boolean() }),
    problems: [404],
    async handle({ dure, params, call }) {
      await readDetails(dure, params, call)
      await dure.queue(params.queue).schedules[action](params.id, call)
      return { paused: action === 'pause' }
    },
  })

export const scheduleRoutes: readonly Route[] = [
  route({
    operationId: 'listAllSchedules',
    method: 'GET',
    path: '/v1/schedules',
    tag,
    summary: 'Lists the stored schedules of all queues, by queue and id.',
    access: 'read',
    query: pageQuery.extend({
      cursor: pageQuery.shape.cursor
        .unwrap()
        .regex(new RegExp(`^${WIDE_NAME_PATTERN}/`), 'use the next value of the previous page')
        .optional(),
    }),
    response: schedulePage,
    async handle({ dure, query: { cursor, limit }, call }) {
      const [first, ...idParts] = cursor?.split('/') ?? []
      const items: ScheduleSummary[] = []
      let queues = 0
      for await (const queue of queuesFrom(dure, first, call)) {
        if (items.length === limit || queues++ === PAGE_QUEUES_MAX) return { items, next: `${queue}/` }
        const after = queue === first ? idParts.join('/') : undefined
        const page = await readPage(dure, queue, { after, limit: limit - items.length, ...call })
        items.push(...page.items)
        if (page.next !== null) return { items, next: `${queue}/${page.next}` }
      }
      return { items, next: null }
    },
  }),
  route({
    operationId: 'listDeclaredSchedules',
    method: 'GET',
    path: '/v1/declared-schedules',
    tag,
    summary: 'Lists the schedules that applications declare with `dure.schedule`, with their latest runs.',
    access: 'read',
    query: pageQuery,
    response: declaredSchedulePage,
    async handle({ dure: { store }, query, call }) {
      const { items: names, next } = await takePage(
        scheduleNames(store, call, query.cursor),
        query.limit,
        String,
      )
      const items: DeclaredSchedule[] = []
      for (const name of names) {
        const schedule = await inspectSchedule(store, name, call)
        if (schedule === undefined) continue
        const runs = schedule.runs.slice(0, RUNS_SHOWN).map(({ dueAt, begunAt, ...run }) => ({
          ...snakeCased(run),
          due_at_ms: dueAt,
          began_at_ms: begunAt,
          error_details: errorBodyOf(run.errorDetails),
        }))
        items.push({
          name,
          when: schedule.when,
          next_at_ms: schedule.dueAt > DATE_MS_MAX ? undefined : schedule.dueAt,
          running_on: schedule.by,
          attempts: schedule.attempts?.counted,
          error: schedule.attempts?.error,
          retry_at_ms: schedule.retryAt,
          runs,
        })
      }
      return { items, next }
    },
  }),
  route({
    operationId: 'listSchedules',
    method: 'GET',
    path: '/v1/queues/{queue}/schedules',
    tag,
    summary: 'Lists the stored schedules of a queue by id.',
    access: 'read',
    params: queueParams,
    query: pageQuery.extend({ prefix: identifier('Only the ids that start with this string.').optional() }),
    response: schedulePage,
    handle: ({ dure, params, query: { cursor, ...filter }, call }) =>
      readPage(dure, params.queue, { ...filter, after: cursor, ...call }),
  }),
  route({
    operationId: 'putSchedule',
    method: 'PUT',
    path: '/v1/queues/{queue}/schedules/{id}',
    tag,
    summary: 'Creates or replaces a schedule. The workers of the queue add its jobs.',
    access: 'write',
    params: scheduleParams,
    body: newSchedule,
    response: z.object({ id: z.string() }),
    async handle({ dure, params, body, call }) {
      const { cron, time_zone: timeZone, every_ms: everyMs, data, key, priority, overlap } = body
      const when = cron === undefined ? { everyMs: everyMs! } : { cron, timeZone }
      const options = {
        key,
        priority,
        overlap,
        ...jobSettingsOf(body),
        catchUp: body.catch_up,
        spreadMs: body.spread_ms,
        expiresInMs: body.expires_in_ms,
      }
      await dure.queue(params.queue).schedules.put(params.id, when, data, { ...options, ...call })
      return { id: params.id }
    },
  }),
  route({
    operationId: 'getSchedule',
    method: 'GET',
    path: '/v1/queues/{queue}/schedules/{id}',
    tag,
    summary: 'Returns a schedule with its data and its next occurrence.',
    access: 'read',
    params: scheduleParams,
    response: scheduleDetails,
    problems: [404],
    handle: ({ dure, params, call }) => readDetails(dure, params, call),
  }),
  route({
    operationId: 'deleteSchedule',
    method: 'DELETE',
    path: '/v1/queues/{queue}/schedules/{id}',
    tag,
    summary: 'Deletes a schedule. The jobs that it has added remain.',
    access: 'write',
    params: scheduleParams,
    response: changed,
    handle: async ({ dure, params, call }) => ({
      changed: await dure.queue(params.queue).schedules.delete(params.id, call),
    }),
  }),
  pauseRoute('pause', 'Pauses a schedule: it adds no job until it is resumed.'),
  pauseRoute('resume', 'Resumes a schedule with its first occurrence after now.'),
  route({
    operationId: 'runSchedule',
    method: 'POST',
    path: '/v1/queues/{queue}/schedules/{id}/run',
    tag,
    summary: "Adds the schedule's job now, even if it is paused. The next occurrence does not change.",
    access: 'operate',
    params: scheduleParams,
    response: z.object({ id: z.string().meta({ description: 'The id of the job.' }) }),
    problems: [404],
    async handle({ dure, params, call }) {
      await readDetails(dure, params, call)
      return dure.queue(params.queue).schedules.runNow(params.id, call)
    },
  }),
]
