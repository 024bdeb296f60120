import { DureError } from '../../../foundation/errors.ts'
import type { ClaimRequest, ClaimResult } from '../../../ports/key-value/claim.ts'
import { claimRows } from '../../../ports/key-value/claim-rows.ts'
import type { Cursor } from '../../../ports/key-value/cursor.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type {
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
} from '../../../ports/key-value/key-value-store.ts'
import type { Lease, LeaseOptions } from '../../../ports/key-value/lease.ts'
import type { Watch } from '../../../ports/key-value/watch.ts'
import type { Runtime } from '../../../runtime/runtime.ts'

/** The maximum one-way delay of a call. */
const DELAY_MS_MAX = 10
/** The share of calls that get no response. Half of them are applied, some of those after their timeout. */
const LOST_RATE = 0.02

/** The leases of all clients by id, each with the store that it was granted to. */
export type SharedLeases = Map<string, { readonly lease: Lease; readonly owner: KeyValueStore }>

/**
 * A store behind a simulated network: every call takes time, and some get no response. This gives clients of an
 * in-memory store the delays and unknown outcomes of a real cluster.
 */
export class DistantStore implements KeyValueStore {
  readonly #store: KeyValueStore
  readonly #runtime: Runtime
  readonly #leases: SharedLeases
  /**
   * Looks up any client's lease by id. Handing a lock over requires a commit that uses another client's lease, which a
   * real cluster allows too.
   */
  readonly manualLeases: { named(id: string): Lease } | undefined

  constructor(store: KeyValueStore, runtime: Runtime, leases?: SharedLeases) {
    this.#leases = leases ?? new Map()
    this.manualLeases = leases && { named: (id) => leases.get(id)!.lease }
    this.#store = store
    this.#runtime = runtime
  }

  get guarantees(): KeyValueStore['guarantees'] {
    return this.#store.guarantees
  }

  get(key: Uint8Array, options: ReadOptions = {}): Promise<Stored> {
    return this.#call(options.timeoutMs, () => this.#store.get(key, options))
  }

  getMany(keys: readonly Uint8Array[], options: ReadOptions = {}): Promise<readonly Stored[]> {
    return this.#call(options.timeoutMs, () => getMany(this.#store, keys, options))
  }

  put(key: Uint8Array, value: Uint8Array, options: PutOptions = {}): Promise<Written> {
    return this.#call(options.timeoutMs, () => this.#store.put(key, value, options))
  }

  delete(key: Uint8Array, options: WriteOptions = {}): Promise<Deleted> {
    return this.#call(options.timeoutMs, () => this.#store.delete(key, options))
  }

  commit(transaction: Transaction, options: { readonly timeoutMs?: number } = {}): Promise<CommitResult> {
    // Send a commit that uses a lease to the store instance that granted the lease, because no other accepts it.
    const [first] = transaction.operations
    const lease = first?.kind === 'put' ? first.lease : undefined
    const store = (lease && this.#leases.get(lease.id)?.owner) ?? this.#store
    return this.#call(options.timeoutMs, () => store.commit(transaction, options))
  }

  claim(request: ClaimRequest, options: { readonly timeoutMs?: number } = {}): Promise<ClaimResult> {
    return this.#call(options.timeoutMs, () => claimRows(this.#store, request, options, this.#runtime))
  }

  async *range(range: KeyRange, options: RangeOptions = {}): AsyncIterable<StoredRow> {
    yield* await this.#call(options.timeoutMs, () => Array.fromAsync(this.#store.range(range, options)))
  }

  watch(range: KeyRange, options?: WatchOptions): Watch {
    return this.#store.watch(range, options)
  }

  cursor(options: { readonly timeoutMs?: number } = {}): Promise<Cursor> {
    return this.#call(options.timeoutMs, () => this.#store.cursor(options))
  }

  lease(options: LeaseOptions): Promise<Lease> {
    return this.#call(options.timeoutMs, async () => {
      const lease = await this.#store.lease(options)
      this.#leases.set(lease.id, { lease, owner: this.#store })
      return lease
    })
  }

  close(): Promise<void> {
    return this.#store.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #call<Value>(timeoutMs = 5_000, call: () => Promise<Value>): Promise<Value> {
    const { random } = this.#runtime
    if (random.next() < LOST_RATE) {
      const happens = random.next()
      // Occasionally the call is applied after its timeout.
      const afterMs = happens < 0.1 ? timeoutMs + random.next() * timeoutMs : random.next() * DELAY_MS_MAX
      if (happens < 0.5) this.#runtime.timer(afterMs, () => void call().catch(() => {}))
      await this.#delay(timeoutMs)
      throw new DureError('timeout', 'no answer came', { outcome: 'unknown' })
    }
    await this.#delay(random.next() * DELAY_MS_MAX)
    try {
      return await call()
    } finally {
      await this.#delay(random.next() * DELAY_MS_MAX)
    }
  }

  #delay(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#runtime.timer(delayMs, resolve)
    })
  }
}
