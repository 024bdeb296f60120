import { setTimeout as sleep } from 'node:timers/promises'
import { serve } from '@hono/node-server'
import { open } from 'dure'
import { postgres } from 'dure/engines/postgres'
import { adminApp } from 'dure/hono'
import { Hono } from 'hono'
import { defineOrders, OutOfStock } from './orders.ts'

const { DATABASE_URL: url, PORT = '3000', CONSOLE_PORT = '3001' } = process.env
const dure = await open(url ? { engine: postgres({ url }) } : { directory: './data' })

// Stand-ins for your mail, payment and shipping services.
const { orders, fulfilment, place, work } = defineOrders(dure, {
  sendMail: async (text) => console.log(`mail: ${text}`),
  charge: async (cents) => console.log(`charged ${cents} cents`),
  refund: async () => console.log('refunded the charge'),
  async ship(item) {
    if (item === 'unicorn') throw new OutOfStock('there are no unicorns')
    console.log(`shipped ${item}`)
  },
})
await work()

const api = new Hono()
api.put('/orders/:id{[\\w-]{1,100}}', async (c) => {
  // A body that is not JSON gets the error below.
  const { item, cents } = Object(await c.req.json().catch(() => undefined))
  if (typeof item !== 'string' || item.length > 200 || !Number.isSafeInteger(cents) || cents <= 0)
    return c.json({ error: 'send JSON such as {"item":"tea","cents":450}' }, 400)
  const id = c.req.param('id')
  return c.json({ id }, (await place(id, { item, cents })) ? 201 : 200)
})
api.get('/orders/:id{[\\w-]{1,100}}', async (c) => {
  const id = c.req.param('id')
  const { value } = await orders.get(id)
  return value ? c.json({ ...value, state: (await fulfilment.get(id).state())?.state }) : c.notFound()
})

// The console has no sign-in, so it listens only on loopback, and answers only to local host names.
const isLocal = (address: string) => ['127.0.0.1', 'localhost'].includes(new URL(address).hostname)
const admin = new Hono().use('*', adminApp(dure, { authorize: (c) => isLocal(c.req.url) }))

const server = serve({ fetch: api.fetch, port: Number(PORT) }, ({ port }) =>
  console.log(`API      http://127.0.0.1:${port}`),
)
serve({ fetch: admin.fetch, port: Number(CONSOLE_PORT), hostname: '127.0.0.1' }, ({ port }) =>
  console.log(`console  http://127.0.0.1:${port}`),
)

// Graceful shutdown: requests get 5 seconds and handlers 20. Unfinished work then passes to the next process.
async function shutDown() {
  await Promise.race([new Promise((resolve) => server.close(resolve)), sleep(5_000)])
  await dure.close({ timeoutMs: 20_000 })
  process.exit()
}
// A terminal and npm may each send the signal.
let stopping: Promise<void> | undefined
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => (stopping ??= shutDown()))
