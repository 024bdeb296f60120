import type { Hono } from 'hono'
import { apiRouter } from '../api/blocks/api-router.ts'
import type { RouteDependencies } from '../api/dependencies.ts'
import { describeChange, detailsOf, operationOf } from '../api/operation.ts'
import { requireMigrated } from '../api/require-migrated.ts'
import type { NodeEnv } from '../transport/environment.ts'
import type { NodeClients } from './node-clients.ts'

/**
 * Serves the HTTP API for queues, topics and the other building blocks on a node. Requests normally use a store that
 * enforces the user's roles and rate limits. A viewer's requests to `view` routes use an unrestricted store instead,
 * because viewers may see all statistics but have no permission to read the underlying keys.
 */
export function blockRoutes(dependencies: RouteDependencies, clients: NodeClients): Hono<NodeEnv> {
  const { store, overview = store, isViewer, refusal, noted, stopping } = dependencies
  return apiRouter({
    stopping,
    overview: () => clients.of(overview),
    async dureFor({ access }) {
      await requireMigrated(dependencies)
      if (access !== 'view' || isViewer?.() !== true) return clients.of(store)
      // Call `refusal` to count the request against the user's rate limit, because the unrestricted `overview` store
      // would not count it.
      const reason = refusal?.('view')
      if (reason !== undefined) throw reason
      return clients.of(overview)
    },
    guard: ({ operationId, access }) => {
      if (access !== 'operate' || noted === undefined) return undefined
      return async (c, next) => {
        const operation = operationOf(operationId, access, c)
        await next()
        // Write no audit record for a 4xx response: nothing has changed, and the store itself audits refused requests.
        const { status } = c.res
        if (status >= 400 && status < 500) return
        noted(`${describeChange(operation, detailsOf(c))}${status >= 500 ? ` (status ${status})` : ''}`)
      }
    },
  })
}
