/** One process of the shop: `node bin/run.js examples/shop/service.ts payment --port 9003 --connect 127.0.0.1:7001`. */
import { once } from 'node:events'
import { parseArgs } from 'node:util'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { idempotent } from '../../src/entries/hono.ts' // 'dure/hono'
import { sendTraces } from '../../src/entries/index.ts' // 'dure'
import { kafka } from '../../src/entries/kafka.ts' // 'dure/engines/kafka'
import { historyService } from './history-service.ts'
import { orderService } from './order-service.ts'
import { paymentService } from './payment-service.ts'
import { sendTracesBySdk } from './sdk-traces.ts'
import { openAt } from './store.ts'
import { userService } from './user-service.ts'

const services = new Map([
  ['user', userService],
  ['order', orderService],
  ['payment', paymentService],
  ['history', historyService],
])

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    port: { type: 'string', default: '0' },
    /** Cluster addresses, or a PostgreSQL URL. */
    connect: { type: 'string', multiple: true, default: ['127.0.0.1:7001'] },
    /** Kafka brokers for the topics. By default the topics are stored in Dure. */
    kafka: { type: 'string', multiple: true },
    /** The trace endpoint, such as `http://127.0.0.1:8080/v1/traces` on a node of `dure up`. */
    traces: { type: 'string' },
    /** OpenTelemetry's SDK records the spans. */
    sdk: { type: 'boolean' },
  },
})
const [name = ''] = positionals
const start = services.get(name)
if (start === undefined)
  throw new Error(`there is no service "${name}": choose ${[...services.keys()].join(' or ')}`)

const events = values.kafka && kafka({ brokers: values.kafka })
if (values.traces !== undefined) {
  if (values.sdk) sendTracesBySdk(name, values.traces)
  else sendTraces({ service: name, url: values.traces })
}
const dure = await openAt(values.connect, { ...(events && { events }), tracing: values.traces !== undefined })
const { app: ofService, subscriptions } = await start(dure)
// Continues the caller's trace while the request is handled.
const app = new Hono().use(idempotent(dure)).route('/', ofService)
const server = serve({ fetch: app.fetch, port: Number(values.port), hostname: '127.0.0.1' }, ({ port }) => {
  if (process.send) process.send({ port })
  else console.log(`the ${name} service is at http://127.0.0.1:${port}`)
})

// Exits with the parent process, or on request. On request, it first hands over its events.
await Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT'), once(process, 'disconnect')])
server.close()
await Promise.all(subscriptions.map((subscription) => subscription[Symbol.asyncDispose]()))
await dure.close()
process.exit()
