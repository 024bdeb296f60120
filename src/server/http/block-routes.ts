import type { Hono } from 'hono'
import { apiRouter } from '../api/api-router.ts'
import { describeChange, detailsOf, operationOf } from '../api/operation.ts'
import type { RouteDependencies } from './environment.ts'
import type { NodeClients } from './node-clients.ts'

/**
 * The API of the blocks on a node. A user's requests run on that user's store, which enforces its roles and rate
 * limits. The only exception is the viewer role, which has no key permissions but may use every `view` route.
 */
export function blockRoutes(dependencies: RouteDependencies, clients: NodeClients): Hono {
  const { store, overview = store, isViewer, refusal, noted, stopping } = dependencies
  return apiRouter({
    stopping,
    overview: () => clients.of(overview),
    dureFor({ access }) {
      if (access !== 'view' || isViewer?.() !== true) return clients.of(store)
      // This counts the request against the user's rate limit, which the node's own store would not do.
      const reason = refusal?.('view')
      if (reason !== undefined) throw reason
      return clients.of(overview)
    },
    guard: ({ operationId, access }) => {
      if (access !== 'operate' || noted === undefined) return undefined
      return async (c, next) => {
        const operation = operationOf(operationId, access, c)
        await next()
        // After a 4xx nothing has changed, and the store itself audits a refusal.
        const { status } = c.res
        if (status >= 400 && status < 500) return
        noted(`${describeChange(operation, detailsOf(c))}${status >= 500 ? ` (status ${status})` : ''}`)
      }
    },
  })
}
