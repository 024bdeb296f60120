import type { Hono, MiddlewareHandler } from 'hono'
import { z } from 'zod'
import type { AuditReport } from '../audit/audit.ts'
import { Product } from '../catalogue/products.ts'
import { bodyOf, idOf, limitBody, newApp } from '../common/http.ts'
import type { JsonClient } from '../common/json-client.ts'
import { Refusal } from '../common/refusal.ts'
import { type ServiceName, serviceNames } from '../common/service.ts'
import { clusterFaults, type LocalCluster, type NodeView } from './local-cluster.ts'
import type { Probe } from './probes.ts'
import type { RecentLog } from './recent-log.ts'
import type { ProcessState, ServiceProcess } from './service-process.ts'

const Fault = z.discriminatedUnion('action', [
  z.object({ action: z.enum(['kill', 'start']), service: z.enum(serviceNames) }),
  z.object({ action: z.enum(clusterFaults) }),
])
export type Fault = z.infer<typeof Fault>

export interface Processes {
  readonly services: readonly { readonly name: ServiceName; readonly state: ProcessState }[]
  /** Empty unless the shop runs on the cluster of `dure up`. */
  readonly nodes: readonly NodeView[]
  readonly log: readonly string[]
}

export interface Controlled {
  readonly services: readonly ServiceProcess[]
  readonly cluster: LocalCluster | undefined
  readonly audit: () => Promise<AuditReport>
  readonly probe: () => Promise<Probe[]>
  readonly catalogue: JsonClient
  readonly log: RecentLog
  /** The secret that only the page receives. Without one, no fault and no change of a product is accepted. */
  readonly token: string | undefined
}

/** The routes with which the page observes and breaks the demo, and edits its products. A real shop has none of them. */
export function controls({ services, cluster, audit, probe, catalogue, log, token }: Controlled): Hono {
  const app = newApp()

  const pageOnly: MiddlewareHandler = (c, next) => {
    if (token === undefined) throw new Refusal('forbidden', 'the shop was started with --read-only')
    if (c.req.header('x-shop-token') !== token || c.req.header('origin') !== new URL(c.req.url).origin)
      throw new Refusal(
        'forbidden',
        'only the page of this shop may inject faults or edit products: reload it',
      )
    return next()
  }

  app.get('/audit', async (c) => c.json(await audit()))

  app.get('/features', async (c) => c.json(await probe()))

  app.get('/processes', async (c) =>
    c.json({
      nodes: (await cluster?.nodes()) ?? [],
      services: services.map(({ name, state }) => ({ name, state })),
      log: log.lines,
    } satisfies Processes),
  )

  app.put('/products/:category/:product', pageOnly, limitBody, async (c) => {
    const path = `/products/${idOf(c, 'category')}/${idOf(c, 'product')}`
    return c.json(await catalogue<Product>('PUT', path, await bodyOf(c, Product)))
  })

  app.post('/faults', pageOnly, limitBody, async (c) => {
    const fault = await bodyOf(c, Fault)
    if ('service' in fault) {
      const service = services.find(({ name }) => name === fault.service)!
      if (fault.action === 'kill') await service.stop('SIGKILL')
      // Not awaited, because a service cannot finish starting without a majority of the nodes.
      else service.start().catch((error: Error) => log.write(error.message))
    } else if (cluster === undefined) {
      throw new Refusal('conflict', 'the shop does not run on a local cluster: start it with npm start')
    } else await cluster.inject(fault.action)
    return c.json({})
  })

  if (cluster !== undefined)
    app.post('/v1/traces', async (c) =>
      cluster.forwardSpans(await c.req.arrayBuffer(), c.req.header('content-type') ?? ''),
    )

  return app
}
