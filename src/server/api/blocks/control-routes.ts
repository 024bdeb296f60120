import * as z from 'zod'
import type { Dure } from '../../../app/dure.ts'
import { inspectKeys, isSagaPaused, type KeyState } from '../../../blocks/saga/inspect.ts'
import { internal } from '../../../foundation/internal.ts'
import { pageOf, pageQuery, queueParams } from '../schemas.ts'
import { contextOf, snakeCased } from './conversions.ts'
import { type Route, route } from './route.ts'
import { remoteSaga, sagaParams } from './saga-routes.ts'

// A key is never part of a path, which could not hold `..` or the longest keys.
const oneKey = z.strictObject({
  key: z.string().min(1).meta({ description: 'The key, such as a tenant.' }),
})
const limits = z.object({
  concurrency: z.int().min(1).optional(),
  per_second: z.number().min(1e-6, 'use a number above 0').optional(),
})
const pauseChange = z.object({ paused: z.boolean() })

const keySummary = z.object({
  key: z.string(),
  limits: limits.meta({ description: "The key's own limits. If this is empty, `perKey` applies." }),
  paused: z.boolean(),
  backlog: z.int().meta({ description: 'Waiting and delayed jobs, or the due runs of a saga.' }),
})
const keyPage = pageOf(keySummary)
const sagaDetails = z.object({ name: z.string(), paused: z.boolean() })

export type KeySummary = z.output<typeof keySummary>
export type KeyPage = z.output<typeof keyPage>
export type SagaDetails = z.output<typeof sagaDetails>

const summaryOf = ({ key, limits, isPaused, backlog }: KeyState): KeySummary => ({
  key,
  limits: snakeCased(limits),
  paused: isPaused,
  backlog,
})

const ACTIONS = ['pause', 'resume'] as const

function keyRoutes(kind: 'queue' | 'saga', params: z.ZodObject<Record<string, z.ZodString>>): Route[] {
  const [id, work] = kind === 'queue' ? ['QueueKey', 'jobs'] : ['SagaKey', 'runs']
  const path = `/v1/${kind}s/{${kind}}/keys` as const
  // Keys are application data, so `view` is not enough.
  const reading = { method: 'GET', tag: `${kind}s`, access: 'read', params } as const
  const operation = { ...reading, method: 'POST', access: 'operate' } as const
  const handleOf = (dure: Dure, names: Record<string, string>, key: string) =>
    (kind === 'queue' ? dure.queue(names.queue!) : remoteSaga(dure, names.saga!)).key(key)
  const summaries = {
    pause: `Pauses one key of a ${kind}: its ${work} wait until it is resumed.`,
    resume: `Resumes one key of a ${kind}. Its limits stay.`,
  }
  return [
    route({
      ...reading,
      operationId: `list${id}s`,
      path,
      summary: `Lists the keys of a ${kind} that are paused or have their own limits, the paused ones first.`,
      query: pageQuery,
      response: keyPage,
      async handle({ dure, params: names, query, call }) {
        const reader = inspectKeys(contextOf(dure), kind, names[kind]!)
        const { keys, next = null } = await reader.page({ ...query, ...call })
        return { items: keys.map(summaryOf), next }
      },
    }),
    route({
      ...reading,
      operationId: `get${id}`,
      path: `${path}/state`,
      summary: `Returns the limits, the pause and the backlog of one key of a ${kind}.`,
      query: oneKey,
      response: keySummary,
      async handle({ dure, params: names, query, call }) {
        return summaryOf(await inspectKeys(contextOf(dure), kind, names[kind]!).one(query.key, call))
      },
    }),
    ...ACTIONS.map((action) =>
      route({
        ...operation,
        operationId: `${action}${id}`,
        path: `${path}/${action}`,
        summary: summaries[action],
        body: oneKey,
        response: pauseChange,
        async handle({ dure, params: names, body, call }) {
          await handleOf(dure, names, body.key)[action](call)
          return { paused: action === 'pause' }
        },
      }),
    ),
    route({
      ...operation,
      operationId: `set${id}Limits`,
      path: `${path}/limits`,
      summary: `Gives one key of a ${kind} its own limits, or removes them.`,
      description:
        'They replace `perKey`, so a limit that is left out no longer applies to the key. Empty `limits` restore `perKey`.',
      body: oneKey.extend({ limits: limits.strict() }),
      response: z.object({ limits }),
      async handle({ dure, params: names, body: { key, limits }, call }) {
        const own = { concurrency: limits.concurrency, perSecond: limits.per_second }
        await handleOf(dure, names, key).setLimits(own, call)
        return { limits }
      },
    }),
  ]
}

/** The routes that pause a saga, and that pause or limit one key of a queue or a saga. */
export const controlRoutes: readonly Route[] = [
  ...keyRoutes('queue', queueParams),
  route({
    operationId: 'getSaga',
    method: 'GET',
    path: '/v1/sagas/{saga}',
    tag: 'sagas',
    summary: 'Returns whether a saga is paused.',
    access: 'view',
    params: sagaParams,
    response: sagaDetails,
    handle: async ({ dure, params: { saga }, call }) => ({
      name: saga,
      paused: await isSagaPaused(dure[internal].context.store, saga, call),
    }),
  }),
  ...ACTIONS.map((action) =>
    route({
      operationId: `${action}Saga`,
      method: 'POST',
      path: `/v1/sagas/{saga}/${action}`,
      tag: 'sagas',
      summary:
        action === 'pause'
          ? 'Pauses a saga: no run starts or resumes. New runs and messages are still accepted.'
          : 'Resumes a paused saga. Paused keys stay paused.',
      access: 'operate',
      params: sagaParams,
      response: pauseChange,
      async handle({ dure, params, call }) {
        await remoteSaga(dure, params.saga)[action](call)
        return { paused: action === 'pause' }
      },
    }),
  ),
  ...keyRoutes('saga', sagaParams),
]
