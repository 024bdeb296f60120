import type { MiddlewareHandler } from 'hono'
import type { NodeEnv } from '../../server/transport/environment.ts'
import type { Problem } from '../../server/transport/problem.ts'
import { isSameSecret } from './is-same-secret.ts'

const ADVICE =
  'send "Authorization: Bearer TOKEN" with the token in the address that the dashboard printed, or with the value of its DURE_DASHBOARD_TOKEN'

/** Responds with 401 unless the request has one of the tokens, because every local user can reach a loopback port. */
export function requireAccessToken(tokens: readonly string[]): MiddlewareHandler<NodeEnv> {
  return async (c, next) => {
    const given = /^Bearer +(\S+)$/i.exec(c.req.header('authorization') ?? '')?.[1]
    if (given !== undefined && tokens.some((token) => isSameSecret(given, token))) return next()
    const found =
      given === undefined ? 'the request has no token' : 'the token is wrong, or from before a restart'
    const message = `${found}: ${ADVICE}`
    const problem: Problem = { code: 'forbidden', outcome: 'failed', message, retryable: false }
    return c.json(problem, 401, { 'www-authenticate': 'Bearer realm="dure"' })
  }
}
