import { randomBytes } from 'node:crypto'
import { DureError } from '../../foundation/errors.ts'

/** The characters are those of a bearer token (RFC 6750, 2.1). */
const TOKEN = /^[\w.~+/-]{16,}=*$/

export interface DashboardAccess {
  /** The token to print. It is new at each start, so that no lasting secret reaches a log or a browser. */
  readonly token: string
  /** All tokens that the dashboard accepts. */
  readonly tokens: readonly string[]
}

/** Errors: `invalid` if `DURE_DASHBOARD_TOKEN` is too short, or does not fit into a header. */
export function createAccess({ DURE_DASHBOARD_TOKEN: configured }: NodeJS.ProcessEnv): DashboardAccess {
  const token = randomBytes(24).toString('hex')
  if (configured === undefined) return { token, tokens: [token] }
  if (!TOKEN.test(configured)) {
    throw new DureError(
      'invalid',
      'DURE_DASHBOARD_TOKEN needs at least 16 letters, digits or characters of -._~+/, and no others: create one with openssl rand -hex 24',
    )
  }
  return { token, tokens: [token, configured] }
}

/** The address to open in a browser. The token is in the fragment, which a browser sends to no server. */
export const withToken = (url: string, token: string | undefined): string =>
  token === undefined ? url : `${url}/#token=${token}`
