import type { Context } from 'hono'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import type { Problem } from './problem.ts'

/** Responds with 404. Every response in this file has the outcome `failed`, meaning that nothing was applied. */
export const respondNotFound = (c: Context, message: string) => respond(c, 404, 'not-found', message)

export const respondForbidden = (c: Context, message: string) => respond(c, 403, 'forbidden', message)

/** Responds with 413, and closes the connection so that the rest of the request body need not be read. */
export function respondTooLarge(c: Context, message: string) {
  c.header('connection', 'close')
  return respond(c, 413, 'too-large', message)
}

export function respondMethodNotAllowed(c: Context, allowed: string) {
  c.header('allow', allowed)
  return respond(c, 405, 'invalid', `${c.req.method} is not allowed here: use ${allowed}`)
}

function respond(c: Context, status: ContentfulStatusCode, code: Problem['code'], message: string) {
  const problem: Problem = { code, outcome: 'failed', message, retryable: false }
  return c.json(problem, status)
}
