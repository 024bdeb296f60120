import { DureError } from '../../../foundation/errors.ts'
import type { ClaimRequest, ClaimResult } from '../claim.ts'
import type { CountedRange, CountResult } from '../count.ts'
import type { Cursor } from '../cursor.ts'
import type { Guarantees } from '../guarantees.ts'
import type {
  CallOptions,
  CommitResult,
  Deleted,
  KeyRange,
  KeyValueStore,
  PutOptions,
  RangeOptions,
  ReadOptions,
  Stored,
  StoredRow,
  Transaction,
  WatchOptions,
  WriteOptions,
  Written,
} from '../key-value-store.ts'
import type { Lease, LeaseOptions } from '../lease.ts'
import { RowCounter, spanOf } from '../row-counter.ts'
import { SingleWrites } from '../single-write.ts'
import { validateRowCount } from '../validate-row-count.ts'
import {
  validateCallOptions,
  validateClaim,
  validateCommitOptions,
  validateKey,
  validateKeys,
  validateLeaseOptions,
  validateRange,
  validateReadOptions,
  validateTransaction,
  validateWatch,
} from '../validation.ts'
import type { Watch } from '../watch.ts'
import { ReferenceLease } from './reference-lease.ts'
import type { ReferenceModel } from './reference-model.ts'
import { ReferenceWatch } from './reference-watch.ts'

export type Effect<Value> = (model: ReferenceModel) => Value

/**
 * A `KeyValueStore` client of a `ReferenceModel`. Each call takes effect atomically between its start and its return.
 *
 * ```ts
 * const model = new ReferenceModel()
 * const one = new ReferenceStore(model)
 * const other = new ReferenceStore(model)
 * ```
 */
export class ReferenceStore implements KeyValueStore {
  readonly guarantees: Guarantees = {
    engine: 'reference',
    read: 'strong',
    durability: 'memory',
    idempotentRetries: true,
    commit: 'partition',
    watch: true,
    leases: true,
    changeTracking: true,
  }
  readonly #model: ReferenceModel
  readonly #watches = new Set<ReferenceWatch>()
  /** The leases that are currently held. */
  readonly #leases = new Set<ReferenceLease>()
  /** Every lease that was ever granted to this store. */
  readonly #own = new WeakSet<Lease>()
  #isClosed = false
  readonly #single = new SingleWrites(
    (transaction, options) => this.#commit(transaction, options),
    (lease) => this.#isOwn(lease),
  )

  constructor(model: ReferenceModel) {
    this.#model = model
  }

  async get(key: Uint8Array, options?: ReadOptions): Promise<Stored> {
    validateKey(key)
    validateReadOptions(options)
    return this.read(options, (model) => model.get(key))
  }

  async getMany(keys: readonly Uint8Array[], options?: ReadOptions): Promise<Stored[]> {
    validateKeys(keys)
    validateReadOptions(options)
    return this.read(options, (model) => keys.map((key) => model.get(key)))
  }

  put(key: Uint8Array, value: Uint8Array, options?: PutOptions): Promise<Written> {
    return this.#single.put(key, value, options)
  }

  delete(key: Uint8Array, options?: WriteOptions): Promise<Deleted> {
    return this.#single.delete(key, options)
  }

  async *range(range: KeyRange, options?: RangeOptions): AsyncGenerator<StoredRow, void, undefined> {
    validateRange(range, options)
    const rows = await this.read(options, (model) => model.rows(range, options))
    const valueBytesMax = options?.valueBytesMax
    for (const row of rows) {
      this.checkOpen(options)
      // Always truncate values to `valueBytesMax`, although a store need not, so that tests detect a caller that uses
      // more of a value than it asked for.
      yield valueBytesMax === undefined ? row : { ...row, value: row.value.slice(0, valueBytesMax) }
    }
  }

  async count(ranges: readonly CountedRange[], options?: ReadOptions): Promise<CountResult> {
    validateRowCount(ranges, options)
    const counter = new RowCounter(ranges)
    for (const row of await this.read(options, (model) => model.rows(spanOf(ranges)))) counter.add(row)
    return counter.result
  }

  async commit(transaction: Transaction, options?: CallOptions): Promise<CommitResult> {
    validateTransaction(transaction, this.#isOwn)
    validateCommitOptions(options)
    return this.#commit(transaction, options)
  }

  async claim(request: ClaimRequest, options?: CallOptions): Promise<ClaimResult> {
    validateClaim(request, options)
    return this.write(options, (model) => model.claim(request))
  }

  watch(range: KeyRange, options: WatchOptions = {}): Watch {
    validateWatch(range, options)
    const watch = new ReferenceWatch(this.#model, range, options)
    if (this.#isClosed) watch.end(closed())
    this.#watches.add(watch)
    return watch
  }

  async cursor(options?: CallOptions): Promise<Cursor> {
    validateCallOptions(options)
    return this.#call(options, () => this.#model.cursor(this.#model.position()))
  }

  async lease(options: LeaseOptions): Promise<ReferenceLease> {
    validateLeaseOptions(options)
    const granted = await this.#call(options, () => this.#model.grant(options.ttlMs))
    const lease = new ReferenceLease(this.#model, granted, options.signal)
    this.#own.add(lease)
    this.#leases.add(lease)
    lease.signal.addEventListener('abort', () => this.#leases.delete(lease))
    return lease
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const watch of this.#watches) watch.end(closed())
    await Promise.all([...this.#leases].map((lease) => lease.release()))
  }

  /** Simulates a process crash: leases are neither released nor renewed. */
  abandon(): void {
    this.#isClosed = true
    for (const lease of this.#leases) lease.abandon()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  readonly #isOwn = (lease: Lease): boolean => this.#own.has(lease)

  async #commit(transaction: Transaction, options: CallOptions | undefined): Promise<CommitResult> {
    for (const operation of transaction.operations) {
      const signal = operation.kind === 'delete' ? undefined : operation.lease?.signal
      if (signal?.aborted) throw signal.reason
    }
    return this.write(options, (model) => model.commit(transaction))
  }

  protected read<Value>(options: CallOptions | undefined, effect: Effect<Value>): Promise<Value> {
    return this.#call(options, effect)
  }

  protected write<Value>(options: CallOptions | undefined, effect: Effect<Value>): Promise<Value> {
    return this.#call(options, effect)
  }

  /** Yields before and after the effect, so that concurrent calls interleave as they would with a remote store. */
  async #call<Value>(options: CallOptions | undefined, effect: Effect<Value>): Promise<Value> {
    this.checkOpen(options)
    await undefined
    this.checkOpen(options)
    const value = effect(this.#model)
    await undefined
    return value
  }

  protected checkOpen(options: CallOptions | undefined): void {
    if (this.#isClosed) throw closed()
    if (options?.signal?.aborted === true) {
      throw new DureError('aborted', 'the call was aborted before it took effect', {
        cause: options.signal.reason,
      })
    }
  }
}

const closed = (): DureError => new DureError('closed', 'the store was closed before this call took effect')
