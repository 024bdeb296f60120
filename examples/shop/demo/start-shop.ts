import { randomUUID } from 'node:crypto'
import { type Dure, sendTraces } from 'dure'
import { adminApp } from 'dure/hono'
import { Audit, type AuditReport } from '../audit/audit.ts'
import { listen, loopbackOnly, newApp } from '../common/http.ts'
import { type JsonClient, jsonClient } from '../common/json-client.ts'
import { retryDuringOutage } from '../common/outage.ts'
import { serviceNames } from '../common/service.ts'
import { KEEP_MS } from '../common/settings.ts'
import { lineLogger, openStore, type StoreOptions } from '../common/store.ts'
import { ORDER_SAGA } from '../order/order-saga.ts'
import { gateway } from '../storefront/gateway.ts'
import { pageRoutes, sameOriginOnly } from '../storefront/page-routes.ts'
import { controls } from './controls.ts'
import type { LocalCluster } from './local-cluster.ts'
import { probeFeatures } from './probes.ts'
import { RecentLog } from './recent-log.ts'
import { addSampleProducts } from './sample-data.ts'
import { ServiceProcess } from './service-process.ts'

export interface ShopOptions {
  readonly store: StoreOptions
  /** The page's port. The services take the next four. With 0, all take free ports. */
  readonly port: number
  readonly cluster: LocalCluster | undefined
  /** Without one, the shop serves the dashboard itself. */
  readonly dashboardUrl: string | undefined
  readonly readOnly: boolean
}

export interface Shop {
  readonly url: string
  readonly dashboardUrl: string
  readonly dure: Dure
  /** Calls the gateway. */
  readonly api: JsonClient
  readonly audit: () => Promise<AuditReport>
  readonly services: readonly ServiceProcess[]
  readonly log: RecentLog
}

/** Starts the storefront in this process, and each service in its own. `cleanup` stops them, even while they start. */
export async function startShop(options: ShopOptions, cleanup: AsyncDisposableStack): Promise<Shop> {
  const { store, port, cluster, readOnly, dashboardUrl = '/dashboard/' } = options
  const hasTraces = cluster !== undefined
  const log = new RecentLog()
  const dure = await openStore(store, { tracing: hasTraces, logger: lineLogger(log.write) })
  cleanup.defer(() => dure.close({ timeoutMs: 0 }))
  // Reports a wrong address now. The services would wait for the store indefinitely.
  await dure.cursor({ timeoutMs: 15_000 })

  const auditor = new Audit(dure)
  const audit = () => auditor.check()
  const api = gateway(dure, auditor)
  const catalogue = jsonClient(dure.service('catalogue').fetch)
  const probe = () => probeFeatures(dure)
  const token = readOnly ? undefined : randomUUID()
  const services: ServiceProcess[] = []
  const app = newApp()
    .use(loopbackOnly, sameOriginOnly)
    .route('/', pageRoutes({ dashboardUrl, hasTraces, token, orderSaga: ORDER_SAGA, keepMs: KEEP_MS }))
    .route('/', api)
    .route('/demo', controls({ services, cluster, log, token, audit, probe, catalogue }))
  if (options.dashboardUrl === undefined)
    app.use('/dashboard/*', adminApp(dure, { authorize: () => true, readOnly }))
  const { server, url } = await listen(app, port)
  cleanup.defer(() => server.close().closeAllConnections())

  const args = store.connect.map((address) => `--connect=${address}`)
  for (const broker of store.kafka ?? []) args.push(`--kafka=${broker}`)
  if (hasTraces) {
    // Sends its last spans after the services have stopped, and before the server that forwards them closes.
    cleanup.use(sendTraces({ service: 'storefront', url: `${url}/demo/v1/traces` }))
    args.push(`--traces=${url}/demo/v1/traces`)
  }
  for (const [i, name] of serviceNames.entries())
    services.push(new ServiceProcess(name, { args, port: port === 0 ? 0 : port + 1 + i, log: log.write }))
  cleanup.defer(async () => {
    // Its running steps need the other services.
    await services.find(({ name }) => name === 'order')!.stop()
    await Promise.all(services.map((service) => service.stop()))
  })
  await Promise.all(services.map((service) => service.start()))
  await retryDuringOutage(() => addSampleProducts(catalogue), log.write)

  return {
    url,
    dashboardUrl: new URL(dashboardUrl, url).href,
    dure,
    api: jsonClient(api.request),
    audit,
    services,
    log,
  }
}
