import { NAME_PATTERN } from './resource-name.ts'

/**
 * Who asks, as far as it was proved: the name of a user, and the fingerprint of the token that was shown. Without one a certificate
 * has proved the name.
 */
export interface Caller {
  readonly name: string
  readonly fingerprint?: string
}

/** A caller whose request a node has admitted, and passes on to another node. */
export interface ForwardedCaller extends Caller {
  /** The entry that the first node had applied then, in the log that holds the users. */
  readonly admittedAt: number
}

/** A token says whose it is, so that it is found at once. */
const TOKEN = new RegExp(`^dure_(${NAME_PATTERN})_[A-Za-z0-9_-]{43}$`)

/** `secret`: 32 random bytes in base64url. */
export const tokenOf = (name: string, secret: string): string => `dure_${name}_${secret}`

/** The user whose token it says it is; undefined for what is no token. */
export const userOfToken = (token: string): string | undefined => TOKEN.exec(token)?.[1]
