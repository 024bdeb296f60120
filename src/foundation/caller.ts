import { NAME_PATTERN } from './resource-name.ts'

/**
 * An authenticated caller: the user's name, and the fingerprint of the user's token. There is no fingerprint if the
 * caller authenticated with a certificate.
 */
export interface Caller {
  readonly name: string
  readonly fingerprint?: string
}

/** A caller whose request one node has authorized and forwards to another. */
export interface ForwardedCaller extends Caller {
  /**
   * The forwarding node's applied log index when it authorized the request. If the receiving node is further along in
   * the log, it checks the caller again, because the user's account may have changed in between.
   */
  readonly admittedAt: number
}

/**
 * Matches an access token, `dure_<user name>_<secret>`. It contains the name so that the user can be looked up
 * directly.
 */
const TOKEN = new RegExp(`^dure_(${NAME_PATTERN})_[A-Za-z0-9_-]{43}$`)

/** Builds a user's access token. `secret` is 32 random bytes in base64url. */
export const tokenOf = (name: string, secret: string): string => `dure_${name}_${secret}`

/** The user name that a token claims, or undefined if the string is not a token. */
export const userOfToken = (token: string): string | undefined => TOKEN.exec(token)?.[1]
