import type { Cursor } from '../../ports/key-value/cursor.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { Change, Watch } from '../../ports/key-value/watch.ts'
import type { OnUnreadable } from './unreadable-entry.ts'

export interface KeyspaceWatchOptions {
  /** Watches only the keys that start with this string. The default is the whole keyspace. */
  readonly prefix?: string | undefined
  /** Watches the keys with `range.from` <= key < `range.to`. It cannot be combined with `prefix`. */
  readonly range?: { readonly from?: string | undefined; readonly to?: string | undefined } | undefined
  /** Resumes after this cursor. By default the watch starts now. */
  readonly from?: Cursor | undefined
  /** Ends the watch. */
  readonly signal?: AbortSignal | undefined
  /** Receives changes whose value cannot be decoded. Without it, such a change ends the watch with `corrupt`. */
  readonly onUnreadable?: OnUnreadable | undefined
}

export type KeyspaceChange<Value> =
  | {
      readonly kind: 'put'
      readonly key: string
      readonly value: Value
      readonly version: Version
      /** Pass this as `from` to resume after this change. */
      readonly cursor: Cursor
    }
  | {
      /** The key was deleted, or expired with its lease or its time to live. */
      readonly kind: 'delete'
      readonly key: string
      readonly version: Version
      readonly cursor: Cursor
    }

/** Decodes one change from the store's watch. Returns undefined for a change that is skipped. */
type DecodeChange<Value> = (
  change: Change,
) => KeyspaceChange<Value> | undefined | Promise<KeyspaceChange<Value> | undefined>

/**
 * The result of `Keyspace.watch`: the changes to a keyspace, each delivered once and in order.
 *
 * ```ts
 * for await (const change of config.watch({ prefix: 'flags/' })) {
 *   if (change.kind === 'put') flags.set(change.key, change.value)
 *   else flags.delete(change.key)
 * }
 * ```
 *
 * It has the guarantees and errors of `KeyValueStore.watch`, and ends in the same cases. Without `onUnreadable`, a
 * value that cannot be decoded ends it with `corrupt`. The `cursor` of the watch and of the error then points after
 * that change.
 */
export class KeyspaceWatch<Value> implements AsyncIterable<KeyspaceChange<Value>>, AsyncDisposable {
  readonly #watch: Watch
  readonly #decode: DecodeChange<Value>
  readonly #from: Cursor | undefined

  constructor(watch: Watch, decode: DecodeChange<Value>, from?: Cursor) {
    this.#watch = watch
    this.#decode = decode
    this.#from = from
  }

  /** Resolves with the starting cursor. It never causes an unhandled rejection; the iteration throws the same error. */
  get ready(): Promise<Cursor> {
    return this.#watch.ready
  }

  /**
   * The cursor up to which every change to the watched range has been delivered. Before `ready` resolves, it is the
   * `from` option, so a watch that never started can be retried without a gap.
   */
  get cursor(): Cursor | undefined {
    return this.#watch.cursor ?? this.#from
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<KeyspaceChange<Value>, void, undefined> {
    for await (const change of this.#watch) {
      const decoded = this.#decode(change)
      // Await only if the result is a promise, as with an asynchronous schema. This saves a microtask per change.
      const next = decoded instanceof Promise ? await decoded : decoded
      if (next !== undefined) yield next
    }
  }

  close(): Promise<void> {
    return this.#watch.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#watch.close()
  }
}
