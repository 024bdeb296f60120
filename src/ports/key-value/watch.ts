import type { Cursor } from './cursor.ts'
import type { Version } from './version.ts'

/**
 * The stream of changes that `KeyValueStore.watch` returns. It delivers each change once, in commit order.
 *
 * ```ts
 * const watch = store.watch(prefixRange(utf8('flags/')), { signal })
 * const from = await watch.ready
 * for await (const change of watch) console.log(change.kind, change.version)
 * ```
 *
 * To stop the watch, leave the loop, call `close()`, or declare it with `await using`. The loop throws `aborted` if the
 * signal aborts, `closed` if the store is closed, and `compacted` if the next changes are no longer retained because
 * the consumer was too slow or disconnected for too long.
 */
export interface Watch extends AsyncIterable<Change>, AsyncDisposable {
  /**
   * Resolves to the cursor at which the watch starts. Awaiting this promise is optional: if the watch cannot start,
   * iterating over it throws the same error, and there is no unhandled rejection.
   */
  readonly ready: Promise<Cursor>
  /** Every change in the range up to this cursor has been delivered. Undefined until `ready` resolves. */
  readonly cursor: Cursor | undefined
  close(): Promise<void>
}

export type Change =
  | {
      readonly kind: 'put'
      readonly key: Uint8Array
      readonly value: Uint8Array
      readonly version: Version
      /** Pass this as `from` to resume after this change. */
      readonly cursor: Cursor
    }
  | {
      /** The key was deleted explicitly, or its lease or time to live expired. */
      readonly kind: 'delete'
      readonly key: Uint8Array
      /** The version of the deletion, which is newer than every earlier version of the key. */
      readonly version: Version
      readonly cursor: Cursor
    }
