import { setTimeout as sleep } from 'node:timers/promises'
import { serve } from '@hono/node-server'
import { open } from 'dure'
import { postgres } from 'dure/engines/postgres'
import { adminApp } from 'dure/hono'
import { Hono } from 'hono'
import { basicAuth } from 'hono/basic-auth'
import { defineOrders, OutOfStock } from './orders.ts'

const { DATABASE_URL: url, API_HOST = '127.0.0.1', PORT = '3000', CONSOLE_PORT = '3001' } = process.env
const isDev = process.argv.includes('--dev')
// A host may replace its disk at each deploy, and a second instance would not see the orders in it.
if (!url && process.env.NODE_ENV === 'production')
  throw new Error('NODE_ENV is production, but DATABASE_URL is not set: set it to your PostgreSQL database')
const dure = await open(url ? { engine: postgres({ url }) } : { directory: './data' })
console.log(`store    ${url ? 'PostgreSQL' : './data'}`)

// Stand-ins for your mail, payment and shipping services.
const shop = defineOrders(dure, {
  sendMail: async (text) => console.log(`mail: ${text}`),
  charge: async (cents) => console.log(`charged ${cents} cents`),
  refund: async () => console.log('refunded the charge'),
  async ship(item) {
    if (item === 'unicorn') throw new OutOfStock('there are no unicorns')
    console.log(`shipped ${item}`)
  },
})
await shop.work()

const app = new Hono()
app.onError((error, c) => {
  console.error(error)
  // An order may have been stored without a response. Repeating its request is safe.
  const isOutage = 'code' in error && (error.code === 'unavailable' || error.code === 'timeout')
  return isOutage
    ? c.json({ error: 'the store is unavailable: repeat this request' }, 503)
    : c.body(null, 500)
})
app.get('/', (c) => {
  const order = new URL('/orders/o-1', c.req.url)
  return c.text(`Place an order:\n\ncurl -X PUT ${order} -d '{"item":"tea","cents":450}'\ncurl ${order}\n`)
})
app.get('/readyz', async (c) => c.body(null, (await dure.health()).isHealthy ? 200 : 503))
app.put('/orders/:id{[\\w-]{1,100}}', async (c) => {
  // A body that is not JSON gets the error below.
  const { item, cents } = Object(await c.req.json().catch(() => undefined))
  if (typeof item !== 'string' || item.length > 200 || !Number.isSafeInteger(cents) || cents <= 0)
    return c.json({ error: 'send JSON such as {"item":"tea","cents":450}' }, 400)
  const id = c.req.param('id')
  const outcome = await shop.place(id, { item, cents })
  if (outcome === 'conflict') return c.json({ error: `${id} is a different order: use a new id` }, 409)
  return c.json({ id }, outcome === 'placed' ? 201 : 200)
})
app.get('/orders/:id{[\\w-]{1,100}}', async (c) => {
  const id = c.req.param('id')
  const { value } = await shop.orders.get(id)
  return value ? c.json({ ...value, state: (await shop.fulfilment.get(id).state())?.state }) : c.notFound()
})

// The console shows and changes all data, and every user of this machine can reach its port, so it has a password.
const consolePassword = process.env.CONSOLE_PASSWORD || crypto.randomUUID()
const admin = new Hono()
  .use('*', basicAuth({ username: 'admin', password: consolePassword }))
  .use('*', adminApp(dure, { authorize: () => ({ user: 'admin' }) }))
// The printed address signs you in. A password that you set for production stays out of the log.
const consoleLogin =
  process.env.CONSOLE_PASSWORD && !isDev ? '' : `admin:${encodeURIComponent(consolePassword)}@`

const server = serve(
  { fetch: app.fetch, port: Number(PORT), hostname: API_HOST },
  ({ address, family, port }) =>
    console.log(`API      http://${family === 'IPv6' ? `[${address}]` : address}:${port}`),
)
serve({ fetch: admin.fetch, port: Number(CONSOLE_PORT), hostname: '127.0.0.1' }, ({ port }) =>
  console.log(`console  http://${consoleLogin}127.0.0.1:${port}`),
)

// Graceful shutdown: requests and then handlers get time to finish, and unfinished work passes to the next process.
// In development they get little, so that a reload is quick.
async function shutDown() {
  await Promise.race([new Promise((resolve) => server.close(resolve)), sleep(isDev ? 500 : 4_000)])
  await dure.close(isDev ? { timeoutMs: 500 } : {})
  process.exit()
}
// A terminal and npm may each send the signal.
let stopping: Promise<void> | undefined
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => (stopping ??= shutDown()))

// Paste examples from the handbook here.
