import { serve } from '@hono/node-server'
import {
  type AdminAuditRecord,
  type AdminDecision,
  type AdminOperation,
  type AdminOptions,
  type AdminStores,
  adminApp,
  type Holder,
  type IdempotentOptions,
  idempotent,
  participant,
  type RateLimitOptions,
  rateLimit,
  sessions,
} from 'dure/hono'
import { type Context, Hono } from 'hono'
import { addNote, audited, charge, dure, limiter, seats, state } from './application.ts'

const perCaller: IdempotentOptions<Context> = { callerOf: (c) => c.req.header('x-user') }
const perUser: RateLimitOptions<Context> = { key: (c) => c.req.header('x-user') }
const holder: Holder<{ seat: string }> = {
  try: (tx, { seat }) => tx.put(seats, seat, 'held'),
  confirm: (tx, { seat }) => tx.put(seats, seat, 'sold'),
  cancel: (tx, { seat }) => tx.delete(seats, seat),
}
const admin: AdminOptions<Context> = {
  authorize: (c, _operation: AdminOperation): AdminDecision => c.req.header('x-user') === 'staff' && { user: 'staff' },
  onAudit: ({ user }: AdminAuditRecord) => void audited.push(`${user}`),
}
export const adminOfStores = (stores: AdminStores) => adminApp(stores, admin)

const app = new Hono()
app.use('*', sessions(dure))
// Like a logger, this reads some bodies before Dure does.
app.post('*', async (c, next) => {
  if (c.req.path.startsWith('/tenants/')) await c.req.text()
  else if (c.req.header('x-user') === 'bob') await c.req.json()
  await next()
})
app.post('/charges', idempotent(dure, perCaller), async (c) => {
  const { amount } = await c.req.json<{ amount: number }>()
  return c.json(charge(amount), 201)
})
app.get('/search', rateLimit(limiter, perUser), (c) => c.text('found'))
app.post('/hold', participant(dure, holder))
app.post('/notes', async (c) => {
  await addNote((await c.req.json<{ text: string }>()).text)
  return c.text('added')
})
app.get('/state', async (c) => c.json(await state()))
app.use('/admin/*', adminApp(dure, admin))
app.route('/tenants/:tenant', new Hono().use('/admin/*', adminApp(dure, admin)))

serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1' }, ({ port }) => {
  console.log(`listening on http://127.0.0.1:${port}`)
})
