import * as z from 'zod'
import type { Dure } from '../../../app/dure.ts'
import { sendInTransaction } from '../../../blocks/saga/admin.ts'
import {
  countFailures,
  countOpenSagas,
  forgetsWithin,
  isSagaPaused,
  readPauses,
  readSaga,
  readSagaPage,
  recentFailures,
  type SagaSummary,
  sagaNames,
  unexpectedFailures,
} from '../../../blocks/saga/inspect.ts'
import type { Saga } from '../../../blocks/saga/saga.ts'
import { assert } from '../../../foundation/assert.ts'
import { internal } from '../../../foundation/internal.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { NotFound } from '../definition.ts'
import {
  changed,
  errorDetails,
  identifier,
  nameCursor,
  pageOf,
  pageQuery,
  queryChoice,
  waitQuery,
  wideName,
} from '../schemas.ts'
import { takePage } from '../take-page.ts'
import { contextOf, errorBodyOf, previewOf, snakeCased } from './conversions.ts'
import { transactOnce } from './idempotency.ts'
import { type Route, route } from './route.ts'
import { waitForEnd } from './wait-for-end.ts'

const tag = 'sagas'
const RECENT_MS = 24 * 3_600_000

export const sagaParams = z.strictObject({ saga: wideName('The name of the saga.') })
const runId = identifier(
  'The id of the run. Starting it again with the same id does not create a second one.',
)
// The library allows longer ids than `runId`, and the id of a child includes that of its parent.
export const runParams = sagaParams.extend({ id: identifier('The id of the run.', 512) })
export const runKey = z.string().min(1).optional().meta({ description: 'Only the runs with this key.' })

export const signal = z.strictObject({
  name: z
    .string()
    .min(1)
    .max(128)
    .meta({ description: 'The name that `steps.receive` or `steps.messages` waits for.' }),
  data: z.unknown().optional(),
})

export const newRun = z.strictObject({
  id: runId,
  input: z
    .unknown()
    .optional()
    .meta({ description: "Workers validate it, because the server does not have the saga's schema." }),
  key: z.string().min(1).optional().meta({ description: 'The key for round-robin and the per-key limits.' }),
  version: z
    .int()
    .min(1)
    .default(1)
    .meta({ description: 'Only workers of this version of the saga function run it.' }),
})

const sagaCounts = z.object({
  name: z.string(),
  due: z.int().meta({ description: 'Ready to continue, and not yet claimed by a worker.' }),
  running: z.int(),
  waiting: z.int().meta({ description: 'Waiting for a time or a signal.' }),
  stuck: z.int(),
  failed: z.int().meta({ description: 'Compensated after an error in the last 24 hours.' }),
  has_more_failed: z
    .boolean()
    .meta({ description: 'True if runs are kept for less than 24 hours, so that `failed` may omit some.' }),
  unexpected: z.int().meta({
    description:
      'The runs in `failed` whose error is not listed in `undoOn`. If none of the latest 20 has a listed error, all count.',
  }),
  has_more_unexpected: z.boolean().meta({
    description: 'True if `unexpected` may omit some, because only the latest 20 failures are read.',
  }),
  oldest_wait_ms: z.number(),
  paused: z.boolean(),
  is_lower_bound: z.boolean().meta({ description: 'Always false, because the counts are exact.' }),
})
const sagaPage = pageOf(sagaCounts)

const runName = z.object({ saga: z.string(), id: z.string() })
export const runState = z.enum(['running', 'waiting', 'undoing', 'done', 'undone', 'stuck', 'stopped'])
const runSummary = runName.extend({
  version: z.int(),
  key: z.string().optional(),
  generation: z.int().optional().meta({ description: 'How often the run has continued as new.' }),
  state: runState.meta({
    description:
      '`undoing` and `undone`: being compensated, and compensated. `stopped`: ended without compensation.',
  }),
  awaits_repair: z.boolean().optional().meta({
    description: 'True if it has failed, and neither `undoOn` nor `onError` decided to compensate it.',
  }),
  is_retrying: z.boolean().optional().meta({
    description:
      'True if it is stuck because a step or a compensation keeps failing, and is still being retried. Other branches continue beside such a step.',
  }),
  retry_at_ms: z
    .number()
    .optional()
    .meta({ description: 'When a stuck run retries automatically. Absent if it waits for an operator.' }),
  cleanup_steps: z.array(z.string()).readonly().optional().meta({
    description:
      'The steps that a stuck run ran after its failure, as in a `catch` block. Only a retry with `from` passes them.',
  }),
  is_cancelled: z
    .boolean()
    .optional()
    .meta({ description: 'True if `error` is the reason for a cancellation.' }),
  parent: runName.extend({ step: z.string() }).optional(),
  started_at_ms: z.number(),
  ended_at_ms: z.number().optional(),
  due_at_ms: z.number().optional(),
  waits_for: z
    .array(z.string())
    .readonly()
    .meta({ description: 'The steps that a suspended run waits for.' }),
  error: z.string().optional(),
  trace: z.string().optional(),
})
const runPage = pageOf(runSummary)
const step = z.object({
  name: z.string(),
  state: z
    .enum(['done', 'failed', 'running', 'skipped', 'stopped', 'undo-skipped', 'undone', 'waiting'])
    .meta({
      description: '`skipped` and `undo-skipped`: an operator has skipped the step or its compensation.',
    }),
  began_at_ms: z.number(),
  ended_at_ms: z.number().optional(),
  due_at_ms: z.number().optional().meta({ description: 'When the step is retried, or its wait ends.' }),
  failures: z.int(),
  compensation_failures: z.int().optional().meta({
    description:
      'Set while the compensation of the step fails: its failed attempts. `error` is then the error of the last one.',
  }),
  error: z.string().optional(),
  error_details: errorDetails.optional(),
  result: z
    .unknown()
    .optional()
    .meta({ description: 'Only with `results=true`. Absent for jobs whose results exceed 1 MB in total.' }),
  result_preview: z.string().optional().meta({ description: 'The start of the result, as JSON.' }),
  child: runName.optional(),
  jobs: z
    .object({
      queue: z.string(),
      count: z.int(),
      ended: z.int().optional(),
      id_prefix: z.string().optional().meta({ description: 'The id of a job is this prefix and its index.' }),
      failed_ids: z.array(z.string()).readonly().optional().meta({ description: 'Up to 20 dead letters.' }),
    })
    .optional(),
})
const runDetails = runSummary.extend({
  paused_by: z
    .enum(['saga', 'key'])
    .optional()
    .meta({ description: 'Set if the run has not ended, and its saga or its key is paused.' }),
  input: z.unknown().optional(),
  result: z.unknown().optional(),
  progress: z.unknown().optional().meta({ description: 'The latest value of `steps.report`.' }),
  error_details: errorDetails.optional(),
  unreceived: z
    .array(z.object({ name: z.string(), sent_at_ms: z.number().optional(), data: z.unknown().optional() }))
    .optional()
    .meta({ description: 'The messages that an ended run accepted and never received.' }),
  steps: z.array(step).meta({ description: 'In the order in which they began.' }),
})

export type SagaCounts = z.output<typeof sagaCounts>
export type SagaPage = z.output<typeof sagaPage>
export type RunState = z.output<typeof runState>
export type RunSummary = z.output<typeof runSummary>
export type RunStep = z.output<typeof step>
export type RunDetails = z.output<typeof runDetails>

/**
 * A handle for a saga whose function is defined in other processes. The placeholder function never runs,
 * because the API starts no worker.
 */
export const remoteSaga = (dure: Dure, name: string, version?: number): Saga =>
  dure.saga(name, () => assert(false, 'the API runs no saga'), { version })

const NO_RUNS = { due: 0, running: 0, waiting: 0, stuck: 0, oldestWaitMs: 0 }

const summaryBodyOf = ({ errorDetails: _, cursor: __, ...run }: SagaSummary): RunSummary => snakeCased(run)

const recently = (dure: Dure, call: CallOptions): CallOptions & { readonly sinceMs: number } => ({
  ...call,
  sinceMs: contextOf(dure).runtime.clock.wallMs() - RECENT_MS,
})

async function countUnexpected(
  dure: Dure,
  saga: string,
  failed: number,
  call: CallOptions,
): Promise<Pick<SagaCounts, 'unexpected' | 'has_more_unexpected'>> {
  if (failed === 0) return { unexpected: 0, has_more_unexpected: false }
  const { runs, expected } = await unexpectedFailures(contextOf(dure), saga, recently(dure, call))
  if (expected === 0) return { unexpected: failed, has_more_unexpected: false }
  return { unexpected: runs.length, has_more_unexpected: failed > runs.length + expected }
}

export const sagaRoutes: readonly Route[] = [
  route({
    operationId: 'listSagas',
    method: 'GET',
    path: '/v1/sagas',
    tag,
    summary: 'Lists the sagas by name, with the number of runs that have not ended or have failed recently.',
    access: 'view',
    query: pageQuery.extend({ cursor: nameCursor }),
    response: sagaPage,
    async handle({ dure, query, call }) {
      const { items: only, next } = await takePage(
        sagaNames(dure[internal].context.store, call, query.cursor),
        query.limit,
        String,
      )
      if (only.length === 0) return { items: [], next }
      const context = contextOf(dure)
      const open = await countOpenSagas(context, call, only)
      const items: SagaCounts[] = []
      for (const name of only) {
        const failed = await countFailures(context, name, recently(dure, call))
        items.push({
          name,
          ...snakeCased(open.get(name) ?? NO_RUNS),
          paused: await isSagaPaused(dure[internal].context.store, name, call),
          failed,
          has_more_failed: await forgetsWithin(context, name, RECENT_MS, call),
          ...(await countUnexpected(dure, name, failed, call)),
          is_lower_bound: false,
        })
      }
      return { items, next }
    },
  }),
  route({
    operationId: 'startSaga',
    method: 'POST',
    path: '/v1/sagas/{saga}/runs',
    tag,
    summary: 'Starts a run of a saga, unless one with this id exists.',
    access: 'write',
    params: sagaParams,
    body: newRun,
    response: z.object({ id: z.string(), is_duplicate: z.boolean() }),
    async handle({ dure, params, body: { id, input, key, version }, call }) {
      const run = await remoteSaga(dure, params.saga, version).start(input, { id, key, ...call })
      return { id, is_duplicate: run.isDuplicate }
    },
  }),
  route({
    operationId: 'listSagaRuns',
    method: 'GET',
    path: '/v1/sagas/{saga}/runs',
    tag,
    summary: 'Lists the runs of a saga by id, including ended ones that are still kept.',
    access: 'read',
    params: sagaParams,
    query: pageQuery.extend({
      state: runState.optional(),
      key: runKey,
      newest_first: queryChoice.optional().meta({ description: 'Sorts by start time instead of by id.' }),
    }),
    response: runPage,
    async handle({ dure, params, query: { cursor, newest_first, ...filter }, call }) {
      const options = { ...filter, after: cursor, newestFirst: newest_first === 'true', ...call }
      const page = await readSagaPage(contextOf(dure), params.saga, options)
      return { items: page.sagas.map(summaryBodyOf), next: page.next ?? null }
    },
  }),
  route({
    operationId: 'listSagaFailures',
    method: 'GET',
    path: '/v1/sagas/{saga}/failures',
    tag,
    summary: 'Lists the runs that were compensated after an error in the last 24 hours, latest first.',
    access: 'read',
    params: sagaParams,
    query: pageQuery.pick({ limit: true }).extend({
      unexpected: queryChoice
        .optional()
        .meta({ description: 'Only those of the latest 20 whose error is not listed in `undoOn`.' }),
    }),
    response: runPage.pick({ items: true }),
    async handle({ dure, params: { saga }, query: { limit, unexpected }, call }) {
      const [context, options] = [contextOf(dure), recently(dure, call)]
      const runs =
        unexpected === 'true'
          ? (await unexpectedFailures(context, saga, options)).runs.slice(0, limit)
          : await recentFailures(context, saga, { ...options, limit })
      return { items: runs.map(summaryBodyOf) }
    },
  }),
  route({
    operationId: 'getSagaRun',
    method: 'GET',
    path: '/v1/sagas/{saga}/runs/{id}',
    tag,
    summary: 'Returns a run with its input, its steps, its progress and its result.',
    access: 'read',
    params: runParams,
    query: waitQuery.extend({
      results: queryChoice.optional().meta({ description: 'Includes the whole result of each step.' }),
    }),
    response: runDetails,
    problems: [404],
    async handle({ dure, params: { saga, id }, query, call }) {
      const read = () => readSaga(contextOf(dure), saga, id, { ...call, results: true })
      let run = await read()
      if (run !== undefined && run.endedAtMs === undefined && query.wait_ms) {
        await waitForEnd(remoteSaga(dure, saga).get(id), query.wait_ms, call.signal)
        run = await read()
      }
      if (run === undefined) throw unknownRun(saga, id)
      const pauseOf = await readPauses(dure[internal].context.store, saga, call)
      return {
        ...snakeCased(run),
        paused_by: await pauseOf(run),
        error_details: errorBodyOf(run.errorDetails),
        unreceived: run.unreceived?.map((each) => snakeCased(each)),
        steps: run.steps.map((each) => ({
          ...snakeCased(each),
          result: query.results === 'true' ? each.result : undefined,
          result_preview: previewOf(each.result),
          jobs: each.jobs && snakeCased(each.jobs),
          error_details: errorBodyOf(each.errorDetails),
        })),
      }
    },
  }),
  route({
    operationId: 'signalSagaRun',
    method: 'POST',
    path: '/v1/sagas/{saga}/runs/{id}/signal',
    tag,
    summary:
      'Sends a message to `steps.receive` or `steps.messages`. It is buffered until the run gets there.',
    description:
      'Responds with 404 if the run does not exist, and with 409 and the code `ended` if it has ended. With an `Idempotency-Key`, a repeated signal succeeds for 24 hours, even after the run has ended, and a different signal with that key gets 400.',
    access: 'write',
    params: runParams,
    body: signal,
    acceptsIdempotencyKey: true,
    response: z.object({ sent: z.literal(true) }),
    problems: [404, 409],
    async handle({ dure, user, params, body, call, idempotencyKey }) {
      const scope = ['signal', user, params.saga, params.id]
      // Deduplicate the request at the transaction level. The saga also deduplicates signals, but only until it ends,
      // so it would not recognize a later retry.
      await transactOnce<null>({ idempotencyKey, scope, body }, (key, record) =>
        dure.transact(
          (tx) => {
            sendInTransaction(contextOf(dure), tx, { ...params, ...body, idempotencyKey }, call)
            return record(null)
          },
          { idempotencyKey: key, ...call },
        ),
      )
      return { sent: true as const }
    },
  }),
  route({
    operationId: 'cancelSagaRun',
    method: 'POST',
    path: '/v1/sagas/{saga}/runs/{id}/cancel',
    tag,
    summary: 'Cancels a run and compensates its steps, even if it has completed.',
    access: 'write',
    params: runParams,
    body: z.strictObject({ reason: z.string().max(2_000).optional() }),
    response: changed,
    handle: async ({ dure, params, body, call }) => ({
      changed: await remoteSaga(dure, params.saga).get(params.id).cancel(body.reason, call),
    }),
  }),
  route({
    operationId: 'stopSagaRun',
    method: 'POST',
    path: '/v1/sagas/{saga}/runs/{id}/stop',
    tag,
    summary: 'Permanently ends a run, its children and its jobs, and compensates nothing.',
    description: 'If a worker is running it, the run is `stopped` once its aborted handlers have returned.',
    access: 'write',
    params: runParams,
    body: z.strictObject({ reason: z.string().max(2_000).optional() }),
    response: changed,
    handle: async ({ dure, params, body, call }) => ({
      changed: await remoteSaga(dure, params.saga).get(params.id).stop(body.reason, call),
    }),
  }),
]

const unknownRun = (saga: string, id: string): NotFound =>
  new NotFound(
    `the saga ${saga} has no run ${JSON.stringify(id)}: it was never started, or it ended longer ago than the saga's keepMs`,
  )
