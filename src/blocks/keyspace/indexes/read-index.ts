import { checksum } from '../../../foundation/checksum.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { KeyRange, Stored, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { errorText } from '../../core/error-text.ts'
import type { ListedEntry } from '../list-options.ts'
import type { OnUnreadable } from '../unreadable-entry.ts'
import type { Catalog } from './catalog.ts'
import { chunksOf, type IndexCall } from './index-call.ts'
import type { DeclaredIndex } from './index-definition.ts'
import { decodeRecord, PENDING, restOf, SKIPPED, slotOf } from './index-layout.ts'
import { type Bounds, boundsAfter, isWithin } from './index-range.ts'
import { type Binary, endOfValue, textOfBinary } from './index-value.ts'
import { type IndexedKeyspace, indexValueOf, quotedKey } from './indexed-keyspace.ts'
import { Repair } from './repair.ts'
import { reportSkipped } from './row-values.ts'

/** A row and its position in an index. */
export interface Hit {
  readonly position: Binary
  readonly entry: ListedEntry<unknown>
}

export interface ReadRequest {
  readonly bounds: Bounds
  /** The number of matching rows that the caller needs. */
  readonly count: number
  readonly where?: ((entry: ListedEntry<unknown>) => boolean) | undefined
  readonly onUnreadable?: OnUnreadable | undefined
}

/**
 * The read methods that an index uses inside `dure.transact`. The transaction commits only if their results are
 * unchanged.
 */
export interface TransactionReads {
  /** Reads the first `limit` rows of a range. Changes beyond the last row read do not make the transaction conflict. */
  range(
    range: KeyRange,
    options: { readonly limit: number; readonly reverse: boolean },
  ): Promise<readonly StoredRow[]>
  /** Reads rows of the keyspace, including the transaction's own writes. */
  rows(keys: readonly string[]): Promise<readonly Stored[]>
  /** Makes the commit fail unless a key has the version of `comparison`. */
  require(comparison: Catalog['comparison']): void
  /** The keys of the keyspace that the transaction has written. */
  readonly written: readonly Binary[]
}

const SCAN_ROWS_MAX = 1_000

export const sortHits = (hits: Hit[], { reverse }: Bounds): Hit[] =>
  hits.sort((left, right) => (left.position < right.position !== reverse ? -1 : 1))

/**
 * One read of a fully built index. Index entries may be stale, so they serve only to find candidate rows. Each row is
 * then filtered and sorted by its current value.
 */
export class IndexRead {
  readonly #space: IndexedKeyspace
  readonly #index: DeclaredIndex
  readonly #catalog: Catalog
  readonly #call: IndexCall
  readonly #repair: Repair
  readonly #tx: TransactionReads | undefined
  /** Whether an entry disagreed with its row, for example because the row was written during the read. */
  sawStaleEntry = false

  constructor(
    space: IndexedKeyspace,
    index: DeclaredIndex,
    catalog: Catalog,
    call: IndexCall,
    tx?: TransactionReads,
  ) {
    this.#space = space
    this.#index = index
    this.#catalog = catalog
    this.#call = call
    this.#repair = new Repair(space, catalog, call)
    this.#tx = tx
  }

  /**
   * Returns the first matching rows in index order. The caller must then check that the index definitions have not
   * changed.
   */
  async run(request: ReadRequest): Promise<Hit[]> {
    const { bounds, count, where } = request
    const isWanted = (hit: Hit | undefined): hit is Hit =>
      hit !== undefined && isWithin(bounds, hit.position) && (where?.(hit.entry) ?? true)
    const seen = await this.#keysWithoutEntries()
    let hits: Hit[] = []
    for (const keys of chunksOf([...seen], SCAN_ROWS_MAX)) {
      const found = await this.#hitsOf(keys, request)
      hits = sortHits([...hits, ...found.filter(isWanted)], bounds).slice(0, count)
    }
    for (let rest = bounds, limit = count; rest.from < rest.to; limit *= 2) {
      limit = Math.min(limit, SCAN_ROWS_MAX)
      const positions = await this.#positions(rest, limit)
      const proposed = positions.map(split).filter(({ key }) => !seen.has(key) && seen.add(key))
      const found = await this.#hitsOf(
        proposed.map(({ key }) => key),
        request,
      )
      await this.#removeStale(proposed.filter(({ position }, i) => found[i]?.position !== position))
      hits = sortHits([...hits, ...found.filter(isWanted)], bounds).slice(0, count)
      if (positions.length < limit) break
      rest = boundsAfter(rest, positions.at(-1)!)
      // A full page is not always final. A row found through a stale entry is sorted by its current value, so it can
      // come after entries that are still unread. Stop only if the last result precedes all unread entries.
      if (hits.length === count && !isWithin(rest, hits.at(-1)!.position)) break
    }
    return hits
  }

  /** Returns the keys of the rows that may be missing from the index, which the read must therefore check directly. */
  async #keysWithoutEntries(): Promise<Set<Binary>> {
    const { layout } = this.#space
    const keys = await this.#repair.foreignWrites([this.#index])
    if (this.#tx === undefined) return keys
    this.#tx.require(this.#catalog.comparison)
    for (const prefix of [layout.mark(''), layout.entry(slotOf(this.#index.name, PENDING))]) {
      const rows = await this.#tx.range(prefixRange(prefix), {
        limit: limits.comparedRowsMax + 1,
        reverse: false,
      })
      for (const { key } of rows) keys.add(restOf(key, prefix))
    }
    keys.delete('')
    return new Set([...keys, ...this.#tx.written])
  }

  async #positions({ from, to, reverse }: Bounds, limit: number): Promise<Binary[]> {
    const { layout } = this.#space
    const prefix = layout.entry(slotOf(this.#index.name, ''))
    // Truncate each bound to one byte more than the maximum key length. No index entry is that long, so the result is
    // the same.
    const bound = (position: Binary) =>
      layout.entry(slotOf(this.#index.name, position)).subarray(0, limits.keyBytesMax + 1)
    const range = { from: bound(from), to: bound(to) }
    const rows = await (this.#tx ?? this.#call).range(range, { limit, reverse })
    return rows.map(({ key }) => restOf(key, prefix))
  }

  async #hitsOf(keys: readonly Binary[], { onUnreadable }: ReadRequest): Promise<(Hit | undefined)[]> {
    const space = this.#space
    const rows = await (this.#tx?.rows(keys.map(textOfBinary)) ??
      this.#call.get(keys.map((key) => space.layout.row(key))))
    const hits: (Hit | undefined)[] = []
    for (const [i, row] of rows.entries()) {
      const key = textOfBinary(keys[i]!)
      let value: unknown
      try {
        value = row.exists ? await space.read(key, row.value) : undefined
      } catch (error) {
        hits.push(undefined)
        // A skipped row has entries only to reserve its value. No release is known to read it, so it fails no read.
        const [record] = await this.#call.get([space.layout.record(keys[i]!)])
        if (decodeRecord(record!).slots.includes(slotOf(this.#index.name, SKIPPED))) continue
        if (onUnreadable === undefined) throw error
        await onUnreadable({ key, bytes: row.value!, version: row.version, error: error as DureError })
        continue
      }
      hits.push(
        row.exists ? hitOf(space, this.#index, keys[i]!, { key, value, version: row.version }) : undefined,
      )
    }
    return hits
  }

  async #removeStale(entries: readonly { readonly value: Binary; readonly key: Binary }[]): Promise<void> {
    if (entries.length === 0) return
    this.sawStaleEntry = true
    const stale: { slot: Binary; key: Binary }[] = []
    for (const batch of chunksOf(entries, limits.commitOperationsMax / 2 - 1)) {
      const { layout } = this.#space
      const keys = batch.flatMap(({ key }) => [layout.row(key), layout.record(key)])
      const [definitions, ...found] = await this.#call.get([layout.definitions, ...keys])
      if (definitions!.version !== this.#catalog.comparison.version) return
      for (const [i, { value, key }] of batch.entries()) {
        if (await this.#isStale(value, key, found[2 * i]!, found[2 * i + 1]!))
          stale.push({ slot: slotOf(this.#index.name, value), key })
      }
    }
    // Do not clean up stale index entries inside a transaction: the transaction has read them, so deleting them would
    // make its own commit conflict.
    if (this.#tx === undefined) await this.#repair.staleEntries(stale)
  }

  /**
   * Returns whether an index entry is out of date with its row. Throws `invalid` if the row is unchanged but now gives
   * another index value, which means that the index function `by` was changed.
   */
  async #isStale(value: Binary, key: Binary, row: Stored, stored: Stored): Promise<boolean> {
    const [space, { name, version }] = [this.#space, this.#index]
    const { checksum: indexed, slots } = decodeRecord(stored)
    if (!row.exists || indexed !== checksum(row.value)) return true
    if (!slots.includes(slotOf(name, value))) return true
    if (slots.includes(slotOf(name, PENDING)) || slots.includes(slotOf(name, SKIPPED))) return true
    let current: unknown
    try {
      current = await space.read(textOfBinary(key), row.value)
    } catch {
      // This process cannot decode the row, and `onUnreadable` has been told. Keep its index entry for processes that
      // can.
      return false
    }
    if (indexValueOf(space, this.#index, key, current) === value) return false
    throw new DureError(
      'invalid',
      `${space.where}: \`by\` of the index ${name} returns another value for the key ${quotedKey(key)} than when the row was indexed: if you changed it, declare the index with version: ${version + 1}, which rebuilds it`,
    )
  }
}

function split(position: Binary): {
  readonly position: Binary
  readonly value: Binary
  readonly key: Binary
} {
  const end = endOfValue(position)
  return { position, value: position.slice(0, end), key: position.slice(end) }
}

/**
 * Computes the position of a row in an index. Undefined if the index leaves the row out, or if it cannot be indexed.
 */
export function hitOf(
  space: IndexedKeyspace,
  index: DeclaredIndex,
  key: Binary,
  entry: ListedEntry<unknown>,
): Hit | undefined {
  try {
    const value = indexValueOf(space, index, key, entry.value)
    return value === undefined ? undefined : { position: value + key, entry }
  } catch (error) {
    reportSkipped(space, key, errorText(error))
    return undefined
  }
}
