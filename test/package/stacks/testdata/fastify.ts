import {
  type AdminAuditRecord,
  type AdminDecision,
  type AdminOperation,
  type AdminOptions,
  type AdminStores,
  adminApp,
  type FastifyPlugin,
  type FastifyRequest,
  type Holder,
  type IdempotentOptions,
  idempotent,
  participant,
  type RateLimitOptions,
  rateLimit,
  sessions,
} from 'dure/fastify'
import { fastify } from 'fastify'
import { addNote, audited, charge, dure, limiter, seats, state } from './application.ts'

const userOf = (request: FastifyRequest) => request.headers['x-user'] as string | undefined
const perCaller: IdempotentOptions<FastifyRequest> = { callerOf: (request) => userOf(request) }
const perUser: RateLimitOptions<FastifyRequest> = { key: (request) => userOf(request) }
const holder: Holder<{ seat: string }> = {
  try: (tx, { seat }) => tx.put(seats, seat, 'held'),
  confirm: (tx, { seat }) => tx.put(seats, seat, 'sold'),
  cancel: (tx, { seat }) => tx.delete(seats, seat),
}
const admin: AdminOptions<FastifyRequest> = {
  authorize: (request, _operation: AdminOperation): AdminDecision => userOf(request) === 'staff' && { user: 'staff' },
  onAudit: ({ user }: AdminAuditRecord) => void audited.push(`${user}`),
}
export const adminOfStores = (stores: AdminStores) => adminApp(stores, admin)

const app = fastify()
const readYourWrites: FastifyPlugin = sessions(dure)
await app.register(readYourWrites)
await app.register(async (scope) => {
  await scope.register(idempotent(dure, perCaller))
  scope.post<{ Body: { amount: number } }>('/charges', async (request, reply) => {
    reply.code(201)
    return charge(request.body.amount)
  })
})
await app.register(async (scope) => {
  await scope.register(rateLimit(limiter, perUser))
  scope.get('/search', async () => 'found')
})
app.post('/hold', participant(dure, holder))
app.post<{ Body: { text: string } }>('/notes', async (request) => {
  await addNote(request.body.text)
  return 'added'
})
app.get('/state', state)
await app.register(adminApp(dure, admin), { prefix: '/admin' })
await app.register(async (scope) => scope.register(adminApp(dure, admin), { prefix: '/admin' }), {
  prefix: '/tenants/:tenant',
})

console.log(`listening on ${await app.listen({ port: 0, host: '127.0.0.1' })}`)
