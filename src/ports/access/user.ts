import { text, utf8 } from '../../foundation/bytes.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import { roleOf } from './role.ts'

/** A user's quotas, enforced separately by each node. An omitted quota is unlimited. */
export interface UserLimits {
  readonly requestsPerSecond?: number | undefined
  /** The bandwidth limit. It counts the bytes of keys and values, both sent and received. */
  readonly bytesPerSecond?: number | undefined
  /** Maximum number of concurrently open watches. */
  readonly watches?: number | undefined
  /** Maximum number of concurrently open connections. */
  readonly connections?: number | undefined
}

/** A user account, as stored in the cluster. */
export interface User extends UserLimits {
  /** Hex-encoded SHA-256 hash of the user's token. The token itself is never stored. */
  readonly fingerprint: string
  /** A random value known only to the nodes. The IDs of this user's sessions and leases are derived from it. */
  readonly secret?: string
  readonly roles: readonly string[]
  readonly createdMs: number
}

/** A user without credentials, safe to display. */
export type RedactedUser = Omit<User, 'fingerprint' | 'secret'>

export const redactUser = ({ fingerprint: _, secret: __, ...rest }: User): RedactedUser => rest

/** Key prefix of the user rows. `+user` is not a valid keyspace name, so it cannot collide with application data. */
export const USERS = '+user\0'

export function userKey(name: string): Uint8Array {
  checkResourceName('user', name)
  return utf8(USERS + name)
}

/** Throws `invalid` if the user has an unknown role. */
export function encodeUser(user: User): Uint8Array {
  for (const role of user.roles) roleOf(role)
  return utf8(JSON.stringify(user))
}

/** Returns undefined if the bytes are not a valid user record. */
export function decodeUser(bytes: Uint8Array): User | undefined {
  try {
    const found = JSON.parse(text(bytes)) as User
    return typeof found.fingerprint === 'string' && Array.isArray(found.roles) ? found : undefined
  } catch {
    return undefined
  }
}
