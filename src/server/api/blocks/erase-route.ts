import * as z from 'zod'
import { purgeRequest } from '../schemas.ts'
import { type Route, route } from './route.ts'

export const eraseRoute: Route = route({
  method: 'POST',
  tag: 'sagas',
  access: 'operate',
  operationId: 'erase',
  path: '/v1/erase',
  summary:
    'Stops and permanently deletes the runs, jobs and stored schedules of one key, in all sagas and queues.',
  description: 'Nothing is compensated. It is not atomic, so repeat it after an error.',
  body: purgeRequest.extend({
    wait_ms: z.int().min(0).max(300_000).optional().meta({
      description: 'How long to wait for running handlers to return (default 90,000).',
    }),
  }),
  response: z.object({ runs: z.int(), jobs: z.int(), schedules: z.int() }),
  handle: ({ dure, body, call }) => dure.erase({ key: body.key, waitMs: body.wait_ms, ...call }),
})
