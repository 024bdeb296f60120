import { Hono } from 'hono'
import { expect, test } from 'vitest'
import type { NodeEnv } from './environment.ts'
import { requireRole } from './require-role.ts'

test.each([
  ['GET', '/metrics', 200],
  ['DELETE', '/v1/traces', 405],
  ['GET', '/v1/new', 404],
  ['GET', '/v1/membership', 404],
])('only routes that were given a role are served to users: %s %s is %i', async (method, path, status) => {
  const routes = new Hono<NodeEnv>().use(requireRole(() => undefined)).all('*', (c) => c.text('served'))
  expect((await routes.request(path, { method })).status).toBe(status)
})
