import { text, utf8 } from '../../foundation/bytes.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import { roleOf } from './role.ts'

/** What a user may take of each node; what is left out has no limit. */
export interface UserLimits {
  readonly requestsPerSecond?: number | undefined
  /** Of keys and values, both ways. */
  readonly bytesPerSecond?: number | undefined
  /** Open at a time, as are connections. */
  readonly watches?: number | undefined
  readonly connections?: number | undefined
}

/** Somebody whom the nodes of a cluster know. */
export interface User extends UserLimits {
  /** SHA-256 of the token, in hex: the token itself is kept nowhere. */
  readonly fingerprint: string
  /** Random, and known to the nodes alone: the numbers of this user's sessions and leases are made from it. */
  readonly secret?: string
  readonly roles: readonly string[]
  readonly createdMs: number
}

/** A user as people are told of it. */
export type RedactedUser = Omit<User, 'fingerprint' | 'secret'>

/** Leaves out what proves who a user is, and what only nodes know. */
export const redactUser = ({ fingerprint: _, secret: __, ...shown }: User): RedactedUser => shown

/** Rows of the store that hold users lie under this first part of the key, which no keyspace can be called. */
export const USERS = '+user\0'

export function userKey(name: string): Uint8Array {
  checkResourceName('user', name)
  return utf8(USERS + name)
}

/** Throws `invalid` for a role that does not exist. */
export function encodeUser(user: User): Uint8Array {
  for (const role of user.roles) roleOf(role)
  return utf8(JSON.stringify(user))
}

/** Undefined for bytes that are no user. */
export function decodeUser(bytes: Uint8Array): User | undefined {
  try {
    const found = JSON.parse(text(bytes)) as User
    return typeof found.fingerprint === 'string' && Array.isArray(found.roles) ? found : undefined
  } catch {
    return undefined
  }
}
