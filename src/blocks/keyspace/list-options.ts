import type { RangeOptions } from '../../ports/key-value/key-value-store.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { OnUnreadable } from './unreadable-entry.ts'

export interface ListedEntry<Value> {
  readonly key: string
  readonly value: Value
  readonly version: Version
}

export interface ListOptions extends RangeOptions {
  /** Keys that begin with this. */
  readonly prefix?: string | undefined
  /** The first key, also among those of a prefix; or the `cursor` of an error, to go on after an entry that cannot be read. */
  readonly from?: string | undefined
  /** Not included. Not together with `prefix`. */
  readonly to?: string | undefined
  /** Told of an entry that cannot be read. Without it such an entry ends the list as `corrupt`. */
  readonly onUnreadable?: OnUnreadable | undefined
}
