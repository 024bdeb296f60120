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
    /** Of a cluster; or the URL of a PostgreSQL, which needs no cluster. */
    connect: { type: 'string', multiple: true, default: ['127.0.0.1:7001'] },
    /** Brokers that have the topics. Without them the topics are in Dure, too. */
    kafka: { type: 'string', multiple: true },
    /** Where spans go: `http://127.0.0.1:8080/v1/traces` is a node of `dure up`. */
    traces: { type: 'string' },
    /** OpenTelemetry's SDK records the spans. */
    sdk: { type: 'boolean' },
  },
})
const [name = ''] = positionals
const start = services.get(name)
if (start === undefined)
  throw new Error(`there is no service "${name}": name ${[...services.keys()].join(' or ')}`)

const events = values.kafka && kafka({ brokers: values.kafka })
if (values.traces !== undefined) {
  if (values.sdk) sendTracesBySdk(name, values.traces)
  else sendTraces({ service: name, url: values.traces })
}
const dure = await openAt(values.connect, { ...(events && { events }), tracing: values.traces !== undefined })
const { app: ofService, subscriptions } = await start(dure)
// Puts what is done for a request into the trace of whoever sent it.
const app = new Hono().use(idempotent(dure)).route('/', ofService)
const server = serve({ fetch: app.fetch, port: Number(values.port), hostname: '127.0.0.1' }, ({ port }) => {
  if (process.send) process.send({ port })
  else console.log(`the ${name} service is at http://127.0.0.1:${port}`)
})

// Ends with the program that started it, or when it is asked to: then it hands its events over first.
await Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT'), once(process, 'disconnect')])
server.close()
await Promise.all(subscriptions.map((subscription) => subscription[Symbol.asyncDispose]()))
await dure.close()
process.exit()
