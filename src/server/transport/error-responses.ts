import type { Context } from 'hono'
import type { ContentfulStatusCode } from 'hono/utils/http-status'
import type { Log } from '../log/log.ts'
import { type Problem, toProblem } from './problem.ts'

/** Responds with the problem that an error stands for, and logs an error that is a bug. */
export function respondWithError(c: Context, error: unknown, log: Log): Response {
  const { status, problem, headers } = toProblem(error)
  if (problem.code === 'internal') log.error('http-bug', { method: c.req.method, path: c.req.path, error })
  return c.json(problem, status as ContentfulStatusCode, headers)
}

/** Responds with 404. This response and those below have the outcome `failed`, meaning that nothing was applied. */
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

export function respondRangeNotSatisfiable(c: Context, sizeBytes: number): Response {
  c.header('content-range', `bytes */${sizeBytes}`)
  return respond(c, 416, 'invalid', `the range selects none of the ${sizeBytes} bytes: start it earlier`)
}

function respond(c: Context, status: ContentfulStatusCode, code: Problem['code'], message: string) {
  const problem: Problem = { code, outcome: 'failed', message, retryable: false }
  return c.json(problem, status)
}
