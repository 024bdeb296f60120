import * as z from 'zod'
import { resetLimiterKey } from '../../../blocks/limiter/admin.ts'
import { internal } from '../../../foundation/internal.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { changed, resourceName } from '../schemas.ts'
import { snakeCased } from './conversions.ts'
import { type Route, route } from './route.ts'

const tag = 'limiters'
const limiterParams = z.strictObject({ limiter: resourceName('The name of the limiter.') })
const key = z.string().min(1).meta({ description: 'What is limited, such as the id of a user.' })

export const limiterRoutes: readonly Route[] = [
  route({
    operationId: 'takeFromLimiter',
    method: 'POST',
    path: '/v1/limiters/{limiter}/take',
    tag,
    summary: 'Takes units from the allowance of a key, if it has that many left.',
    description:
      'A call that exceeds the limit takes nothing, and responds with 200 and `is_allowed: false`.',
    access: 'write',
    params: limiterParams,
    body: z.strictObject({
      key,
      count: z.int().min(1).meta({ description: 'The units that a key may take in any period of `per_ms`.' }),
      per_ms: z.int().min(1).max(limits.ttlMsMax),
      cost: z
        .int()
        .min(0)
        .optional()
        .meta({ description: 'The units to take (default 1). With 0 it only reads `remaining`.' }),
    }),
    response: z.object({ is_allowed: z.boolean(), remaining: z.int(), retry_after_ms: z.number() }),
    async handle({ dure, params, body, call }) {
      const limiter = dure.limiter(params.limiter, { count: body.count, perMs: body.per_ms })
      return snakeCased(await limiter.take(body.key, { cost: body.cost, ...call }))
    },
  }),
  route({
    operationId: 'resetLimiter',
    method: 'POST',
    path: '/v1/limiters/{limiter}/reset',
    tag,
    summary: 'Gives a key its whole allowance back.',
    access: 'write',
    params: limiterParams,
    body: z.strictObject({ key }),
    response: changed,
    handle: async ({ dure, params, body, call }) => ({
      changed: await resetLimiterKey(dure[internal].context.store, params.limiter, body.key, call),
    }),
  }),
]
