import { AsyncLocalStorage } from 'node:async_hooks'
import { text } from '../../foundation/bytes.ts'

/** Separates the idempotency records of a saga step from those of its compensation, and of other runs with its id. */
export interface KeyScope {
  readonly isUndo: boolean
  /**
   * Returns the key to store. `target` is a kind of call, or the prefix (`+…`) of the row that has the key as its id.
   * `row` is a row that lists the key.
   */
  use(target: string, key: string, row?: string): string
  /** Returns the id under which `use` has stored a row. */
  find(target: string, id: string): string
}

export const keyScopes = new AsyncLocalStorage<KeyScope>()

/** Every call that accepts an idempotency key passes it through here. Outside a saga step, the key is unchanged. */
export const scopedKey = <Key extends string | undefined>(target: string, key: Key): Key =>
  typeof key === 'string' ? ((keyScopes.getStore()?.use(target, key) ?? key) as Key) : key

/** Like `scopedKey`, for the id of a new job or saga. It stays in use while the row `rowPrefix + id` exists. */
export const scopedId = (rowPrefix: Uint8Array, id: string): string =>
  keyScopes.getStore()?.use(text(rowPrefix), id) ?? id

/** Like `scopedKey`, for a key that stays in use while the row `inbox` exists. */
export const scopedMessageKey = (inbox: Uint8Array, key: string): string =>
  keyScopes.getStore()?.use('message', key, text(inbox)) ?? key

/** Returns the id of the job or saga that was created with `scopedId`. */
export const resolvedId = (rowPrefix: Uint8Array, id: string): string =>
  keyScopes.getStore()?.find(text(rowPrefix), id) ?? id
