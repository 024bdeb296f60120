import * as z from 'zod'
import { type Route, route } from './route.ts'
import { queueParams } from './schemas.ts'

const tag = 'queues'
const pauseState = z.object({ paused: z.boolean() })

export const queueRoutes: readonly Route[] = [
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
]
