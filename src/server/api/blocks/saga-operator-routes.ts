import * as z from 'zod'
import type { Dure } from '../../../app/dure.ts'
import { type RestartSelection, stepsInDoubt } from '../../../blocks/saga/steps-in-doubt.ts'
import { withoutUndefined } from '../../../foundation/without-undefined.ts'
import { changed, purgeRequest, queryNumber } from '../schemas.ts'
import { contextOf, snakeCased } from './conversions.ts'
import { type Route, route } from './route.ts'
import { remoteSaga, runKey, runParams, runState, sagaParams } from './saga-routes.ts'

const operation = { method: 'POST', tag: 'sagas', access: 'operate' } as const
const reading = { method: 'GET', tag: 'sagas', access: 'read' } as const
const stepName = z.string().min(1).max(1_000)
const from = stepName
  .optional()
  .meta({ description: 'Also compensates and repeats this step and the later ones.' })
const keepMessages = z.boolean().optional().meta({
  description:
    'Required if the steps that `from` repeats, or their children, have received messages: `true` delivers these again, and `false` drops them.',
})
const acceptChanges = z.boolean().optional().meta({
  description:
    'Lets changed code fail a run, end it or begin a new wait before it is back where it had stopped.',
})
const repeat = z
  .union(
    [z.literal('all'), z.array(z.string().min(1))],
    'use "all", or an array of step names, which may be empty',
  )
  .optional()
const REPEAT =
  'The uncompensated steps that start afresh, with a new key and without their earlier result. A step of a child is `call/step`.'
const REPEAT_FROM =
  'With `from`: the later steps that may run again although they were confirmed and have no undo. Otherwise the retry gets 400.'

/** Bounds the work of one request. */
const EXAMINED_RUNS_MAX = 1_000

const doubts = z.object({
  steps: z.array(
    z.object({
      name: z.string().meta({ description: 'The name that `repeat` takes.' }),
      unprotected_reason: z.string().optional().meta({
        description:
          'Why a restart cannot keep what the step has done. Unless `repeat` names the step, the restart is refused.',
      }),
    }),
  ),
  is_complete: z.boolean().meta({
    description:
      'False if steps may be missing, because there are more than 1,000 names or compensated runs.',
  }),
})
export type StepsInDoubt = z.output<typeof doubts>

async function readDoubts(dure: Dure, saga: string, selection: RestartSelection): Promise<StepsInDoubt> {
  const { steps, isComplete } = await stepsInDoubt(contextOf(dure), saga, selection)
  return { steps: steps.map((step) => snakeCased(step)), is_complete: isComplete }
}

/** The routes with which an operator repairs and deletes runs. */
export const sagaOperatorRoutes: readonly Route[] = [
  route({
    ...operation,
    operationId: 'retrySagaRun',
    path: '/v1/sagas/{saga}/runs/{id}/retry',
    summary: 'Resumes a stuck run at its failed step, or makes the next retry of that step now.',
    params: runParams,
    body: z.strictObject({
      from,
      keep_messages: keepMessages,
      repeat: repeat.meta({ description: REPEAT_FROM }),
      accept_changes: acceptChanges,
    }),
    response: changed,
    handle: async ({ dure, params, body, call }) => ({
      changed: await remoteSaga(dure, params.saga)
        .get(params.id)
        .retry({
          from: body.from,
          keepMessages: body.keep_messages,
          repeat: body.repeat,
          acceptChanges: body.accept_changes,
          ...call,
        }),
    }),
  }),
  route({
    ...operation,
    operationId: 'skipSagaStep',
    path: '/v1/sagas/{saga}/runs/{id}/skip',
    summary:
      'Completes a waiting step with a result, or skips its compensation if the run is being compensated.',
    params: runParams,
    body: z.strictObject({ step: stepName, result: z.unknown().optional() }),
    response: changed,
    handle: async ({ dure, params, body, call }) => ({
      changed: await remoteSaga(dure, params.saga).get(params.id).skip(body.step, body.result, call),
    }),
  }),
  route({
    ...operation,
    operationId: 'restartSagaRun',
    path: '/v1/sagas/{saga}/runs/{id}/restart',
    summary: 'Starts a compensated run again, with the same id, input, key and version.',
    params: runParams,
    body: z.strictObject({
      repeat: repeat.meta({
        description: `${REPEAT} A restart that may repeat the effect of another step gets 400.`,
      }),
    }),
    response: changed,
    handle: async ({ dure, params, body, call }) => ({
      changed: await remoteSaga(dure, params.saga)
        .get(params.id)
        .restart({ ...body, ...call }),
    }),
  }),
  route({
    ...reading,
    operationId: 'listSagaRunStepsInDoubt',
    path: '/v1/sagas/{saga}/runs/{id}/steps-in-doubt',
    summary: 'Lists the uncompensated steps of a compensated run, from which to choose `repeat`.',
    description: 'The list is empty if the run does not exist, or cannot be restarted.',
    params: runParams,
    response: doubts,
    handle: ({ dure, params: { saga, id }, call }) => readDoubts(dure, saga, { id, ...call }),
  }),
  route({
    ...reading,
    operationId: 'listSagaStepsInDoubt',
    path: '/v1/sagas/{saga}/steps-in-doubt',
    summary: 'Lists the uncompensated steps of the runs that a bulk restart selects, each name once.',
    params: sagaParams,
    query: z.strictObject({
      key: runKey,
      limit: queryNumber(
        1,
        Number.MAX_SAFE_INTEGER,
        'The `limit` of the restart (default: all runs).',
      ).optional(),
    }),
    response: doubts,
    handle: ({ dure, params, query, call }) =>
      readDoubts(dure, params.saga, { ...query, examinedMax: EXAMINED_RUNS_MAX, ...call }),
  }),
  route({
    ...operation,
    operationId: 'retrySagaRuns',
    path: '/v1/sagas/{saga}/retry',
    summary: 'Resumes all stuck runs, or restarts all compensated runs that were not cancelled.',
    description: 'It is not atomic: after an error, some runs may have been retried.',
    params: sagaParams,
    body: z.strictObject({
      state: z.enum(['stuck', 'undone']),
      key: runKey,
      from,
      keep_messages: keepMessages,
      accept_changes: acceptChanges,
      repeat: repeat.meta({ description: `${REPEAT} That applies to the state \`undone\`. ${REPEAT_FROM}` }),
      limit: z.int().min(1).optional().meta({ description: 'Maximum number of runs (default: all).' }),
    }),
    response: z.object({ retried: z.int() }),
    handle: async ({ dure, params, body: { keep_messages, accept_changes, ...body }, call }) => ({
      retried: await remoteSaga(dure, params.saga).retryMany(
        withoutUndefined({
          ...body,
          keepMessages: keep_messages,
          acceptChanges: accept_changes,
          ...call,
        }),
      ),
    }),
  }),
  route({
    ...operation,
    operationId: 'purgeSaga',
    path: '/v1/sagas/{saga}/purge',
    summary: 'Permanently deletes the ended runs of one key, with their children, jobs and results.',
    description: 'It is not atomic. Repeat it after an error, and once the runs in `kept` have ended.',
    params: sagaParams,
    body: purgeRequest,
    response: z.object({
      runs: z.int(),
      jobs: z.int(),
      kept: z.array(z.object({ id: z.string(), state: runState, reason: z.string() })).readonly(),
    }),
    handle: ({ dure, params, body, call }) => remoteSaga(dure, params.saga).purge({ ...body, ...call }),
  }),
]
