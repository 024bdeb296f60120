import type { MemberReplicas, SurveyRequest } from '../cluster/replica-survey.ts'
import type { CallOptions } from './call-options.ts'
import type { ClaimRequest, ClaimResult } from './claim.ts'
import type { Comparison } from './comparison.ts'
import type { CountedRange, CountResult } from './count.ts'
import type { Cursor } from './cursor.ts'
import type { Guarantees } from './guarantees.ts'
import type { KeyspaceRemovalRequest, KeyspaceRemovalStatus } from './keyspace-removal.ts'
import type { Lease, LeaseOptions } from './lease.ts'
import type { ReadSession } from './read-session.ts'
import type { RowSearch } from './search/row-search.ts'
import type { Version } from './version.ts'
import type { Watch } from './watch.ts'

export type { CallOptions, Comparison }

/**
 * An ordered map from byte keys to byte values. Every storage engine implements this interface, and keyspaces and the
 * other blocks are built on it.
 *
 * ```ts
 * const { version } = await store.put(utf8('city:seoul'), utf8('9602000'))
 * await store.put(utf8('city:seoul'), utf8('9603000'), { ifVersion: version })
 * ```
 *
 * Keys have 1 to `limits.keyBytesMax` bytes and are sorted bytewise, as by `memcmp`. Values have 0 to
 * `limits.valueBytesMax` bytes.
 *
 * A write that does not succeed throws a `DureError` whose `outcome` is `failed` (it was not applied and never will be)
 * or `unknown` (it may have been applied, or may be applied later). Calls accept an `AbortSignal`. A write that is
 * aborted after its request was sent has the outcome `unknown`.
 */
export interface KeyValueStore extends AsyncDisposable {
  readonly guarantees: Guarantees

  /**
   * Reads the value and version of a key.
   *
   * Guarantee: with `consistency: 'strong'` (the default) the read is linearizable, so it sees every write that
   * completed before the call began. With `eventual` it returns a state that the responding node has applied, which may
   * be stale.
   */
  get(key: Uint8Array, options?: ReadOptions): Promise<Stored>

  /**
   * Reads up to `limits.commitOperationsMax` keys from one snapshot. The results are in the order of `keys`.
   *
   * ```ts
   * const [stock, price] = await store.getMany([utf8('stock/7'), utf8('price/7')])
   * ```
   *
   * Guarantee: the same as `get`, for all keys together. Every built-in engine implements this method; a third-party
   * store may omit it.
   */
  getMany?(keys: readonly Uint8Array[], options?: ReadOptions): Promise<readonly Stored[]>

  /**
   * Reads up to 1,024 keys of one keyspace, each as by `get` and not from one snapshot. Applications call
   * `keyspace.getMany` instead. Only Dure clusters implement this method. The values share the buffer of the response,
   * so copy one that you keep.
   */
  getEach?(keys: readonly Uint8Array[], options?: ReadOptions): Promise<readonly Stored[]>

  /**
   * Performance hint: returns whether requests for this key should be batched with unrelated requests. A store returns
   * true if one batched call is cheaper than separate calls, and the requests in a batch cannot block each other.
   * `transact` and `lock` then batch the reads and commits that start at the same time. Omitting this method is the
   * same as returning false.
   */
  prefersSharedCalls?(key: Uint8Array): boolean

  /**
   * Writes a value. With `ifVersion`, the write is a compare-and-set: it is applied only if the key has that version
   * (`absent` means that the key must not exist). Otherwise it throws `comparison-failed` with the outcome `failed`.
   *
   * Guarantee: the write is linearizable, is durable on a majority of replicas before the call returns, and is applied
   * once however often it is retried.
   */
  put(key: Uint8Array, value: Uint8Array, options?: PutOptions): Promise<Written>

  /** Deletes a key. `existed` reports whether the key was present. Guarantee: the same as `put`. */
  delete(key: Uint8Array, options?: WriteOptions): Promise<Deleted>

  /**
   * Like `range`, but skips partitions that do not respond in time, and calls `onMissing` for each of them. Only Dure
   * clusters implement this method.
   */
  partialRange?(
    range: KeyRange,
    options: RangeOptions,
    onMissing: (partition: number) => void,
  ): AsyncIterable<StoredRow>

  /**
   * Like `range`, or `partialRange` if `onMissing` is given, but the nodes may leave out the rows that the search does
   * not need. Other rows can remain, such as those that are not JSON, so the caller must still filter and sort. Only
   * Dure's own store implements this method.
   */
  search?(
    search: RowSearch,
    range: KeyRange,
    options?: ReadOptions,
    onMissing?: (partition: number) => void,
  ): AsyncIterable<StoredRow>

  /**
   * Updates a CRDT value in a counter or set keyspace. Concurrent updates on other nodes are merged, not overwritten.
   *
   * Guarantee: determined by the keyspace's settings. The update is never retried automatically; after an `unknown`
   * outcome it may have been applied. Only Dure clusters implement this method.
   */
  update?(key: Uint8Array, changes: readonly ValueChange[], options?: SessionOptions): Promise<Written>

  /**
   * For a leaderless or primary-replica keyspace, returns an upper bound on the number of its replicas, live or down, as
   * seen by one node. In a small cluster this is less than the keyspace's `copies`. Only Dure clusters implement this
   * method.
   */
  replicas?(keyspace: string, options?: CallOptions): Promise<number>

  /**
   * Asks the nodes to start removing the data of a keyspace that has its own replication settings. Applications call
   * `dure.deleteKeyspace` or `dure.clearKeyspace` instead, which also wait for the removal to finish. Only Dure
   * clusters implement this method.
   */
  removeKeyspace?(request: KeyspaceRemovalRequest, options?: CallOptions): Promise<KeyspaceRemovalStatus>

  /**
   * Deletes all keys of a range without reading them. It is not atomic. `dure.clearKeyspace` and `dure.deleteKeyspace`
   * use it if the engine has it, and otherwise list the keys.
   */
  eraseRange?(range: KeyRange, options?: CallOptions): Promise<void>

  /**
   * Whether the store gives each write to a linked keyspace its timestamp in the same commit. Only Dure's own store
   * implements this method, and it always returns true.
   */
  stampsLinkedWrites?(options?: CallOptions): Promise<boolean>

  /** Asks the members that are up what they hold of a split keyspace. Only Dure clusters implement this method. */
  surveyReplicas?(request: SurveyRequest, options?: CallOptions): Promise<readonly MemberReplicas[]>

  /**
   * Scans the rows with `from` <= key < `to` in ascending or descending key order. Pages are fetched as the caller
   * iterates, and all come from one snapshot. If that snapshot expires, the scan throws `snapshot-expired`: the rows
   * returned so far are consistent and have no gaps, and the caller must restart the scan.
   *
   * Guarantee: with `consistency: 'strong'` (the default) the snapshot is linearizable.
   */
  range(range: KeyRange, options?: RangeOptions): AsyncIterable<StoredRow>

  /**
   * Counts the rows of up to 16 ranges where they are stored. The ranges must be in key order, and must not overlap.
   *
   * ```ts
   * const [[all]] = await store.count([{ from: utf8('order/'), to: utf8('order0'), filters: [{}] }])
   * ```
   *
   * Guarantee: the same as one `range` from the start of the first range to the end of the last, which is also the
   * permission that it needs. If a store omits this method, Dure emulates it with that scan.
   */
  count?(ranges: readonly CountedRange[], options?: ReadOptions): Promise<CountResult>

  /**
   * Applies a transaction atomically: if all comparisons hold, all operations are applied; otherwise none is. A failed
   * comparison returns `committed: false` and does not throw.
   *
   * Guarantee: linearizable, like `put`. All keys must belong to one partition. A transaction has at most
   * `limits.commitOperationsMax` comparisons, and at most as many operations.
   */
  commit(transaction: Transaction, options?: SessionOptions): Promise<CommitResult>

  /**
   * Moves the first rows of some ranges to other keys, and returns them. The store chooses the rows while it commits, so
   * concurrent callers get different rows and never conflict. Job queues are built on this.
   *
   * ```ts
   * const sources = [{ prefix: utf8('ready/'), from: utf8(''), into: utf8('running/') }]
   * const result = await store.claim({ selections: [{ sources, limit: 10 }], label: utf8('worker-1:') })
   * ```
   *
   * Guarantee: atomic and linearizable, like `commit`; watches report a delete and a put for each row. The request is
   * applied at most once. If the response is lost, the call may throw with the outcome `unknown`; the caller can then
   * find the moved rows by their label.
   *
   * A claim stops once the moved values total `limits.claimBytesMax` bytes, and skips a row whose new key or value
   * would exceed the limits. A row that another client writes during the call may be left for the next claim.
   *
   * If a store omits this method, Dure emulates it with `range` and `commit`.
   */
  claim?(request: ClaimRequest, options?: CallOptions): Promise<ClaimResult>

  /**
   * Finds the rows of a keyspace that were written without updating its secondary indexes, and writes a change mark (a
   * request to reindex) for each. Index reads call this method before they read the marks. Only a store without
   * `guarantees.changeTracking` needs it, and only etcd implements it.
   *
   * Guarantee: once the call resolves, a row is marked if its last put did not update the indexes. This covers the puts
   * between the creation of the first index and the start of the call. Deleted rows are not marked.
   */
  syncChangeMarks?(keyspace: string, options?: CallOptions): Promise<void>

  /**
   * Streams the changes to the keys with `from` <= key < `to` that are committed after the cursor `options.from`, or by
   * default after this call. The watch resumes automatically after a lost connection or a leader change.
   *
   * Guarantee: every change is delivered exactly once, in commit order. If the next changes are no longer retained, the
   * watch throws `compacted` instead of skipping them. To recover, call `cursor()`, read the range, and watch from that
   * cursor.
   */
  watch(range: KeyRange, options?: WatchOptions): Watch

  /**
   * Returns the current position in the store's change history. A watch from this cursor sees every change that is
   * committed after this call.
   *
   * Guarantee: linearizable. Every write that completed before the call began is before the cursor.
   */
  cursor(options?: CallOptions): Promise<Cursor>

  /**
   * Grants a lease and renews it in the background. The grant is as durable as a `put`. See `Lease` for its guarantees.
   */
  lease(options: LeaseOptions): Promise<Lease>

  /**
   * Closes the store. Watches end with `closed`, and leases are released if time permits. In-flight calls have
   * `timeoutMs` (default 2,000) to complete, and then also fail with `closed`.
   */
  close(options?: { readonly timeoutMs?: number }): Promise<void>
}

export interface SessionOptions extends CallOptions {
  /** Read-your-writes session. A read sees at least the writes made in its session, at every consistency level. */
  readonly session?: ReadSession | undefined
}

/**
 * The consistency level of a read.
 *
 * - `strong`: linearizable. The read sees every write that completed before it began.
 * - `causal`: the read never sees an effect without its cause, or an older state than an earlier read saw.
 * - `read-your-writes`: the read sees at least the writes of its `session`.
 * - `eventual`: the read returns the state of the nearest replica, which may be stale.
 */
export type ReadLevel = 'strong' | 'causal' | 'read-your-writes' | 'eventual'

export interface ReadOptions extends SessionOptions {
  /** Consistency level of this read (default `strong`). */
  readonly consistency?: ReadLevel | undefined
  /**
   * Read quorum: the number of replicas that must respond to this `get`. It applies only to leaderless keyspaces; other
   * keyspaces read from their leader.
   */
  readonly read?: number | undefined
}

/**
 * Options of a write. To write unconditionally, omit `ifVersion` and `replaces`; passing `undefined` for either is an
 * error.
 */
export interface WriteOptions extends SessionOptions {
  /** Applies the write only if the key has this version (compare-and-set), and otherwise throws `comparison-failed`. */
  readonly ifVersion?: Version
  /**
   * Deduplicates retries, including those from another process: writes with the same idempotency key (1 to 128
   * characters) are applied at most once while that key is kept. If the `ifVersion` comparison failed, the next attempt
   * may reuse the idempotency key with a different value and version.
   */
  readonly idempotencyKey?: string | undefined
  /**
   * Number of nodes (2 to 7, including the primary) that must have this write on disk before it is acknowledged. Use it
   * to require more than the keyspace's setting. It applies to primary-replica and leaderless keyspaces; others throw
   * `unsupported`. If too few nodes store the write in time, the outcome is `unknown`.
   */
  readonly acknowledge?: number | undefined
  /**
   * Resolves siblings (concurrently written values) in a keyspace that keeps them. Pass the result of a `get` of this
   * key: the write replaces the values which that read returned, and any others remain as siblings. Without it, a
   * put is refused if the key has another value, and a delete removes all values that a read returns.
   */
  readonly replaces?: { readonly context?: string }
}

export interface PutOptions extends WriteOptions, Expiry {}

/**
 * Automatic expiry of a value. Set at most one of the two options. A later put with neither makes the key permanent.
 */
export interface Expiry {
  /**
   * Time to live, from `limits.ttlMsMin` to `limits.ttlMsMax`. The value is deleted soon after this time, and never
   * before. The store measures the time; a clock change or a leader change can only delay the expiry. Leaderless
   * keyspaces, Cassandra and a closed directory rely on wall clocks instead.
   */
  readonly ttlMs?: number | undefined
  /**
   * Attaches the key to a lease of the same store, so that it is deleted when the lease ends. If the lease has already
   * ended, the put throws `lease-lost` with the outcome `failed`. A later `put` without `ttlMs` or `lease` makes the
   * entry permanent.
   */
  readonly lease?: Lease | undefined
}

export interface WatchOptions {
  /** Resumes after this cursor. By default the watch starts at the current position. */
  readonly from?: Cursor | undefined
  /** Ends the watch. */
  readonly signal?: AbortSignal | undefined
}

export interface RangeOptions extends ReadOptions {
  /** Maximum number of rows to return. */
  readonly limit?: number | undefined
  /** Scans in descending key order. With `limit: 1` this returns the last row. */
  readonly reverse?: boolean | undefined
  /** Maximum number of rows fetched per request (default 1,000). Pages are shorter when rows are large. */
  readonly pageSize?: number | undefined
  /**
   * Performance hint: the caller needs only this many leading bytes of each value, so the store may truncate the values.
   * With 0 it needs only keys and versions.
   */
  readonly valueBytesMax?: number | undefined
  /** Adds `ttlMs` and `isLeased` to the rows. A cluster refuses it with `unsupported` until every member supports it. */
  readonly withExpiry?: boolean | undefined
}

export interface KeyRange {
  /** Inclusive lower bound. */
  readonly from: Uint8Array
  /** Exclusive upper bound. By default the range has no upper bound. */
  readonly to?: Uint8Array | undefined
}

/** The result of a read. A missing key has the version `absent`, so `version` can always be passed as `ifVersion`. */
export type Stored =
  | {
      readonly exists: true
      readonly value: Uint8Array
      readonly version: Version
      /** All values of the key, if concurrent writes left more than one. `value` is one of them. */
      readonly siblings?: readonly Uint8Array[]
      /**
       * The causal context, which identifies the values that this read returned. It is set in keyspaces that keep
       * concurrent writes as siblings. Pass this result as a write's `replaces` option to replace exactly those values.
       */
      readonly context?: string
    }
  | {
      readonly exists: false
      readonly value: undefined
      readonly version: Version
      readonly context?: string
    }

export interface StoredRow {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly version: Version
  /** All values of the key, if concurrent writes left more than one. `value` is one of them. */
  readonly siblings?: readonly Uint8Array[] | undefined
  /** With the range option `withExpiry`: the remaining TTL, at least 1, if the row has one. */
  readonly ttlMs?: number | undefined
  /** With the range option `withExpiry`: true if the row is attached to a lease. */
  readonly isLeased?: boolean | undefined
}

/** One update to a counter or set: the method and its argument. */
export type ValueChange = readonly [method: 'add' | 'delete', argument: string | number | boolean]

export interface Written {
  readonly version: Version
}

export interface Deleted {
  readonly existed: boolean
}

export interface Transaction {
  readonly comparisons?: readonly Comparison[]
  /** Conditions that key ranges are unchanged. Together they may list at most `limits.comparedRowsMax` rows. */
  readonly ranges?: readonly RangeComparison[]
  readonly operations: readonly Operation[]
  readonly idempotencyKey?: string | undefined
}

/** Holds if the range contains exactly these rows at these versions: no row was inserted, updated or deleted. */
export interface RangeComparison extends KeyRange {
  readonly rows: readonly Comparison[]
}

export type Operation =
  | ({ readonly kind: 'put'; readonly key: Uint8Array; readonly value: Uint8Array } & Expiry)
  | { readonly kind: 'delete'; readonly key: Uint8Array }
  | Append

/**
 * Appends a value to a sequence. The store assigns the sequence numbers 1, 2, 3, … without gaps, and one value may take
 * several consecutive numbers.
 *
 * ```ts
 * const orders = utf8('orders/')
 * const events = [{ type: 'placed' }, { type: 'paid' }]
 * const result = await store.commit({
 *   operations: [{ kind: 'append', key: orders, count: events.length, value: utf8(JSON.stringify(events)) }],
 * })
 * if (result.committed) console.log(result.numbers) // [2]: the row 'orders/0000000000000002' holds the numbers 1 and 2
 * ```
 *
 * The row is stored under the **last** of its numbers, at `numberedKey(key, number)`. A range that starts at any number
 * therefore returns the row containing that number first, followed by the later rows. Otherwise it is an ordinary row:
 * watches report it as a put, it can be deleted, and it expires with its lease.
 *
 * Guarantee: numbers are assigned at commit time, in commit order, and within a commit in the order of its operations.
 * A reader that has read up to a number therefore never sees a new row at or below that number. No number is assigned
 * twice or skipped, even if a commit fails or is retried. Deleting rows does not reset the counter, and backups include
 * it.
 *
 * An append overwrites any row that was written to the same key with a plain put.
 */
export interface Append extends Expiry {
  readonly kind: 'append'
  /** The name of the sequence and the key prefix of its rows. At most `limits.appendKeyBytesMax` bytes. */
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** How many sequence numbers the value takes (default 1, at most `limits.appendCountMax`). */
  readonly count?: number | undefined
}

export type CommitResult =
  | {
      readonly committed: true
      /** The new version of every key that the commit wrote. */
      readonly version: Version
      /** For each operation, whether its key existed before the commit. Always false for an append. */
      readonly existed: readonly boolean[]
      /**
       * For each operation, the last sequence number assigned to it, or 0 if it is not an append. Omitted if the commit
       * has no appends.
       */
      readonly numbers?: readonly number[]
    }
  /** A comparison failed. `found` has the current version of each compared key, in the order of the comparisons. */
  | { readonly committed: false; readonly found: readonly Version[] }
