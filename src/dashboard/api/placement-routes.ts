import { Hono } from 'hono'
import * as z from 'zod'
import type { MembersClient } from '../../cluster/client/members-client.ts'
import type { OnNode } from '../../server/http/environment.ts'
import { answerMethodNotAllowed } from '../../server/http/error-responses.ts'
import { parseQuery, writeQuery } from '../../server/http/parameters.ts'
import { SharedAnswers } from '../../server/http/response-cache.ts'
import type { KeyKeepers, Partitions, PrimaryCopies, Shares } from './placement-json.ts'

const PATH = '/v1/dashboard/placement'

export const placementQuery = z.strictObject({
  keyspace: writeQuery.shape.keyspace,
  ask: z
    .enum(['where', 'distribution'], 'use where or distribution')
    .meta({ description: 'As `dure keyspace where` and `dure keyspace distribution` tell.' }),
  key: z.string().default('').meta({ description: 'For `where`.' }),
})

export type AskKeyspace = MembersClient['keyspace']

const TIMEOUT_MS = 10_000
/** To know how much each node has, it counts its keys: the more there are, the less often they are counted. */
const [SHARED_MS, SHARED_MS_MAX] = [2_000, 10 * 60_000]

/** Which nodes keep what of a keyspace that was made with settings. */
export function placementRoutes(keyspace: AskKeyspace): Hono<OnNode> {
  const routes = new Hono<OnNode>()
  const answers = new SharedAnswers(SHARED_MS, SHARED_MS_MAX)
  routes.get(PATH, async (c) => {
    const { keyspace: name, ask, key } = parseQuery(c, placementQuery)
    const request = { ask, name, key, changes: '' }
    return c.json(
      await answers.get(JSON.stringify(request), () =>
        keyspace<KeyKeepers | Partitions | PrimaryCopies | Shares>(request, TIMEOUT_MS),
      ),
    )
  })
  routes.all(PATH, (c) => answerMethodNotAllowed(c, 'GET, HEAD'))
  return routes
}
