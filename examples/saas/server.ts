/** The API process. It adds jobs, but runs none. */
import { once } from 'node:events'
import type { Server } from 'node:http'
import { serve } from '@hono/node-server'
import { eq } from 'drizzle-orm'
import { adminApp, rateLimit } from 'dure/hono'
import { Hono } from 'hono'
import { basicAuth } from 'hono/basic-auth'
import { bearerAuth } from 'hono/bearer-auth'
import { HTTPException } from 'hono/http-exception'
import { z } from 'zod'
import { db, dure, env, logger, onShutdown } from './connections.ts'
import { digestRoutes } from './features/digests.ts'
import { documentRoutes } from './features/documents.ts'
import { exportRoutes } from './features/exports.ts'
import { paymentRoutes } from './features/payments.ts'
import { planRoutes } from './features/plans.ts'
import { signupRoutes } from './features/signup.ts'
import { type Authenticated, tenants } from './schema.ts'

const authenticate = bearerAuth<Authenticated>({
  async verifyToken(apiKey, c) {
    if (!z.uuid().safeParse(apiKey).success) return false
    const [tenant] = await db.select().from(tenants).where(eq(tenants.apiKey, apiKey))
    if (tenant === undefined) return false
    c.set('tenant', tenant)
    return true
  },
})

// The allowance is stored in PostgreSQL, so it is exact for any number of API processes.
const requests = dure.limiter('api', { count: 60, perMs: 60_000 })

const app = new Hono<Authenticated>()
  .route('/signup', signupRoutes)
  .use('/api/*', authenticate, rateLimit(requests, { key: (c) => c.get('tenant').id }))
  .route('/api/documents', documentRoutes)
  .route('/api/exports', exportRoutes)
  .route('/api/digest', digestRoutes)
  .route('/api/payments', paymentRoutes)
  .onError((err, c) => {
    if (err instanceof HTTPException) return err.getResponse()
    if (err instanceof z.ZodError) return c.json({ error: z.prettifyError(err) }, 400)
    if (err instanceof SyntaxError) return c.json({ error: 'the body must be JSON' }, 400)
    logger.error({ err }, 'request failed')
    return c.json({ error: 'internal error' }, 500)
  })

// The console shows the jobs and sagas of all tenants, so it is for your own staff. Its changes are logged with the user's name.
if (env.ADMIN_PASSWORD !== undefined) {
  const staffOnly = basicAuth({ username: 'admin', password: env.ADMIN_PASSWORD })
  // `basicAuth` has already refused everyone else.
  app.use('/admin/*', staffOnly, adminApp(dure, { authorize: () => ({ user: 'admin' }) }))
  app.use('/tenants/*', staffOnly).route('/tenants', planRoutes)
}

const server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: env.PORT }, ({ port }) =>
  logger.info({ port }, 'ready'),
) as Server

onShutdown(async () => {
  // Requests in flight may finish. A progress stream can stay open for longer, so it is closed at the timeout.
  setTimeout(() => server.closeAllConnections(), env.SHUTDOWN_TIMEOUT_MS).unref()
  await once(server.close(), 'close')
})
