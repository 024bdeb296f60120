import type { CallOptions } from './call-options.ts'
import type { Cursor } from './cursor.ts'
import type { Guarantees } from './guarantees.ts'
import type { Lease, LeaseOptions } from './lease.ts'
import type { ReadSession } from './read-session.ts'
import type { Version } from './version.ts'
import type { Watch } from './watch.ts'

export type { CallOptions }

/**
 * An ordered map from keys to values, replicated or not: the port that blocks and keyspaces stand on.
 *
 * ```ts
 * const { version } = await store.put(utf8('city:seoul'), utf8('9602000'))
 * await store.put(utf8('city:seoul'), utf8('9603000'), { ifVersion: version })
 * ```
 *
 * Keys are 1 … `limits.keyBytesMax` bytes, values 0 … `limits.valueBytesMax`, ordered by `memcmp`. Every call that changes something returns, or throws a `DureError`
 * whose `outcome` says `failed` or `unknown`. All take an `AbortSignal`; an aborted write is `unknown` once it left.
 */
export interface KeyValueStore extends AsyncDisposable {
  readonly guarantees: Guarantees

  /**
   * The value and version of a key.
   *
   * Guarantee: linearizable with `consistency: 'strong'` (the default): never older than what finished before the call
   * began. `eventual`: some state that the answering node has applied, perhaps an old one.
   */
  get(key: Uint8Array, options?: ReadOptions): Promise<Stored>

  /**
   * The values and versions of several keys as they were at one moment, in the order of the keys: `limits.commitOperationsMax` at most.
   *
   * ```ts
   * const [stock, price] = await store.getMany([utf8('stock/7'), utf8('price/7')])
   * ```
   *
   * Guarantee: as `get`, for all of them together. Every engine of Dure has it; a store of another maker may lack it.
   */
  getMany?(keys: readonly Uint8Array[], options?: ReadOptions): Promise<readonly Stored[]>

  /**
   * A hint for speed: true if unrelated reads or commits of such keys are cheaper as one call, and cannot hold each other up there. `transact` and `lock` then send
   * those together that begin at the same moment. False by default.
   */
  prefersSharedCalls?(key: Uint8Array): boolean

  /**
   * Sets a value; with `ifVersion` only if that is the key's version (`absent` for "must not exist"), else
   * `comparison-failed`, outcome `failed`.
   *
   * Guarantee: linearizable, durable on a majority before it returns, applied once however often it is retried.
   */
  put(key: Uint8Array, value: Uint8Array, options?: PutOptions): Promise<Written>

  /** Removes a key; `existed` says whether there was one. Guarantee: as `put`. */
  delete(key: Uint8Array, options?: WriteOptions): Promise<Deleted>

  /** As `range`, but goes on without partitions that do not answer in time, and tells `onMissing` of each. Only clusters of Dure have it. */
  partialRange?(
    range: KeyRange,
    options: RangeOptions,
    onMissing: (partition: number) => void,
  ): AsyncIterable<StoredRow>

  /**
   * Changes a value that merges, of a keyspace that was made for such: what is changed elsewhere at the same time counts as well.
   *
   * Guarantee: as the keyspace was made for. After an `unknown` outcome it may have happened; it is never repeated by itself. Only
   * clusters of Dure have it.
   */
  update?(key: Uint8Array, changes: readonly ValueChange[], options?: SessionOptions): Promise<Written>

  /**
   * The most replicas that a key of a leaderless or primary keyspace has now, as one node sees it. A small cluster limits this below the
   * keyspace's `copies`. Only clusters of Dure have it.
   */
  replicas?(keyspace: string, options?: CallOptions): Promise<number>

  /**
   * Rows with `from` <= key < `to`, in order or backwards, read page by page as the caller takes them. All pages are of one
   * snapshot; when that is gone (`snapshot-expired`) nothing was skipped or mixed: start again.
   *
   * Guarantee: the snapshot is linearizable with `consistency: 'strong'` (the default).
   */
  range(range: KeyRange, options?: RangeOptions): AsyncIterable<StoredRow>

  /**
   * Several comparisons and operations as one: all comparisons hold and all operations happen, at one moment, or none.
   * A comparison that fails is an answer, not an error.
   *
   * Guarantee: linearizable, as `put`. All keys must be of one partition. At most `limits.commitOperationsMax` of each.
   */
  commit(transaction: Transaction, options?: SessionOptions): Promise<CommitResult>

  /**
   * The changes of the keys with `from` <= key < `to`: of everything that is committed after `options.from`, or after
   * this call when that is left out. Goes on by itself after a lost connection and a change of leader.
   *
   * Guarantee: every change, in the order of its commit, once; or `compacted`, with nothing skipped before it: then take
   * a `cursor()`, read the range, and watch from that cursor.
   */
  watch(range: KeyRange, options?: WatchOptions): Watch

  /**
   * The place of now: a watch from here sees every change that is committed after this call.
   *
   * Guarantee: linearizable: everything that finished before the call began lies before the cursor.
   */
  cursor(options?: CallOptions): Promise<Cursor>

  /** Grants a lease and keeps it alive. Guarantee: see `Lease`; the grant itself is durable as `put`. */
  lease(options: LeaseOptions): Promise<Lease>

  /**
   * Leases are released, as far as the time allows, and watches end as `closed`. Calls in progress are given `timeoutMs`
   * (2,000) to end; then they end as `closed` too.
   */
  close(options?: { readonly timeoutMs?: number }): Promise<void>
}

export interface SessionOptions extends CallOptions {
  /** A read in a session shows at least what was written in it, whatever its level. */
  readonly session?: ReadSession | undefined
}

/**
 * - `strong`: never older than a write that finished before the read began.
 * - `causal`: never shows an effect without its cause, and never less than an earlier read did.
 * - `read-your-writes`: shows at least the writes of its `session`.
 * - `eventual`: shows what the nearest copy has.
 */
export type ReadLevel = 'strong' | 'causal' | 'read-your-writes' | 'eventual'

export interface ReadOptions extends SessionOptions {
  readonly consistency?: ReadLevel | undefined
  /** Copies that answer this `get`, in a keyspace without a leader. A keyspace with a leader asks the leader. */
  readonly read?: number | undefined
}

/** What decides whether a write happens, and for how long, may be left out and not be `undefined`. */
export interface WriteOptions extends SessionOptions {
  /** Writes only at this version: see `put`. */
  readonly ifVersion?: Version
  /**
   * A retry of the same write in another process carries the same key and happens once: 1 … 128 characters. When `ifVersion`
   * did not hold, the next try may carry the key as well, with another value and version.
   */
  readonly idempotencyKey?: string | undefined
  /**
   * Nodes that have this write on their disks when it is acknowledged, where that is more than the keyspace asks for: 2 … 7, the primary
   * included. For keyspaces with a primary or without a leader; `unsupported` elsewhere. When too few nodes take it in time, the outcome is `unknown`.
   */
  readonly acknowledge?: number | undefined
  /**
   * In a keyspace with siblings: the entry that `get` returned for the key. The write replaces the values of that entry, and all
   * others stay as siblings. Without it the write replaces all values that the node knows.
   */
  readonly replaces?: { readonly context?: string }
}

export interface PutOptions extends WriteOptions, Expiry {}

/** When a value goes by itself; a later put without it keeps the value for good. One of both at most. */
export interface Expiry {
  /**
   * At the earliest after this time, and soon after it: `limits.ttlMsMin` … `limits.ttlMsMax`. Measured by the store, which
   * waits longer where clocks or leaders change, never shorter.
   */
  readonly ttlMs?: number | undefined
  /** With this lease of the same store. A put with a lease that is gone throws `lease-lost`, `failed`. */
  readonly lease?: Lease | undefined
}

export interface WatchOptions {
  /** Go on after this place; from now unless said. */
  readonly from?: Cursor | undefined
  readonly signal?: AbortSignal | undefined
}

export interface RangeOptions extends ReadOptions {
  /** Ends after this many rows. */
  readonly limit?: number | undefined
  /** From the end of the range to its beginning: with `limit: 1` the last row. */
  readonly reverse?: boolean | undefined
  /** Rows fetched at a time; 1,000 unless said, fewer when they are large. */
  readonly pageSize?: number | undefined
}

export interface KeyRange {
  readonly from: Uint8Array
  /** Not included; undefined for "to the end". */
  readonly to?: Uint8Array | undefined
}

/** `exists: false` carries the version `absent`, so that a read's version is always good for `ifVersion`. */
export type Stored =
  | {
      readonly exists: true
      readonly value: Uint8Array
      readonly version: Version
      /** All values, where several were written without knowing of each other; `value` is one of them. */
      readonly siblings?: readonly Uint8Array[]
      /** In a keyspace with siblings: says which of them were read, for `replaces`. */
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
}

/** One change of a value that merges: what to do, and with what. */
export type ValueChange = readonly [method: 'add' | 'delete', argument: string | number | boolean]

export interface Written {
  readonly version: Version
}

export interface Deleted {
  readonly existed: boolean
}

export interface Transaction {
  readonly comparisons?: readonly Comparison[]
  /** All ranges together have at most `limits.comparedRowsMax` rows. */
  readonly ranges?: readonly RangeComparison[]
  readonly operations: readonly Operation[]
  readonly idempotencyKey?: string | undefined
}

/** Holds when the key's version is this one; `absent` for "must not exist". */
export interface Comparison {
  readonly key: Uint8Array
  readonly version: Version
}

/** Holds when the range has exactly these rows, at these versions: none came, changed or went. */
export interface RangeComparison extends KeyRange {
  readonly rows: readonly Comparison[]
}

export type Operation =
  | ({ readonly kind: 'put'; readonly key: Uint8Array; readonly value: Uint8Array } & Expiry)
  | { readonly kind: 'delete'; readonly key: Uint8Array }
  | Append

/**
 * Puts a value under the next numbers of a sequence, which the store counts: 1, 2, 3 … without a hole.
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
 * The row stands under the **last** of its numbers, at `numberedKey(key, number)`. So a range that begins at any number finds the row
 * that holds it first, then those that follow. The row is one like any other: watched as a put, deleted, gone with its lease.
 *
 * Guarantee: the numbers are given at the moment of the commit, in the order of the commits, and within a commit in that of its
 * operations. So a reader that has read up to a number never learns later of a row at or below it. No number is given twice and none is
 * left out, also where a commit fails or is repeated. Deleting the rows does not set the count back, and a backup carries it.
 *
 * An append replaces a row that somebody has put at its key by hand.
 */
export interface Append extends Expiry {
  readonly kind: 'append'
  /** Names the sequence, and begins the keys of its rows: `limits.appendKeyBytesMax` bytes at most. */
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** How many numbers the value takes, 1 unless said: `limits.appendCountMax` at most. */
  readonly count?: number | undefined
}

export type CommitResult =
  | {
      readonly committed: true
      /** Of every key that was put. */
      readonly version: Version
      /** For each operation, whether its key was there before; false for an append. */
      readonly existed: readonly boolean[]
      /** For each operation, the last number that an append was given, and 0 for others. Left out when nothing was appended. */
      readonly numbers?: readonly number[]
    }
  /** `found`: the current version of each compared key, in the order of the comparisons. */
  | { readonly committed: false; readonly found: readonly Version[] }
