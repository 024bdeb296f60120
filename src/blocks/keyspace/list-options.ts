import type { RangeOptions } from '../../ports/key-value/key-value-store.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { OnUnreadable } from './unreadable-entry.ts'

export interface ListedEntry<Value> {
  readonly key: string
  readonly value: Value
  readonly version: Version
  /** All values of the key, if it has siblings. `value` is one of them. To replace them, `get` the key. */
  readonly siblings?: readonly Value[]
}

export interface ListOptions extends Omit<RangeOptions, 'withExpiry'> {
  /** Lists only the keys that start with this string. */
  readonly prefix?: string | undefined
  /**
   * The inclusive lower bound, which may be combined with `prefix`. To resume after an unreadable entry, pass the
   * `cursor` of its error.
   */
  readonly from?: string | undefined
  /** The exclusive upper bound. It cannot be combined with `prefix`. */
  readonly to?: string | undefined
  /** Receives entries that cannot be decoded. Without it, such an entry ends the iteration with `corrupt`. */
  readonly onUnreadable?: OnUnreadable | undefined
}
