import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createAdaptorServer } from '@hono/node-server'
import { DureError } from 'dure'
import { type Context, Hono, type MiddlewareHandler } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import { z } from 'zod'
import { Id } from './contract.ts'
import { Refusal } from './refusal.ts'

const BODY_BYTES_MAX = 64 * 1024
const LOOPBACK = '127.0.0.1'

export const newApp = (): Hono => new Hono().onError(errorResponse)

function errorResponse(error: Error): Response {
  const respond = (status: number, code: string, message = error.message): Response =>
    Response.json({ code, message }, { status })
  if (error instanceof Refusal) return respond(error.status, error.code)
  if (error instanceof z.ZodError) return respond(400, 'invalid', z.prettifyError(error))
  if (error instanceof DureError) {
    if (error.code === 'invalid') return respond(400, 'invalid')
    // After 503 nothing was written, and after 504 something may have been. Every request is safe to repeat.
    return respond(error.outcome === 'failed' ? 503 : 504, 'unavailable')
  }
  console.error(error)
  return respond(500, 'internal', 'the service has failed: see its log')
}

export const limitBody: MiddlewareHandler = bodyLimit({
  maxSize: BODY_BYTES_MAX,
  onError() {
    throw new Refusal('invalid', `the body is too large: send at most ${BODY_BYTES_MAX} bytes`)
  },
})

/** Refuses a website that has pointed its own host name at this machine (DNS rebinding). */
export function servedAs(host = LOOPBACK): MiddlewareHandler {
  const names = [...new Set([host.toLowerCase(), LOOPBACK, 'localhost'])]
  return (c, next) => {
    const { hostname } = new URL(c.req.url)
    if (names.includes(hostname)) return next()
    throw new Refusal('forbidden', `the shop is not served as ${hostname}: use ${names.join(' or ')}`)
  }
}

export async function bodyOf<Body>(c: Context, schema: z.ZodType<Body>): Promise<Body> {
  const json: unknown = await c.req.json().catch((error: Error) => {
    throw new Refusal('invalid', `the body must be JSON: ${error.message}`)
  })
  return schema.parse(json)
}

/** Validates and returns a path parameter. */
export const idOf = (c: Context, name: string): string => z.object({ [name]: Id }).parse(c.req.param())[name]!

/** Serves `app` at `host`. If `port` is in use, it takes a free one. */
export async function listen(
  app: Hono,
  port: number,
  host = LOOPBACK,
): Promise<{ server: Server; url: string }> {
  const server = createAdaptorServer({ fetch: app.fetch }) as Server
  try {
    await once(server.listen(port, host), 'listening')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
    console.error(`port ${port} is in use, so another one is chosen`)
    await once(server.listen(0, host), 'listening')
  }
  return { server, url: `http://${host}:${(server.address() as AddressInfo).port}` }
}
