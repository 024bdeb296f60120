import * as z from 'zod'
import { listLockPage } from '../../../blocks/lock/inspect.ts'
import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import { pageOf, pageQuery } from '../schemas.ts'
import { type Route, route } from './route.ts'

const tag = 'locks'

const lockName = z.string().min(1).max(512)
const token = z
  .int()
  .min(1)
  .meta({ description: 'The fencing token: greater than that of every earlier holder.' })
const leaseMs = z.int().min(100).max(86_400_000)
const params = z.strictObject({
  lock: lockName.meta({ description: 'The name of the lock, percent-encoded. At most 512 bytes.' }),
})

/** Identifies a held lock in a `POST /v1/commit` request, by its name and the token returned when it was acquired. */
export const heldLock = z.strictObject({ lock: lockName, token })

const contender = z.object({ by: z.string(), since_at_ms: z.number() })
const lockSummary = z.object({
  name: z.string(),
  permits: z.int(),
  holders: z.array(contender.extend({ token })),
  waiters: z.array(contender).meta({ description: 'In the order in which they will acquire the lock.' }),
})

export const lockRoutes: readonly Route[] = [
  route({
    operationId: 'listLocks',
    method: 'GET',
    path: '/v1/locks',
    tag,
    summary: 'Lists the locks that have a holder or a waiter, by name.',
    access: 'view',
    query: pageQuery,
    response: pageOf(lockSummary),
    async handle({ dure, query, call }) {
      const { locks, next } = await listLockPage(
        dure[internal].context.store,
        { after: query.cursor, limit: query.limit },
        call,
      )
      const items = locks.map(({ name, permits, holders, waiters }) => ({
        name,
        permits,
        holders: holders.map(({ by, since, token }) => ({ by, since_at_ms: since, token })),
        waiters: waiters.map(({ by, since }) => ({ by, since_at_ms: since })),
      }))
      return { items, next: next ?? null }
    },
  }),
  route({
    operationId: 'acquireLock',
    method: 'POST',
    path: '/v1/locks/{lock}/acquire',
    tag,
    summary: 'Acquires a lock, and returns its fencing token.',
    description:
      'This is the same lock as `dure.lock`. Requests to one server acquire it in arrival order, and servers take turns. Fails with `not-acquired` if it is not free within `wait_ms`.',
    access: 'write',
    params,
    body: z.strictObject({
      wait_ms: z.int().min(0).max(60_000).default(0).meta({ description: 'How long to wait for the lock.' }),
      lease_ms: leaseMs
        .default(30_000)
        .meta({ description: 'The lock is released if no heartbeat arrives for this long.' }),
      permits: z.int().min(1).max(1_000).default(1).meta({
        description: 'The maximum number of concurrent holders. All callers must send the same number.',
      }),
      by: z
        .string()
        .min(1)
        .max(200)
        .default('an HTTP client')
        .meta({ description: 'A name for the holder.' }),
    }),
    response: z.object({ token, lease_ms: leaseMs }),
    problems: [409],
    async handle({ dure, params, body, call }) {
      const { wait_ms: waitMs, lease_ms, permits, by } = body
      const options = { waitMs, leaseMs: lease_ms, permits, by, ...call }
      try {
        return { token: await dure[internal].locks.acquireRemote(params.lock, options), lease_ms }
      } catch (cause) {
        if (!call.signal.aborted) throw cause
        const message = `did not get the lock "${params.lock}", because the client has gone or the server is stopping: retry`
        throw new DureError('aborted', message, { retryable: true, cause })
      }
    },
  }),
  route({
    operationId: 'heartbeatLock',
    method: 'POST',
    path: '/v1/locks/{lock}/heartbeat',
    tag,
    summary: 'Renews the lease of a lock. Fails with `lease-lost` if it is not held with this token.',
    access: 'write',
    params,
    body: z.strictObject({
      token,
      lease_ms: leaseMs
        .optional()
        .meta({ description: 'The new lease. By default it is as long as the last.' }),
    }),
    response: z.object({ token, lease_ms: leaseMs }),
    problems: [409],
    async handle({ dure, params, body: { token, lease_ms }, call }) {
      const { remote } = dure[internal].locks
      return { token, lease_ms: await remote.heartbeat({ name: params.lock, token }, lease_ms, call) }
    },
  }),
  route({
    operationId: 'releaseLock',
    method: 'POST',
    path: '/v1/locks/{lock}/release',
    tag,
    summary: 'Releases a lock. Fails with `lease-lost` if it is not held with this token.',
    access: 'write',
    params,
    body: z.strictObject({ token }),
    response: z.object({ released: z.literal(true) }),
    problems: [409],
    async handle({ dure, params, body: { token }, call }) {
      await dure[internal].locks.remote.release({ name: params.lock, token }, call)
      return { released: true as const }
    },
  }),
]
