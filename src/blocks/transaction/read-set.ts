import { DureError } from '../../foundation/errors.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type {
  CallOptions,
  KeyRange,
  KeyValueStore,
  RangeComparison,
  ReadOptions,
  Stored,
  StoredRow,
} from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import type { ReadBatcher } from '../core/batching/read-batcher.ts'
import type { UsedKey } from './used-keys.ts'

/** Where and how one run of a function reads. */
export interface ReadSource {
  readonly store: KeyValueStore
  /** For the next call of the store. */
  readonly options: () => CallOptions
  readonly consistency: NonNullable<ReadOptions['consistency']>
  /** Undefined if it reads alone. */
  readonly shared: ReadBatcher | undefined
}

/** What a transaction has read: each key once, so that it sees one value of it. */
export class Reads {
  readonly #store: KeyValueStore
  readonly #options: () => CallOptions
  readonly #consistency: ReadOptions['consistency']
  readonly #shared: ReadBatcher | undefined
  readonly #reads: UsedKey[] = []
  readonly #ranges: RangeComparison[] = []
  /** So many times the store was asked: what one answer holds is of one moment. */
  #moments = 0
  /** Whether some of it may be older than the transaction. */
  #mayBeOld = false

  constructor({ store, options, consistency, shared }: ReadSource) {
    this.#store = store
    this.#options = options
    this.#consistency = consistency
    this.#shared = shared
  }

  get ranges(): readonly RangeComparison[] {
    return this.#ranges
  }

  get all(): readonly UsedKey[] {
    return this.#reads
  }

  /** Asks with one request for all of these that were neither asked for nor written before. */
  askTogether(keys: readonly UsedKey[]): void {
    const unread = keys.filter(({ answered, isWritten }) => answered === undefined && !isWritten)
    for (const part of partsOf(unread)) this.#ask(part)
  }

  async range(range: KeyRange): Promise<readonly StoredRow[]> {
    this.#moments++
    const rows = await this.#readRange(range)
    this.#ranges.push({ ...range, rows })
    return rows
  }

  /**
   * Whether all of it stood there at one moment since the first read: it does when nothing has another version now. Rejects when the store does not
   * tell.
   */
  async wereOneMoment(): Promise<boolean> {
    if (this.#moments <= 1 && !this.#mayBeOld) return true
    await Promise.allSettled(this.#reads.map(({ answered }) => answered))
    // What could not be read has misled nobody.
    const arrived = this.#reads.filter(({ stored }) => stored !== undefined)
    const reads = partsOf(arrived).map(async (part) => {
      const keys = part.map(({ key }) => key)
      const now = await getMany(this.#store, keys, { ...this.#options(), consistency: 'strong' })
      return now.every(({ version }, i) => version === part[i]!.stored!.version)
    })
    const ranges = this.#ranges.map(async ({ from, to, rows }) => {
      const now = await this.#readRange({ from, to })
      return now.length === rows.length && now.every(({ version }, i) => version === rows[i]!.version)
    })
    return (await Promise.all([...reads, ...ranges])).every((isSame) => isSame)
  }

  #ask(keys: readonly UsedKey[]): void {
    this.#moments++
    if (this.#consistency === 'eventual') this.#mayBeOld = true
    const answered = this.#fetch(keys.map(({ key }) => key)).then((all) => {
      for (let i = 0; i < all.length; i++) keys[i]!.stored ??= all[i]
    })
    // Whoever needs it is told, and the function may not wait for what it asked.
    answered.catch(ignore)
    for (const used of keys) {
      // A list may name a key twice.
      if (used.answered !== undefined) continue
      used.answered = answered
      this.#reads.push(used)
    }
  }

  #fetch(keys: readonly Uint8Array[]): Promise<readonly Stored[]> {
    const store = this.#store
    if (this.#shared !== undefined && keys.every((key) => store.prefersSharedCalls?.(key))) {
      return this.#shared.read(keys, this.#options)
    }
    const options = { ...this.#options(), consistency: this.#consistency }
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
    throw new DureError(
      'invalid',
      `a transaction lists more than ${limits.comparedRowsMax} entries: ask for a smaller part, or list the keyspace itself`,
    )
  }
}

const ignore = (): void => {}

/** As many at a time as one request may read. */
function partsOf<Item>(items: readonly Item[]): (readonly Item[])[] {
  if (items.length <= limits.commitOperationsMax) return items.length === 0 ? [] : [items]
  const parts: Item[][] = []
  for (let from = 0; from < items.length; from += limits.commitOperationsMax) {
    parts.push(items.slice(from, from + limits.commitOperationsMax))
  }
  return parts
}
