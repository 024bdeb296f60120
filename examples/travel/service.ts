/** One process: `node scripts/run.js examples/travel/service.ts hotel --port 9001 --connect 127.0.0.1:7001`. */
import { once } from 'node:events'
import { parseArgs } from 'node:util'
import { serve } from '@hono/node-server'
import { sendTraces } from 'dure'
import { Hono } from 'hono'
import { bookingService } from './bookings.ts'
import { comparingAgency } from './comparison/agency.ts'
import { openAt } from './store.ts'
import { addressesOf, tripOf } from './trip.ts'
import { reactToEvents } from './trip-by-events.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    port: { type: 'string', default: '0' },
    connect: { type: 'string', multiple: true, default: ['127.0.0.1:7001'] },
    /** `env:NAME`, for the environment variable that holds a PostgreSQL URL. It replaces `connect`. */
    postgres: { type: 'string' },
    /** The trace endpoint, such as `http://127.0.0.1:8080/v1/traces` on a node of `dure up`. */
    traces: { type: 'string' },
  },
})
const [name = ''] = positionals
// The store of the tour ends with the parent process, so there is nothing to hand over.
process.once('disconnect', () => process.exit())
if (values.traces !== undefined) sendTraces({ service: name, url: values.traces })
const address =
  values.postgres === undefined
    ? values.connect.flatMap((list) => list.split(','))
    : [process.env[values.postgres.replace(/^env:/, '')]!]
const dure = await openAt(address)

const services = new Map<string, () => Hono | Promise<Hono>>([
  ['hotel', () => bookingService(dure, name, ({ guest }) => `a room for ${guest}`)],
  ['airline', () => bookingService(dure, name, ({ guest }) => `a seat for ${guest}`)],
  ['bank', () => bookingService(dure, name, ({ guest }) => `paid by ${guest}`)],
  // The agency has no routes: it only runs the trip sagas.
  ['agency', () => new Hono()],
  // Books by two-phase commit, TCC or a saga. Its store must be on the PostgreSQL server of the providers.
  ['comparing-agency', () => comparingAgency(dure, address[0]!)],
])
const start = services.get(name)
if (start === undefined)
  throw new Error(`there is no service "${name}": choose ${[...services.keys()].join(' or ')}`)

const working = name.endsWith('agency') ? [await tripOf(dure).work()] : await reactToEvents(dure, name)
const server = serve(
  { fetch: (await start()).fetch, port: Number(values.port), hostname: '127.0.0.1' },
  async ({ port }) => {
    await addressesOf(dure).put(name, `http://127.0.0.1:${port}`)
    if (process.send) process.send({ port })
    else console.log(`the ${name} is at http://127.0.0.1:${port}`)
  },
)

// On request, it hands over its sagas immediately.
await Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT')])
server.close()
await Promise.all(working.map((each) => each[Symbol.asyncDispose]()))
await dure.close()
process.exit()
