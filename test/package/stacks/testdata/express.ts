import type { AddressInfo } from 'node:net'
import {
  type AdminAuditRecord,
  type AdminDecision,
  type AdminOperation,
  type AdminOptions,
  type AdminStores,
  adminApp,
  type ParsedRequest,
  type Holder,
  type IdempotentOptions,
  idempotent,
  participant,
  type RateLimitOptions,
  rateLimit,
  sessions,
} from 'dure/express'
import express from 'express'
import { addNote, audited, charge, dure, limiter, seats, state } from './application.ts'

const userOf = (request: ParsedRequest) => request.headers['x-user'] as string | undefined
const perCaller: IdempotentOptions<express.Request> = { callerOf: (request) => userOf(request) }
const perUser: RateLimitOptions<express.Request> = { key: (request) => userOf(request) }
const holder: Holder<{ seat: string }> = {
  try: (tx, { seat }) => tx.put(seats, seat, 'held'),
  confirm: (tx, { seat }) => tx.put(seats, seat, 'sold'),
  cancel: (tx, { seat }) => tx.delete(seats, seat),
}
const admin: AdminOptions<express.Request> = {
  authorize: (request, _operation: AdminOperation): AdminDecision => userOf(request) === 'staff' && { user: 'staff' },
  onAudit: ({ user }: AdminAuditRecord) => void audited.push(`${user}`),
}
export const adminOfStores = (stores: AdminStores) => adminApp(stores, admin)

const app = express()
// The body parser comes last, because it must not lose the context of the session or the call.
app.use(sessions(dure))
app.use('/charges', idempotent(dure, perCaller))
app.use(express.json())
app.post('/charges', (request, response) => {
  response.status(201).json(charge(request.body.amount))
})
app.get('/search', rateLimit(limiter, perUser), (_request, response) => void response.send('found'))
app.post('/hold', participant(dure, holder))
app.post('/notes', (request, response, next) => {
  addNote(request.body.text).then(() => response.send('added'), next)
})
app.get('/state', (_request, response, next) => {
  state().then((found) => response.json(found), next)
})
app.use('/admin', adminApp(dure, admin))
app.use('/tenants/:tenant', express.Router().use('/admin', adminApp(dure, admin)))

const server = app.listen(0, '127.0.0.1', () => {
  console.log(`listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`)
})
