import { DureError } from '../../foundation/errors.ts'
import { allowsStaleRead } from '../../ports/key-value/allows-stale-read.ts'
import type { ClaimRequest, ClaimResult } from '../../ports/key-value/claim.ts'
import { type ClaimRuntime, claimOptimistically } from '../../ports/key-value/claim-rows.ts'
import type { CountedRange, CountResult } from '../../ports/key-value/count.ts'
import { countByScan } from '../../ports/key-value/count-rows.ts'
import type { Cursor } from '../../ports/key-value/cursor.ts'
import type { Guarantees } from '../../ports/key-value/guarantees.ts'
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
} from '../../ports/key-value/key-value-store.ts'
import type { Lease, LeaseOptions } from '../../ports/key-value/lease.ts'
import type { Pipelining } from '../../ports/key-value/pipelining.ts'
import { SingleWrites } from '../../ports/key-value/single-write.ts'
import type { ReportsSpace, SpaceReport } from '../../ports/key-value/store-space.ts'
import { validateRowCount } from '../../ports/key-value/validate-row-count.ts'
import {
  validateCallOptions,
  validateCommitOptions,
  validateKey,
  validateKeys,
  validateLeaseOptions,
  validateRange,
  validateReadOptions,
  validateTransaction,
  validateWatch,
} from '../../ports/key-value/validation.ts'
import { absent, versionFromNumber } from '../../ports/key-value/version.ts'
import type { Watch } from '../../ports/key-value/watch.ts'
import { Call, Calls } from '../core/call.ts'
import { Connections } from './connection/connections.ts'
import { countKeys } from './count.ts'
import { Keys } from './keys.ts'
import { LeaseKeeper } from './lease/lease-keeper.ts'
import { Leases } from './lease/leases.ts'
import { TtlLeases } from './lease/ttl-leases.ts'
import type { EtcdOptions } from './options.ts'
import { readRange } from './range.ts'
import { Rpc } from './rpc.ts'
import { SpaceReader } from './space/space-reader.ts'
import { syncChangeMarks } from './sync-change-marks.ts'
import { cursorOf } from './watch/watch-position.ts'
import { WatchSource } from './watch/watch-source.ts'
import {
  decodeRange,
  decodeTransaction,
  encodeRange,
  encodeTransaction,
  type KeyValue,
} from './wire/key-value-messages.ts'
import { Slots } from './write/slots.ts'
import { Writes } from './write/writes.ts'

const CLOSE_TIMEOUT_MS = 2_000
/**
 * How long `close` waits for etcd to remove the store's leases and write-deduplication keys. If that fails, they
 * expire.
 */
const CLEAN_UP_TIMEOUT_MS = 1_000

const systemRuntime: ClaimRuntime = {
  clock: { monotonicMs: () => performance.now() },
  random: { next: () => Math.random() },
  timer(delayMs, fire) {
    const timer = setTimeout(fire, delayMs)
    return { cancel: () => clearTimeout(timer) }
  },
}

/**
 * The guarantees with etcd's default settings. docs/stores/etcd.md lists the settings and versions that
 * weaken them.
 */
export const etcdGuarantees: Guarantees = {
  engine: 'etcd',
  read: 'strong',
  durability: 'majority-synced',
  idempotentRetries: true,
  commit: 'partition',
  watch: true,
  leases: true,
}

/** Implements `KeyValueStore` on an etcd cluster. */
export class EtcdStore implements KeyValueStore, Pipelining, ReportsSpace {
  readonly sharesCallsInBursts = true
  readonly guarantees: Guarantees = etcdGuarantees
  readonly #calls = new Calls('no etcd member responded')
  readonly #keys: Keys
  readonly #connections: Connections
  readonly #rpc: Rpc
  readonly #keeper: LeaseKeeper
  readonly #slots: Slots
  readonly #writes: Writes
  readonly #leases: Leases
  readonly #watches: WatchSource
  readonly #space: SpaceReader
  #closing: Promise<void> | undefined
  readonly #single = new SingleWrites(
    (transaction, options) =>
      this.#calls.run(options, (call) => this.#writes.commit(call, transaction, false)),
    (lease) => this.#leases.isOwn(lease),
  )

  constructor(options: EtcdOptions, { isMigration = false } = {}) {
    this.#keys = new Keys(options.keyPrefix ?? '')
    this.#connections = new Connections(options, this.#keys, isMigration)
    this.#rpc = new Rpc(this.#connections)
    this.#keeper = new LeaseKeeper(this.#connections)
    this.#slots = new Slots(this.#rpc, this.#keys, this.#keeper)
    this.#writes = new Writes(this.#rpc, this.#keys, this.#slots, new TtlLeases(this.#rpc, this.#keeper))
    this.#leases = new Leases(this.#rpc, this.#calls, this.#keys, this.#keeper)
    this.#watches = new WatchSource(this.#rpc, this.#keys)
    this.#space = new SpaceReader(this.#rpc)
  }

  async get(key: Uint8Array, options?: ReadOptions): Promise<Stored> {
    validateKey(key)
    validateReadOptions(options)
    const message = encodeRange({
      key: this.#keys.toEtcdKey(key),
      serializable: allowsStaleRead(options),
    })
    return this.#calls.run(options, async (call) => {
      const { header, pairs } = decodeRange(await this.#rpc.request(call, '/etcdserverpb.KV/Range', message))
      this.#connections.checkHeader(header)
      return storedOf(pairs)
    })
  }

  async getMany(keys: readonly Uint8Array[], options?: ReadOptions): Promise<Stored[]> {
    validateKeys(keys)
    validateReadOptions(options)
    const serializable = allowsStaleRead(options)
    const success = keys.map((key) => ({
      kind: 'range' as const,
      key: this.#keys.toEtcdKey(key),
      serializable,
    }))
    const message = encodeTransaction({ compares: [], success, failure: [] })
    return this.#calls.run(options, async (call) => {
      const answer = decodeTransaction(await this.#rpc.request(call, '/etcdserverpb.KV/Txn', message))
      this.#connections.checkHeader(answer.header)
      return answer.responses.map((response) => storedOf(response.kind === 'range' ? response.pairs : []))
    })
  }

  put(key: Uint8Array, value: Uint8Array, options?: PutOptions): Promise<Written> {
    return this.#single.put(key, value, options)
  }

  delete(key: Uint8Array, options?: WriteOptions): Promise<Deleted> {
    return this.#single.delete(key, options)
  }

  range(range: KeyRange, options?: RangeOptions): AsyncIterable<StoredRow> {
    return this.#range(range, options)
  }

  async count(ranges: readonly CountedRange[], options?: ReadOptions): Promise<CountResult> {
    validateRowCount(ranges, options)
    return (
      (await countKeys(this.#rpc, this.#calls, this.#keys, ranges, options)) ??
      countByScan(this, ranges, options)
    )
  }

  async commit(transaction: Transaction, options?: CallOptions): Promise<CommitResult> {
    validateTransaction(transaction, this.#leases.isOwn)
    validateCommitOptions(options)
    return this.#calls.run(options, (call) => this.#writes.commit(call, transaction, true))
  }

  /**
   * Claims rows optimistically: reads candidates, then commits only if they are unchanged. An etcd transaction cannot
   * select the rows itself.
   */
  claim(request: ClaimRequest, options?: CallOptions): Promise<ClaimResult> {
    return claimOptimistically(this, request, options, systemRuntime)
  }

  async syncChangeMarks(keyspace: string, options?: CallOptions): Promise<void> {
    validateCallOptions(options)
    const dependencies = { store: this, rpc: this.#rpc, calls: this.#calls, keys: this.#keys }
    return syncChangeMarks(dependencies, keyspace, options)
  }

  watch(range: KeyRange, options?: WatchOptions): Watch {
    validateWatch(range, options)
    if (this.#calls.isClosed) throw new DureError('closed', 'the store was closed before this call')
    return this.#watches.watch(range, options)
  }

  async cursor(options?: CallOptions): Promise<Cursor> {
    validateCallOptions(options)
    return this.#calls.run(options, async (call) => cursorOf(await this.#watches.now(call)))
  }

  reportSpace(options?: CallOptions): Promise<SpaceReport> {
    return this.#calls.run(options, (call) => this.#space.read(call))
  }

  async lease(options: LeaseOptions): Promise<Lease> {
    validateLeaseOptions(options)
    return this.#leases.grant(options)
  }

  close(options?: { readonly timeoutMs?: number }): Promise<void> {
    this.#closing ??= this.#close(options?.timeoutMs ?? CLOSE_TIMEOUT_MS)
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /**
   * Reads a key range. It is a generator so that invalid arguments throw on the first iteration, not at the call, as in
   * the other engines.
   */
  async *#range(
    range: KeyRange,
    options: RangeOptions | undefined,
  ): AsyncGenerator<StoredRow, void, undefined> {
    validateRange(range, options)
    yield* readRange(this.#rpc, this.#calls, this.#keys, range, options)
  }

  async #close(timeoutMs: number): Promise<void> {
    const watches = this.#watches.close()
    await this.#calls.close(timeoutMs)
    await watches
    const { inUse } = this.#connections
    if (inUse !== undefined) {
      await Promise.allSettled([
        this.#leases.close(CLEAN_UP_TIMEOUT_MS),
        this.#slots.close(new Call(CLEAN_UP_TIMEOUT_MS)),
      ])
    } else {
      await this.#leases.close(undefined)
    }
    this.#keeper.close()
    this.#space.close()
    this.#connections.close()
  }
}

/** Converts the result of reading one key, which is zero or one key-value pairs, to a `Stored`. */
function storedOf([pair]: readonly KeyValue[]): Stored {
  if (pair === undefined) return { exists: false, value: undefined, version: absent }
  return { exists: true, value: new Uint8Array(pair.value), version: versionFromNumber(pair.modRevision) }
}
