import * as z from 'zod'
import { type ActivitySummary, type Latency, readActivity } from '../../../blocks/queue/inspect.ts'
import { internal } from '../../../foundation/internal.ts'
import { queueParams } from '../schemas.ts'
import { type Route, route } from './route.ts'

const count = (description: string): z.ZodInt => z.int().min(0).meta({ description })
const latency = (description: string) =>
  z
    .object({ median_ms: z.number(), p95_ms: z.number() })
    .nullable()
    .meta({ description: `${description} Accurate to 10%, and null without attempts.` })

const counts = {
  done: count('Attempts that succeeded.'),
  failed: count('Attempts that failed or timed out, whether or not the job is retried.'),
}
const summary = z.object({
  ...counts,
  wait: latency('The time from when a job was due until its attempt started.'),
  run: latency('The duration of an attempt.'),
})

const queueActivity = z.object({
  minutes: z
    .array(z.object({ start_at_ms: z.int(), ...summary.shape }))
    .meta({ description: 'The last 60 minutes, oldest first. The last one has not ended.' }),
  total: summary,
  busiest_keys: z
    .array(z.object({ key: z.string(), ...counts }))
    .meta({ description: 'Up to 10 keys with the most attempts. Their counts are lower bounds.' }),
  backlog_keys: z
    .array(
      z.object({
        key: z.string(),
        jobs: count('Waiting and delayed jobs.'),
        is_partial: z.boolean().meta({ description: 'True if `jobs` is a lower bound.' }),
        paused: z.boolean(),
      }),
    )
    .meta({ description: 'Up to 10 keys with the largest backlog, and up to 10 paused keys.' }),
  is_backlog_partial: z
    .boolean()
    .meta({ description: 'True if not all keys were scanned, so that another may have a larger backlog.' }),
})

/** The response of `GET /v1/queues/{queue}/activity`. */
export type QueueActivityResponse = z.output<typeof queueActivity>

const latencyJson = (found: Latency | undefined) =>
  found === undefined ? null : { median_ms: found.medianMs, p95_ms: found.p95Ms }

const summaryJson = ({ done, failed, wait, run }: ActivitySummary): z.output<typeof summary> => ({
  done,
  failed,
  wait: latencyJson(wait),
  run: latencyJson(run),
})

export const activityRoutes: readonly Route[] = [
  route({
    operationId: 'getQueueActivity',
    method: 'GET',
    path: '/v1/queues/{queue}/activity',
    tag: 'queues',
    summary: 'Returns the throughput, failures, latency and busiest keys of a queue in the last hour.',
    description: 'Workers store their counts every 5 to 10 seconds, so the latest attempts are missing.',
    // Job keys are application data, so this route requires read access.
    access: 'read',
    params: queueParams,
    response: queueActivity,
    async handle({ dure, params, call }) {
      const { context } = dure[internal]
      const { minutes, total, busiestKeys, backlogs } = await readActivity(context, params.queue, call)
      return {
        minutes: minutes.map((minute) => ({ start_at_ms: minute.startAtMs, ...summaryJson(minute) })),
        total: summaryJson(total),
        busiest_keys: [...busiestKeys],
        backlog_keys: backlogs.keys.map(({ key, jobs, isPartial, isPaused = false }) => ({
          key,
          jobs,
          is_partial: isPartial,
          paused: isPaused,
        })),
        is_backlog_partial: backlogs.isPartial,
      }
    },
  }),
]
