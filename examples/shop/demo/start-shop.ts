import { randomUUID } from 'node:crypto'
import { type Dure, sendTraces } from 'dure'
import { adminApp } from 'dure/hono'
import { Audit, type AuditReport } from '../audit/audit.ts'
import { listen, newApp, servedAs } from '../common/http.ts'
import { type JsonClient, jsonClient } from '../common/json-client.ts'
import { retryDuringOutage } from '../common/outage.ts'
import { type ServiceName, serviceNames } from '../common/service.ts'
import { KEEP_MS } from '../common/settings.ts'
import { isPostgresUrl, lineLogger, openStore, type StoreOptions } from '../common/store.ts'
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
  /** The URLs of the services that have their own database. `store` has the registry, and the data of the others. */
  readonly databases?: ReadonlyMap<ServiceName, string>
  /** Starts no services, because they run elsewhere. */
  readonly storefrontOnly?: boolean
  /** Where the page is served. By default, on loopback. */
  readonly host?: string | undefined
  /** The page's port. The services take the next four. With 0, all take free ports. */
  readonly port: number
  /** Where browsers find the page, if not at `host` and `port`. */
  readonly publicUrl?: string | undefined
  readonly cluster: LocalCluster | undefined
  /** Without one, the shop serves the dashboard itself. */
  readonly dashboardUrl: string | undefined
  readonly readOnly: boolean
  /** Lets `dure chaos` inject faults into the services. It takes one more process for each. */
  readonly allowsChaos?: boolean
}

export interface Shop {
  readonly url: string
  readonly dashboardUrl: string
  /** The dashboard of each service that has its own database. */
  readonly ownDashboardUrls: ReadonlyMap<ServiceName, string>
  readonly dure: Dure
  /** Calls the gateway. */
  readonly api: JsonClient
  readonly audit: () => Promise<AuditReport>
  readonly services: readonly ServiceProcess[]
  readonly log: RecentLog
  readonly isPageOpen: () => boolean
  /** The flag with which `dure chaos` finds the services, if they allow it. */
  readonly chaosStore: string | undefined
}

/** A hidden tab does not poll, so it counts as open for long enough to look at the dashboard. */
const PAGE_OPEN_MS = 2 * 60_000

const dashboardPath = (name: ServiceName): string => `/dashboards/${name}/`

/** Starts the storefront in this process, and each service in its own. `cleanup` stops them, even while they start. */
export async function startShop(options: ShopOptions, cleanup: AsyncDisposableStack): Promise<Shop> {
  const { store, port, host, cluster, readOnly, dashboardUrl = '/dashboard/' } = options
  const hasTraces = cluster !== undefined
  const log = new RecentLog()

  async function openAt(connect: readonly string[]): Promise<Dure> {
    const dure = await openStore({ ...store, connect }, { tracing: hasTraces, logger: lineLogger(log.write) })
    cleanup.defer(() => dure.close({ timeoutMs: 0 }))
    // Reports a wrong address now. The services would wait for the store indefinitely.
    await dure.cursor({ timeoutMs: 15_000 })
    return dure
  }
  const dure = await openAt(store.connect)
  // Only the audit and the dashboards use these.
  const own = new Map<ServiceName, Dure>()
  for (const [name, url] of options.databases ?? []) own.set(name, await openAt([url]))
  const sagasUrl = own.has('order') ? dashboardPath('order') : dashboardUrl

  const auditor = new Audit(dure, own)
  const audit = () => auditor.check()
  const api = gateway(dure, auditor)
  const catalogue = jsonClient(dure.service('catalogue').fetch)
  const probe = () => probeFeatures(dure)
  const token = readOnly ? undefined : randomUUID()
  const services: ServiceProcess[] = []
  let polledAtMs = -Infinity
  const app = newApp()
    .use(servedAs(host), sameOriginOnly)
    .get('/demo/*', (_c, next) => {
      polledAtMs = performance.now()
      return next()
    })
    .route(
      '/',
      pageRoutes({ dashboardUrl, sagasUrl, hasTraces, token, orderSaga: ORDER_SAGA, keepMs: KEEP_MS }),
    )
    .route('/', api)
    .route('/demo', controls({ services, cluster, log, token, audit, probe, catalogue }))
  const admin = { authorize: () => true, readOnly }
  if (options.dashboardUrl === undefined) app.use('/dashboard/*', adminApp(dure, admin))
  for (const [name, client] of own) app.use(`${dashboardPath(name)}*`, adminApp(client, admin))
  const { server, url } = await listen(app, port, host)
  cleanup.defer(() => server.close().closeAllConnections())

  const traces = hasTraces ? `${url}/demo/v1/traces` : undefined
  // Sends its last spans after the services have stopped, and before the server that forwards them closes.
  if (traces) cleanup.use(sendTraces({ service: 'storefront', url: traces }))
  const chaosStore = options.allowsChaos ? storeFlag(store) : undefined
  for (const [i, name] of options.storefrontOnly ? [] : serviceNames.entries()) {
    const args = argumentsOf(name, options, traces)
    services.push(
      new ServiceProcess(name, { args, port: port === 0 ? 0 : port + 1 + i, log: log.write, chaosStore }),
    )
  }
  cleanup.defer(async () => {
    // Its running steps need the other services.
    await services.find(({ name }) => name === 'order')?.stop()
    await Promise.all(services.map((service) => service.stop()))
  })
  await Promise.all(services.map((service) => service.start()))
  await retryDuringOutage(() => addSampleProducts(catalogue), log.write)

  const { publicUrl = url } = options
  return {
    url: publicUrl,
    dashboardUrl: new URL(dashboardUrl, publicUrl).href,
    ownDashboardUrls: new Map(Array.from(own.keys(), (name) => [name, publicUrl + dashboardPath(name)])),
    dure,
    api: jsonClient(api.request),
    audit,
    services,
    log,
    isPageOpen: () => performance.now() - polledAtMs < PAGE_OPEN_MS,
    chaosStore,
  }
}

const storeFlag = ({ connect }: StoreOptions): string =>
  `${isPostgresUrl(connect[0]) ? '--postgres' : '--connect'}=${connect}`

function argumentsOf(
  name: ServiceName,
  { store, databases }: ShopOptions,
  traces: string | undefined,
): string[] {
  const flags = {
    connect: databases?.get(name) ?? store.connect,
    // A service in the shared database gets it too, because its events also have readers in other databases.
    registry: databases?.size ? store.connect : [],
    kafka: store.kafka ?? [],
    traces: traces ?? [],
  }
  return Object.entries(flags).flatMap(([flag, values]) =>
    [values].flat().map((value) => `--${flag}=${value}`),
  )
}
