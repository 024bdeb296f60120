import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { createAdaptorServer } from '@hono/node-server'
import type { Hono } from 'hono'
import { DureError } from '../../foundation/errors.ts'
import type { NodeEnv } from '../../server/transport/environment.ts'
import { respondToClientError, slowClientLimits } from '../../server/transport/slow-client-limits.ts'

export interface RunningDashboard {
  readonly port: number
  close(): Promise<void>
}

const CLOSE_GRACE_MS = 100
const HOST = '127.0.0.1'

/** Listens on the port, or on a free one if it is in use. */
export async function serveOnLoopback(application: Hono<NodeEnv>, port: number): Promise<RunningDashboard> {
  const server = createAdaptorServer({
    hostname: 'localhost',
    fetch: application.fetch,
    serverOptions: slowClientLimits,
  }) as Server
  server.on('clientError', respondToClientError)
  await listen(server, port).catch(() => listen(server, 0))
  return {
    port: (server.address() as AddressInfo).port,
    async close() {
      const closed = new Promise((resolve) => server.close(resolve))
      // Before closing the connections, give pending long polls a moment to respond with any jobs that they have
      // claimed.
      await Promise.race([closed, delay(CLOSE_GRACE_MS, undefined, { ref: false })])
      server.closeAllConnections()
    },
  }
}

const listen = (server: Server, port: number): Promise<unknown> =>
  once(server.listen(port, HOST), 'listening').catch((cause: Error) => {
    const message = `the dashboard cannot be served on port ${port}: ${cause.message}`
    throw new DureError('unavailable', message, { cause })
  })
