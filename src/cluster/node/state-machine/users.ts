import { textAfter } from '../../../foundation/bytes.ts'
import type { Caller } from '../../../foundation/caller.ts'
import { type Role, rolesOf } from '../../../ports/access/role.ts'
import { decodeUser, USERS, type UserLimits, userKey } from '../../../ports/access/user.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { Table } from '../../storage/table/table.ts'
import { storedRow, userRowKey } from './row.ts'

export interface KnownUser {
  readonly name: string
  readonly fingerprint: string
  readonly secret: string
  readonly roles: readonly Role[]
  /** Infinity where there is none. */
  readonly limits: { readonly [Name in keyof UserLimits]-?: number }
}

const ANY = Number.POSITIVE_INFINITY

/** Who may do what. It follows the rows of the table, so a change counts on every node that has applied it. */
export class Users {
  readonly #users = new Map<string, KnownUser>()
  /** Hears of users that were changed or removed. */
  onChange: (name: string) => void = () => {}

  load(table: Table): void {
    const before = [...this.#users.keys()]
    this.#users.clear()
    const { from, to } = prefixRange(userKey('a').subarray(0, USERS.length))
    for (const row of table.scan(userRowKey(from), userRowKey(to!))) {
      const { key, value } = storedRow(row)
      this.changed(key, value)
    }
    for (const name of before) if (!this.#users.has(name)) this.onChange(name)
  }

  /** A row of the table has another value, or none. */
  changed(key: Uint8Array, value: Uint8Array | undefined): void {
    const name = textAfter(USERS, key)
    if (name === undefined) return
    const user = value && decodeUser(value)
    if (user === undefined) this.#users.delete(name)
    else {
      const { fingerprint, secret = fingerprint, roles, requestsPerSecond = ANY, bytesPerSecond = ANY } = user
      const { watches = ANY, connections = ANY } = user
      const limits = { requestsPerSecond, bytesPerSecond, watches, connections }
      this.#users.set(name, { name, fingerprint, secret, roles: rolesOf(roles), limits })
    }
    this.onChange(name)
  }

  /** Undefined for somebody whom nobody has added, and for a token that is no longer good. */
  find({ name, fingerprint }: Caller): KnownUser | undefined {
    const user = this.#users.get(name)
    if (user === undefined || (fingerprint !== undefined && fingerprint !== user.fingerprint))
      return undefined
    return user
  }
}
