/** Runs one service: `node scripts/run.js examples/shop/service.ts payment --port 9003 --connect 127.0.0.1:7001`. */
import { parseArgs } from 'node:util'
import { sendTraces } from 'dure'
import { idempotent } from 'dure/hono'
import { limitBody, listen, newApp, servedAs } from './common/http.ts'
import { retryDuringOutage } from './common/outage.ts'
import { serviceNames } from './common/service.ts'
import { lineLogger, openStore } from './common/store.ts'
import { services } from './services.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    port: { type: 'string', default: '0' },
    /** The name or address at which the service listens, and is called. By default, loopback. */
    host: { type: 'string' },
    /** Cluster addresses, or a PostgreSQL URL. */
    connect: { type: 'string', multiple: true, default: ['127.0.0.1:7001'] },
    /** The store in which the services find each other, if `--connect` is this service's own. It needs `--kafka`. */
    registry: { type: 'string', multiple: true },
    /** Kafka brokers for the topics. By default the topics are stored in Dure. */
    kafka: { type: 'string', multiple: true },
    /** The trace endpoint, such as `http://127.0.0.1:8080/v1/traces` on a node of `dure up`. */
    traces: { type: 'string' },
    /** OpenTelemetry's SDK records the spans. */
    sdk: { type: 'boolean' },
    /** Exits when stdin closes, so that a service that the demo has started does not outlive it. */
    'exit-with-stdin': { type: 'boolean' },
  },
})
const name = serviceNames.find((each) => each === positionals[0])
if (name === undefined) {
  console.error(`there is no service "${positionals[0] ?? ''}": choose one of ${serviceNames.join(', ')}`)
  process.exit(64)
}

if (values['exit-with-stdin']) process.stdin.on('close', () => process.exit()).resume()

if (values.traces !== undefined) {
  if (values.sdk) (await import('./common/sdk-traces.ts')).sendTracesBySdk(name, values.traces)
  else sendTraces({ service: name, url: values.traces })
}
const options = { tracing: values.traces !== undefined, logger: lineLogger(console.error) }
const registry = values.registry && (await openStore({ connect: values.registry }, options))
const dure = await openStore(values, { ...options, registry })
const service = await retryDuringOutage(() => services[name](dure))

// `idempotent` also continues the caller's trace, and applies its deadline.
const deduplicate = idempotent(dure, { name, callerOf: () => 'shop' })
const app = newApp().use(servedAs(values.host), limitBody, deduplicate).route('/', service.app)
app.get('/health', async (c) => {
  const health = await dure.health()
  return c.json(health, health.connection.state === 'up' ? 200 : 503)
})
const { server, url } = await listen(app, Number(values.port), values.host)
await Promise.all(service.workers.map((start) => retryDuringOutage(start)))
const registration = await retryDuringOutage(() => dure.service(name).register({ url }))
console.log(`the ${name} service is at ${url}`)

await new Promise((resolve) => process.on('SIGTERM', resolve).on('SIGINT', resolve))
// First callers stop sending, then the requests in flight finish, and then the workers.
await registration[Symbol.asyncDispose]()
await new Promise((resolve) => server.close(resolve))
await dure.close()
await registry?.close()
process.exit()
