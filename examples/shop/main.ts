/** Runs the whole shop: a short tour with `npm run example:shop`, or live with `npm start`. See the README. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { z } from 'zod'
import { parseDatabases } from './common/databases.ts'
import type { ServiceName } from './common/service.ts'
import { isPostgresUrl } from './common/store.ts'
import { announce, withoutPassword } from './demo/announce.ts'
import { LocalCluster } from './demo/local-cluster.ts'
import { isLanguage, localLanguage, Narrator } from './demo/narrator.ts'
import { requireKafka } from './demo/require-kafka.ts'
import { runLive } from './demo/run-live.ts'
import { startKafka } from './demo/start-kafka.ts'
import { startShop } from './demo/start-shop.ts'
import { tour } from './demo/tour.ts'

const options = {
  /** Stores the topics in Kafka: at the addresses that follow, or in a broker that is started. */
  kafka: { type: 'boolean', default: false },
  /** The port of the broker that is started. By default, a free one. */
  'broker-port': { type: 'string' },
  /** Uses PostgreSQL instead of a cluster: at the URL that follows, or in a temporary server. */
  postgres: { type: 'boolean', default: false },
  /** Gives a service its own PostgreSQL: `payment=URL`, or `payment` for a temporary server. */
  database: { type: 'string', multiple: true },
  /** Like `--live`, but the services run elsewhere, as in `compose.yaml`. */
  'storefront-only': { type: 'boolean', default: false },
  /** The name or address at which the page is served. By default, loopback. */
  host: { type: 'string' },
  /** The page's address to print, if browsers reach it through a published port of a container. */
  'public-url': { type: 'string' },
  /** The dashboard to which the page links. By default, that of `dure up`, or one that the shop serves. */
  'dashboard-url': { type: 'string' },
  /** Keeps the shop open after the tour, until Ctrl-C. */
  stay: { type: 'boolean', default: false },
  /** Like `--stay`, without the tour. */
  live: { type: 'boolean', default: false },
  /** The page's port. The services take the next four. */
  port: { type: 'string' },
  /** Puts the page where it is beside `dure up` with this base port. `--port` overrides it. */
  'base-port': { type: 'string' },
  /** Removes the fault controls and the product form, and allows no faults from `dure chaos`. */
  'read-only': { type: 'boolean', default: false },
  /** How the tour stops the payment service. With SIGTERM, the service first hands over its work. */
  signal: { type: 'string', default: 'SIGKILL' },
  /** The language of the tour: `en` or `ko`. By default, that of the locale. */
  language: { type: 'string' },
} as const

/** `dure up -- PROGRAM` sets these variables. */
const { DURE_CONNECT, DURE_HTTP, DURE_DIRECTORY, DURE_DASHBOARD, DURE_BASE_PORT = '8080' } = process.env
const PAGE_AFTER_BASE_PORT = 20
const PAGE_PORT_MAX = 65_530
const EXIT_USAGE = 64

const cleanup = new AsyncDisposableStack()
const interrupted = new Promise((resolve) => {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, resolve)
})
// `dure up` says this itself.
if (DURE_DIRECTORY === undefined) process.once('SIGINT', () => console.error('\nstopping …'))
try {
  await Promise.race([run(), interrupted])
} catch (error) {
  console.error(`shop: ${(error as Error).message}`)
  process.exitCode = 1
}
await cleanup.disposeAsync()
process.exit()

async function run(): Promise<void> {
  const { values, positionals } = parseFlags()
  const { language = localLanguage() } = values
  if (!isLanguage(language)) exitWithUsage(`--language is ${language}: use en or ko`)
  const stray = positionals.find((address) => !(isPostgresUrl(address) ? values.postgres : values.kafka))
  if (stray !== undefined) throw new Error('an address needs --kafka HOST:PORT or --postgres postgres://…')
  const wanted = parseDatabases(values.database)
  if (wanted.size > 0 && !(values.postgres && values.kafka))
    throw new Error('--database needs --postgres for the service registry, and --kafka for the events')
  const { host, 'storefront-only': storefrontOnly, 'read-only': readOnly } = values
  const isLive = values.live || storefrontOnly
  const staysOpen = isLive || values.stay
  const port = pagePort(values.port, values['base-port'] ?? (staysOpen ? DURE_BASE_PORT : undefined))
  const brokerPort = values['broker-port'] === undefined ? undefined : Number(values['broker-port'])
  if (brokerPort !== undefined && !z.int().min(1).max(65_535).safeParse(brokerPort).success)
    throw new Error(`--broker-port is ${values['broker-port']}: use a number from 1 to 65535`)
  const kafka = positionals.filter((address) => !isPostgresUrl(address)).flatMap((list) => list.split(','))
  // In Compose, the broker may start long after the storefront.
  if (values.kafka && !(storefrontOnly && kafka.length > 0)) await requireKafka(kafka)

  const cluster =
    !values.postgres && DURE_DIRECTORY && DURE_HTTP ? new LocalCluster(DURE_DIRECTORY, DURE_HTTP) : undefined
  const givenUrl = positionals.find(isPostgresUrl)
  const connect = values.postgres ? [await postgresAt(givenUrl)] : await clusterAt(DURE_CONNECT)
  const databases = new Map<ServiceName, string>()
  for (const [name, url] of wanted) databases.set(name, await postgresAt(url))
  if (values.kafka && kafka.length === 0) {
    const directory = join(cluster?.directory ?? temporaryDirectory(), 'kafka')
    kafka.push(cleanup.use(await startKafka(directory, brokerPort)).address)
  }
  if (values.kafka) console.error(`The shop's topics are in Kafka at ${kafka}.`)

  const { 'public-url': publicUrl, 'dashboard-url': dashboardUrl = cluster && DURE_DASHBOARD } = values
  const allowsChaos = staysOpen && !readOnly && !storefrontOnly
  const shop = await startShop(
    {
      store: { connect, kafka },
      databases,
      storefrontOnly,
      host,
      port,
      publicUrl,
      cluster,
      dashboardUrl,
      readOnly,
      allowsChaos,
    },
    cleanup,
  )
  const narrator = new Narrator(language)
  if (!isLive) await tour(shop, values.signal as NodeJS.Signals, narrator)
  if (!staysOpen) return console.log(`\n${narrator.text.farewell}`)
  cleanup.use(runLive(shop))
  // The password of a temporary server is printed, because there is no other way to learn it.
  const postgresUrl = givenUrl === undefined ? connect.find(isPostgresUrl) : withoutPassword(givenUrl)
  announce(shop, { directory: cluster?.directory, postgresUrl })
  await interrupted
}

function parseFlags() {
  try {
    return parseArgs({ options, allowPositionals: true })
  } catch (error) {
    const [problem] = (error as Error).message.split(/\.\s/)
    return exitWithUsage(`${problem}: examples/shop/main.ts lists the options`)
  }
}

function exitWithUsage(message: string): never {
  console.error(`shop: ${message}`)
  process.exit(EXIT_USAGE)
}

function pagePort(port: string | undefined, basePort: string | undefined): number {
  if (port !== undefined) return parsePort('--port', port, 0, PAGE_PORT_MAX)
  if (basePort === undefined) return 0
  return parsePort('--base-port', basePort, 1, PAGE_PORT_MAX - PAGE_AFTER_BASE_PORT) + PAGE_AFTER_BASE_PORT
}

function parsePort(flag: string, text: string, min: number, max: number): number {
  const { data: port } = z.coerce.number().int().min(min).max(max).safeParse(text)
  if (port === undefined) throw new Error(`${flag} is ${text}: use a number from ${min} to ${max}`)
  return port
}

async function postgresAt(url: string | undefined): Promise<string> {
  if (url !== undefined) return url
  const { testPostgres } = await import('dure/testing')
  return cleanup.use(await testPostgres()).urls[0]!
}

async function clusterAt(addresses: string | undefined): Promise<readonly string[]> {
  if (addresses !== undefined) return addresses.split(',')
  const { testCluster } = await import('dure/testing')
  return cleanup.use(await testCluster({ nodes: 1 })).addresses
}

function temporaryDirectory(): string {
  return cleanup.adopt(mkdtempSync(join(tmpdir(), 'dure-shop-')), (path) => rmSync(path, { recursive: true }))
}
