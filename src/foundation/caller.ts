import { NAME_PATTERN } from './resource-name.ts'

/**
 * An authenticated caller: the user's name, and the fingerprint of the token presented. Without a fingerprint, a
 * certificate proved the name.
 */
export interface Caller {
  readonly name: string
  readonly fingerprint?: string
}

/** A caller whose request one node has authorized and forwards to another. */
export interface ForwardedCaller extends Caller {
  /** The first node's applied index at that time, in the log that holds the users. */
  readonly admittedAt: number
}

/** A token contains its user's name, so that the user can be looked up directly. */
const TOKEN = new RegExp(`^dure_(${NAME_PATTERN})_[A-Za-z0-9_-]{43}$`)

/** `secret`: 32 random bytes in base64url. */
export const tokenOf = (name: string, secret: string): string => `dure_${name}_${secret}`

/** The user name that a token claims, or undefined if the string is not a token. */
export const userOfToken = (token: string): string | undefined => TOKEN.exec(token)?.[1]
