import { compareBytes, prefixEnd, text, utf8 } from '../../foundation/bytes.ts'

/** A kind of access to keys. `append` allows publishing events to a topic, and nothing else. */
export type Access = 'append' | 'read' | 'watch' | 'write'

const INCLUDED: Readonly<Record<Access, readonly Access[]>> = {
  append: ['append'],
  watch: ['watch'],
  read: ['watch', 'read'],
  write: ['watch', 'read', 'append', 'write'],
}

/** Grants access to the keys with `from` <= key < `to`. */
export interface Permission {
  readonly from: Uint8Array
  readonly to: Uint8Array
  readonly access: Access
  /** If set, the permission applies only to the keys and priority tables of keyspaces whose name matches this pattern. */
  readonly keyspaces?: RegExp
}

/** Whether the permission grants `access` to the range [from, to), or to the single key `from` if `to` is omitted. */
export function allows(permission: Permission, access: Access, from: Uint8Array, to?: Uint8Array): boolean {
  const isInside =
    INCLUDED[permission.access].includes(access) &&
    compareBytes(permission.from, from) <= 0 &&
    (to === undefined ? compareBytes(from, permission.to) < 0 : compareBytes(to, permission.to) <= 0)
  if (!isInside || permission.keyspaces === undefined) return isInside
  const [first, second = ''] = text(from).split('\0', 2) as [string, string?]
  const [name, prefix] = first === '+priority' ? [second, `${first}\0${second}`] : [first, first]
  return permission.keyspaces.test(name) && (to === undefined || compareBytes(to, utf8(`${prefix}\x01`)) <= 0)
}

/**
 * Returns a permission for the rows of one named building block, such as the queue `mail` (`space` is then `+queue`). A
 * name that ends in `*` matches all names with that prefix.
 */
export function rowsOf(space: string, name: string, access: Access): Permission {
  if (name.endsWith('*')) return keysWithPrefix(`${space}\0${name.slice(0, -1)}`, access)
  return { from: utf8(`${space}\0${name}`), to: utf8(`${space}\0${name}\x01`), access }
}

export function keysWithPrefix(prefix: string, access: Access): Permission {
  const from = utf8(prefix)
  return { from, to: prefixEnd(from)!, access }
}
