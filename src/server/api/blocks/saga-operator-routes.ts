import * as z from 'zod'
import { changed, purgeRequest } from '../schemas.ts'
import { type Route, route } from './route.ts'
import { remoteSaga, runKey, runParams, runState, sagaParams } from './saga-routes.ts'

const operation = { method: 'POST', tag: 'sagas', access: 'operate' } as const
const stepName = z.string().min(1).max(1_000)
const from = stepName
  .optional()
  .meta({ description: 'Also compensates and repeats this step and the later ones.' })
const acceptChanges = z.boolean().optional().meta({
  description:
    'Lets changed code fail a run, end it or begin a new wait before it is back where it had stopped.',
})

/** The routes with which an operator repairs and deletes runs. */
export const sagaOperatorRoutes: readonly Route[] = [
  route({
    ...operation,
    operationId: 'retrySagaRun',
    path: '/v1/sagas/{saga}/runs/{id}/retry',
    summary: 'Resumes a stuck run at its failed step.',
    params: runParams,
    body: z.strictObject({ from, accept_changes: acceptChanges }),
    response: changed,
    handle: async ({ dure, params, body, call }) => ({
      changed: await remoteSaga(dure, params.saga)
        .get(params.id)
        .retry({ from: body.from, acceptChanges: body.accept_changes, ...call }),
    }),
  }),
  route({
    ...operation,
    operationId: 'skipSagaStep',
    path: '/v1/sagas/{saga}/runs/{id}/skip',
    summary:
      'Completes a waiting step with a result, or marks it as compensated if the run is being compensated.',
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
    response: changed,
    handle: async ({ dure, params, call }) => ({
      changed: await remoteSaga(dure, params.saga).get(params.id).restart(call),
    }),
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
      accept_changes: acceptChanges,
      limit: z.int().min(1).optional().meta({ description: 'Maximum number of runs (default: all).' }),
    }),
    response: z.object({ retried: z.int() }),
    handle: async ({ dure, params, body: { accept_changes, ...body }, call }) => ({
      retried: await remoteSaga(dure, params.saga).retryMany({
        ...body,
        acceptChanges: accept_changes,
        ...call,
      }),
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
