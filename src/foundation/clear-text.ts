import { DureError } from './errors.ts'
import { isLoopback } from './is-loopback.ts'

/** A credential, and how to turn on TLS for it. */
export interface Secret {
  /** Such as `the token`. */
  readonly name: string
  readonly advice: string
}

/**
 * The error for a secret that would leave this machine without TLS, or undefined if `address` (`host:port`) is on
 * loopback. Skip this check if the user has said `tls: false`.
 */
export function clearTextError({ name, advice }: Secret, address: string): DureError | undefined {
  if (isLoopback(address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1'))) return undefined
  return new DureError(
    'invalid',
    `${name} would be sent to ${address} in clear text: ${advice}. On a trusted network, pass tls: false, or set DURE_ALLOW_CLEAR_TEXT=1 for a command`,
  )
}

export function refuseClearText(secret: Secret, addresses: readonly string[]): void {
  for (const address of addresses) {
    const error = clearTextError(secret, address)
    if (error !== undefined) throw error
  }
}

/** The option `tls` of a command that was given no certificates. */
export const withoutCertificates = (env: Readonly<Record<string, string | undefined>>): false | undefined =>
  env.DURE_ALLOW_CLEAR_TEXT === '1' ? false : undefined
