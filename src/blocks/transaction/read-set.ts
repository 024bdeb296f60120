import { concatBytes, equalBytes } from '../../foundation/bytes.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type {
  CallOptions,
  Comparison,
  KeyRange,
  KeyValueStore,
  RangeComparison,
  ReadOptions,
  Stored,
  StoredRow,
} from '../../ports/key-value/key-value-store.ts'
import { limits, refuseCommitSize } from '../../ports/key-value/limits.ts'
import { preferLeader } from '../../ports/key-value/prefer-leader.ts'
import type { ReadBatcher } from '../core/batching/read-batcher.ts'
import type { TransactionRequests } from './transaction-requests.ts'
import type { UsedKey } from './used-keys.ts'

/** Where and how one attempt of a transaction reads. */
export interface ReadSource {
  readonly store: KeyValueStore
  /** Returns the options for the next store call, with the remaining time. */
  readonly options: () => CallOptions
  readonly requests: TransactionRequests
  readonly consistency: NonNullable<ReadOptions['consistency']>
  /** Undefined if the attempt's reads are not batched with those of other transactions. */
  readonly batcher: ReadBatcher | undefined
  /** Called before keys of a keyspace are read, with the first of them. */
  readonly onRead: (first: Pick<UsedKey, 'keyspace' | 'key'>) => void
}

export interface RangePage {
  readonly limit: number
  readonly reverse: boolean
}

/** The keys and ranges that an attempt has read. Each key is fetched once, so reads are repeatable. */
export class ReadSet {
  readonly #store: KeyValueStore
  readonly #options: () => CallOptions
  readonly #requests: TransactionRequests
  readonly #consistency: ReadOptions['consistency']
  readonly #batcher: ReadBatcher | undefined
  readonly #reads: UsedKey[] = []
  readonly #ranges: RangeComparison[] = []
  /** The rows that `range` has returned. */
  #listed: readonly StoredRow[] | undefined
  /** The number of requests to the store. The values of a single request come from one snapshot. */
  #requestCount = 0
  /**
   * Whether a read used eventual consistency, and so may have returned a value that was already outdated when the
   * transaction started.
   */
  #mayBeStale = false

  constructor({ store, options, requests, consistency, batcher }: ReadSource) {
    this.#store = store
    this.#options = options
    this.#requests = requests
    this.#consistency = consistency
    this.#batcher = batcher
  }

  get ranges(): readonly RangeComparison[] {
    return this.#ranges
  }

  get all(): readonly UsedKey[] {
    return this.#reads
  }

  /** Fetches `keys` in one request, skipping those that the attempt has already requested or written. */
  request(keys: readonly UsedKey[]): void {
    const unread = keys.filter(({ fetched, isWritten }) => fetched === undefined && !isWritten)
    for (const chunk of chunksOf(unread)) this.#startFetch(chunk)
  }

  async range(range: KeyRange): Promise<readonly StoredRow[]> {
    this.#requestCount++
    const rows = await this.#requests.send(false, () => this.#readRange(range))
    this.#ranges.push({ ...range, rows })
    this.#listed = this.#listed?.concat(rows) ?? rows
    return rows
  }

  /** The stored value of a key, if the attempt has read it by itself or in a range. */
  storedValueOf(used: UsedKey): Uint8Array | undefined {
    return (used.stored ?? this.#listed?.find(({ key }) => equalBytes(key, used.key)))?.value
  }

  /**
   * Reads the first `limit` rows of a range. Only the part that was read is validated at the commit, so changes to the
   * rest of the range cause no conflict.
   */
  async page(range: KeyRange, { limit, reverse }: RangePage): Promise<readonly StoredRow[]> {
    this.#requestCount++
    const rows: StoredRow[] = []
    await this.#requests.send(false, async () => {
      for await (const row of this.#store.range(range, { ...this.#options(), limit, reverse })) rows.push(row)
    })
    const last = rows.length === limit ? rows.at(-1)!.key : undefined
    const read = last === undefined ? {} : reverse ? { from: last } : { to: keyAfter(last) }
    this.#ranges.push({ ...range, ...read, rows: reverse ? rows.toReversed() : rows })
    return rows
  }

  /** Makes the commit conditional on the version of an existing key that was read outside this read set. */
  require({ key, version }: Comparison): void {
    this.#requestCount++
    this.#ranges.push({ from: key, to: keyAfter(key), rows: [{ key, version }] })
  }

  /**
   * Returns whether the attempt's reads form a consistent snapshot, by checking that no key or range has changed since
   * it was read. Rejects if the store cannot be read.
   */
  async isConsistent(): Promise<boolean> {
    if (this.#requestCount <= 1 && !this.#mayBeStale) return true
    await Promise.allSettled(this.#reads.map(({ fetched }) => fetched))
    // A read that failed gave the transaction no value, so it needs no validation.
    const arrived = this.#reads.filter(({ stored }) => stored !== undefined)
    const reads = chunksOf(arrived).map(async (chunk) => {
      const keys = chunk.map(({ key }) => key)
      const current = await this.#requests.send(false, () =>
        getMany(this.#store, keys, { ...this.#options(), consistency: 'strong' }),
      )
      return current.every(({ version }, i) => version === chunk[i]!.stored!.version)
    })
    const ranges = this.#ranges.map(async ({ from, to, rows }) => {
      const current = await this.#readRange({ from, to })
      return current.length === rows.length && current.every(({ version }, i) => version === rows[i]!.version)
    })
    return (await Promise.all([...reads, ...ranges])).every((isSame) => isSame)
  }

  #startFetch(keys: readonly UsedKey[]): void {
    this.#requestCount++
    if (this.#consistency === 'eventual') this.#mayBeStale = true
    const fetch = (): Promise<readonly Stored[]> => this.#fetch(keys.map(({ key }) => key))
    const fetched = this.#requests.send(false, fetch).then((all) => {
      for (let i = 0; i < all.length; i++) keys[i]!.stored ??= all[i]
    })
    // Prevent an unhandled rejection if the transaction never awaits this read. Code that awaits it still gets the
    // error.
    fetched.catch(ignore)
    for (const used of keys) {
      // The same key may occur twice in `keys`.
      if (used.fetched !== undefined) continue
      used.fetched = fetched
      this.#reads.push(used)
    }
  }

  #fetch(keys: readonly Uint8Array[]): Promise<readonly Stored[]> {
    const store = this.#store
    if (this.#batcher !== undefined && keys.every((key) => this.#requests.mayShare(key))) {
      return this.#batcher.read(keys, this.#options, this.#requests.wasQueued)
    }
    const options = { ...this.#options(), consistency: this.#consistency, ...preferLeader }
    return keys.length === 1
      ? store.get(keys[0]!, options).then((one) => [one])
      : getMany(store, keys, options)
  }

  async #readRange(range: KeyRange): Promise<StoredRow[]> {
    const rows: StoredRow[] = []
    const limit = limits.comparedRowsMax + 1
    const options = { ...this.#options(), consistency: 'strong', limit } as const
    for await (const row of this.#store.range(range, options)) rows.push(row)
    if (rows.length < limit) return rows
    refuseCommitSize(
      `a transaction lists more than ${limits.comparedRowsMax} entries`,
      'list a smaller range, or use `keyspace.list` outside the transaction',
    )
  }
}

const keyAfter = (key: Uint8Array): Uint8Array => concatBytes([key, Uint8Array.of(0)])

const ignore = (): void => {}

/** Splits the items into chunks of the maximum size of one request. */
function chunksOf<Item>(items: readonly Item[]): (readonly Item[])[] {
  if (items.length <= limits.commitOperationsMax) return items.length === 0 ? [] : [items]
  const chunks: Item[][] = []
  for (let from = 0; from < items.length; from += limits.commitOperationsMax) {
    chunks.push(items.slice(from, from + limits.commitOperationsMax))
  }
  return chunks
}
