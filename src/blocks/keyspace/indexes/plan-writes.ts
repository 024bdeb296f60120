import { checksum } from '../../../foundation/checksum.ts'
import { DureError } from '../../../foundation/errors.ts'
import type {
  Comparison,
  Expiry,
  KeyRange,
  Operation,
  RangeComparison,
  StoredRow,
} from '../../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument, refuseCommitSize } from '../../../ports/key-value/limits.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import { finishDrop } from './build.ts'
import { type Catalog, outdatedError, undeclaredError, uniqueNames } from './catalog.ts'
import type { IndexCall } from './index-call.ts'
import type { DeclaredIndex } from './index-definition.ts'
import {
  decodeRecord,
  indexOfSlot,
  NO_RECORD,
  type RowRecord,
  restOf,
  type Slot,
  slotOf,
} from './index-layout.ts'
import type { IndexSet } from './index-set.ts'
import { type Binary, textOfBinary } from './index-value.ts'
import { type IndexedKeyspace, indexValueOf, quotedKey } from './indexed-keyspace.ts'
import { Repair } from './repair.ts'
import { rowOperations } from './row-change.ts'
import { estimatedValueOf } from './row-values.ts'

/** The comparisons and operations that a commit must add to its own writes, so that the indexes stay correct. */
export interface IndexChanges {
  readonly comparisons: Comparison[]
  readonly ranges: RangeComparison[]
  readonly operations: Operation[]
}

interface RowWrite {
  readonly key: Binary
  readonly bytes: Uint8Array | undefined
  /**
   * The row's value, decoded from `bytes`, so that the index function `by` sees the same value as in an index build or
   * repair.
   */
  readonly value: unknown
  readonly expiry: Expiry
}

/** A unique-index value that a write wants to give its row. No other row may have this value. */
interface UniqueClaim {
  readonly index: DeclaredIndex
  readonly slot: Slot
  readonly write: RowWrite
}

/**
 * The index entries that each written row will have after the commit, and the values among them that must be unique.
 */
interface Slots {
  readonly slots: readonly Slot[][]
  readonly claims: readonly UniqueClaim[]
}

/**
 * The index metadata of a row before the commit. `version` is the version of `record`, which lists the row's index
 * entries.
 */
interface RowState {
  readonly record: RowRecord
  readonly version: Version
  readonly isMarked: boolean
}

type Row = Pick<StoredRow, 'key' | 'value'>

const NEW_ROW: RowState = { record: NO_RECORD, version: absent, isMarked: false }

/**
 * How long the first write waits for a unique index to be built. A finished index saves the write from scanning the
 * rows to check uniqueness.
 */
const UNIQUE_BUILD_WAIT_MS = 1_000
/**
 * While a unique index is being built, a write checks uniqueness by scanning the keyspace, if it has at most this many
 * rows. Otherwise it waits for the build.
 */
const UNIQUE_SCAN_ROWS_MAX = 1_000

/**
 * How many index entries to request at first when looking up which rows have a unique value. There are rarely more, and
 * a small limit lets some engines batch several range reads into one request.
 */
const USUAL_HOLDERS_MAX = 4

/** Plans the index changes for puts and deletes of one keyspace. */
export class WritePlanner {
  readonly #set: IndexSet
  readonly #space: IndexedKeyspace
  readonly #writes: readonly RowWrite[]
  readonly #call: IndexCall

  private constructor(set: IndexSet, writes: readonly RowWrite[], call: IndexCall) {
    this.#set = set
    this.#space = set.space
    this.#writes = writes
    this.#call = call
  }

  static async of(set: IndexSet, operations: readonly Operation[], call: IndexCall): Promise<WritePlanner> {
    const { layout, where } = set.space
    const prefix = layout.row('')
    const writes: RowWrite[] = []
    for (const operation of operations) {
      const key = restOf(operation.key, prefix)
      const excessBytes = layout.mark(key).length - limits.keyBytesMax
      if (operation.kind === 'delete') {
        // A key that is too long to be indexed has no index entries, so its deletion needs no index changes.
        if (excessBytes <= 0) writes.push({ key, bytes: undefined, value: undefined, expiry: {} })
        continue
      }
      if (excessBytes > 0)
        refuseArgument(
          `a key of ${where} has ${key.length} bytes, too many for an index entry`,
          'use a shorter key',
        )
      const { value: bytes, ttlMs, lease } = operation
      const expiry = { ...(ttlMs !== undefined && { ttlMs }), ...(lease !== undefined && { lease }) }
      writes.push({ key, bytes, value: await set.space.read(textOfBinary(key), bytes), expiry })
    }
    return new WritePlanner(set, writes, call)
  }

  /**
   * Plans the index changes without reading, on the assumption that the rows are new and their unique values are free.
   */
  async assumingInsert(): Promise<IndexChanges> {
    const catalog = await this.#catalog()
    const { slots, claims } = this.#slots(catalog)
    if (claims.some(({ index }) => !catalog.isReady(index)) || !this.#canEnforce(catalog))
      return this.afterReading(false)
    if (claims.length > 0)
      await this.#space.context.store.syncChangeMarks?.(this.#space.name, this.#call.options())
    return this.#changes(
      catalog,
      { slots, claims },
      this.#writes.map(() => NEW_ROW),
    )
  }

  /**
   * Reads the index metadata of the written rows, and plans the index changes. Throws `not-unique` for a duplicate
   * value.
   *
   * Without `repairsFirst` the plan is optimistic: it assumes that all rows are indexed and that the new unique values
   * are free. The plan's commit conditions fail if either assumption is wrong.
   *
   * With `repairsFirst` it checks the rows that are not indexed yet, and the commit succeeds even if more such rows are
   * written meanwhile. Otherwise a steady writer that does not declare the index would block all other writers.
   */
  async afterReading(repairsFirst: boolean): Promise<IndexChanges> {
    const { context, layout, name } = this.#space
    for (let catalog = await this.#catalog(); ;) {
      if (!this.#canEnforce(catalog)) {
        catalog = await this.#restoreEnforcement()
        continue
      }
      const { slots, claims } = this.#slots(catalog)
      const repair = new Repair(this.#space, catalog, this.#call)
      let unrepaired: Iterable<Binary> = []
      if (claims.length > 0 && repairsFirst) unrepaired = await repair.foreignWrites(indexesOf(claims))
      else if (claims.length > 0) await context.store.syncChangeMarks?.(name, this.#call.options())
      const keys = this.#writes.flatMap(({ key }) => [layout.record(key), layout.mark(key)])
      const [[definitions, ...found], holders] = await Promise.all([
        this.#call.get([layout.definitions, ...keys]),
        repairsFirst ? Promise.all(claims.map(({ slot }) => this.#holders(slot))) : undefined,
      ])
      if (definitions!.version !== catalog.comparison.version) {
        catalog = await this.#set.load(this.#call)
        continue
      }
      if (holders !== undefined && !(await this.#areFree(catalog, claims, holders, repair))) continue
      await this.#checkUnrepairedRows([...unrepaired], claims)
      const unchecked = await this.#checkUnindexedRows(catalog, claims)
      if (unchecked !== undefined) {
        // The entries built so far may already show that the value is taken.
        if (!repairsFirst) return this.afterReading(true)
        catalog = await this.#waitForBuild(unchecked)
        continue
      }
      this.#set.expectsInsert = found.every(({ exists }) => !exists)
      const rows = this.#writes.map((_, i) => ({
        record: decodeRecord(found[2 * i]!),
        version: found[2 * i]!.version,
        isMarked: found[2 * i + 1]!.exists,
      }))
      return this.#changes(catalog, { slots, claims }, rows, holders)
    }
  }

  #changes(
    catalog: Catalog,
    { slots, claims }: Slots,
    rows: readonly RowState[],
    holders?: RangeComparison[],
  ): IndexChanges {
    const { layout } = this.#space
    const comparisons = [catalog.comparison]
    const operations: Operation[] = []
    for (const [i, { key, bytes, expiry }] of this.#writes.entries()) {
      const { record: before, version, isMarked } = rows[i]!
      comparisons.push({ key: layout.record(key), version })
      const change = { key, bytes, expiry, slots: slots[i]!, before, isWritten: true, isMarked }
      operations.push(...rowOperations(layout, catalog, change))
    }
    const ranges = holders ?? [
      ...this.#noForeignWrites(claims),
      ...claims.map(({ slot }) => this.#assumedHolders(slot, rows)),
    ]
    return { comparisons, ranges, operations }
  }

  /**
   * Builds the commit condition that no other row has a unique value. To save a read, it guesses the value's current
   * index entries: none, or one if a row being written already has the value. That entry is assumed to have the same
   * version as the row's index metadata, which is usually true.
   */
  #assumedHolders(slot: Slot, rows: readonly RowState[]): RangeComparison {
    const { layout } = this.#space
    const i = rows.findIndex(({ record }) => record.slots.includes(slot))
    const held =
      i === -1 ? [] : [{ key: layout.entry(slot, this.#writes[i]!.key), version: rows[i]!.version }]
    return { ...prefixRange(layout.entry(slot)), rows: held }
  }

  #canEnforce(catalog: Catalog): boolean {
    if (this.#writes.every(({ bytes }) => bytes === undefined)) return true
    return this.#undeclared(catalog) === undefined && this.#unenforceable(catalog) === undefined
  }

  #undeclared({ stored }: Catalog): string | undefined {
    const { declared, allowDuplicates } = this.#space
    return uniqueNames(stored).find((name) => !declared.has(name) && !allowDuplicates.includes(name))
  }

  /** Returns a unique index that this process declares but cannot check, because it is outdated or being dropped. */
  #unenforceable({ stored, known }: Catalog): DeclaredIndex | undefined {
    for (const { name, unique, state } of stored) {
      const own = this.#space.declared.get(name)
      if (own === undefined || known.includes(own)) continue
      if (own.unique || (unique && state !== 'dropping')) return own
    }
    return undefined
  }

  /** Creates an unenforceable index again if it is being dropped, and refuses the write if it is outdated or undeclared. */
  async #restoreEnforcement(): Promise<Catalog> {
    // The cached definitions may be stale.
    const catalog = await this.#set.load(this.#call)
    const undeclared = this.#undeclared(catalog)
    if (undeclared !== undefined) throw undeclaredError(this.#space.name, undeclared)
    const index = this.#unenforceable(catalog)
    if (index === undefined) return catalog
    if (catalog.unknown.includes(index.name))
      throw outdatedError(this.#space, catalog, index, 'check that a write is unique')
    if (!(await this.#isSmall(catalog))) return this.#waitForBuild(index)
    await finishDrop(this.#space, index.name, this.#call)
    return this.#set.load(this.#call)
  }

  /** Waits for most of the remaining time, and leaves the rest for the write. */
  async #waitForBuild(index: DeclaredIndex): Promise<Catalog> {
    const catalog = await this.#set.loadBuilt([index], this.#call.leftMs * 0.8, this.#call)
    if (catalog.isReady(index) || catalog.unknown.includes(index.name)) return catalog
    // Inside an SQL transaction, `loadBuilt` starts no build.
    this.#set.startBuild()
    throw new DureError(
      'unavailable',
      `${this.#space.where}: cannot check that a write is unique, because the index ${index.name} is still being built: retry, or wait for it with index('${index.name}').ready()`,
      { retryable: true },
    )
  }

  #catalog(): Catalog | Promise<Catalog> {
    if (this.#set.cached !== undefined) return this.#set.cached
    const unique = [...this.#space.declared.values()].filter((index) => index.unique)
    return this.#set.loadBuilt(unique, Math.min(UNIQUE_BUILD_WAIT_MS, this.#call.leftMs / 2), this.#call)
  }

  #slots(catalog: Catalog): Slots {
    const claims = new Map<Slot, UniqueClaim>()
    const slots = this.#writes.map((write) => {
      if (write.bytes === undefined) return []
      return catalog.known.flatMap((index) => {
        const value = indexValueOf(this.#space, index, write.key, write.value)
        if (value === undefined) return []
        const claim = { index, slot: slotOf(index.name, value), write }
        const other = claims.get(claim.slot)?.write.key
        if (other !== undefined && other !== write.key) throw this.#violation(claim, other)
        if (index.unique) claims.set(claim.slot, claim)
        return [claim.slot]
      })
    })
    return { slots, claims: [...claims.values()] }
  }

  /**
   * Returns comparisons that fail if any row was written without updating the indexes and has not been reindexed yet,
   * because such a row may have any unique value.
   */
  #noForeignWrites(claims: readonly UniqueClaim[]): RangeComparison[] {
    if (claims.length === 0) return []
    const { layout } = this.#space
    const names = [...new Set(claims.map(({ index }) => index.name))]
    return [prefixRange(layout.mark('')), ...names.map((name) => layout.unindexed(name))].map(emptyRange)
  }

  async #holders(slot: Slot): Promise<RangeComparison> {
    const range = prefixRange(this.#space.layout.entry(slot))
    let rows = await this.#call.range(range, { limit: USUAL_HOLDERS_MAX + 1 })
    if (rows.length > USUAL_HOLDERS_MAX) rows = await this.#call.range(range)
    return { ...range, rows: rows.map(({ key, version }) => ({ key, version })) }
  }

  /**
   * Checks that no other row has one of the unique values being written, and throws `not-unique` otherwise. Returns
   * false if it has removed stale index entries, so that the caller must read again.
   */
  async #areFree(
    catalog: Catalog,
    claims: readonly UniqueClaim[],
    ranges: readonly RangeComparison[],
    repair: Repair,
  ): Promise<boolean> {
    const stale: { slot: Slot; key: Binary }[] = []
    for (const [i, claim] of claims.entries()) {
      const holders = ranges[i]!.rows.map(({ key }) => restOf(key, ranges[i]!.from))
      // Allow a write that keeps the row's current value, because it creates no new duplicate. The row thus stays
      // writable even if a writer that bypassed the index gave another row the same value.
      if (
        holders.includes(claim.write.key) &&
        (holders.length === 1 || (await this.#holds(claim.write.key, claim)))
      )
        continue
      for (const key of holders.filter((holder) => !this.#writes.some((write) => write.key === holder))) {
        const isTaken =
          (await this.#holds(key, claim)) ||
          (catalog.isReady(claim.index) && (await this.#isEntryCurrent(key, claim)))
        if (isTaken) throw this.#violation(claim, key)
        stale.push({ slot: claim.slot, key })
      }
    }
    if (stale.length > 0) await repair.staleEntries(stale)
    return stale.length === 0
  }

  /** Throws `not-unique` if one of these rows, which changed during their repair, has a value that is being written. */
  async #checkUnrepairedRows(unrepaired: readonly Binary[], claims: readonly UniqueClaim[]): Promise<void> {
    if (unrepaired.length === 0) return
    const keys = [...unrepaired, ...claims.map(({ write }) => write.key)].map((key) =>
      this.#space.layout.row(key),
    )
    const found = await this.#call.get(keys)
    await this.#checkRows(
      found.flatMap((row, i) => (row.exists ? { key: keys[i]!, value: row.value } : [])),
      claims,
    )
  }

  /**
   * Scans the rows of a keyspace whose unique index is still being built, and throws `not-unique` if one has a value
   * that is being written. If another process with this index takes the value after the scan, it adds an index entry,
   * which makes this commit fail. If there are too many rows, returns an index in which a row takes a new value.
   */
  async #checkUnindexedRows(
    catalog: Catalog,
    all: readonly UniqueClaim[],
  ): Promise<DeclaredIndex | undefined> {
    const claims = all.filter(({ index }) => !catalog.isReady(index))
    if (claims.length > 0 && (await this.#isSmall(catalog))) {
      const range = prefixRange(this.#space.layout.row(''))
      await this.#checkRows(this.#space.context.store.range(range, this.#call.options()), claims)
      return undefined
    }
    for (const claim of claims) if (!(await this.#holds(claim.write.key, claim))) return claim.index
    return undefined
  }

  /** Throws `not-unique` if a write would take a unique value that one of `rows` has. `rows` must include the written rows. */
  async #checkRows(rows: Iterable<Row> | AsyncIterable<Row>, claims: readonly UniqueClaim[]): Promise<void> {
    const prefix = this.#space.layout.row('')
    const indexes = indexesOf(claims)
    const holders = new Map<Slot, Binary[]>(claims.map(({ slot }) => [slot, []]))
    for await (const row of rows) {
      const key = restOf(row.key, prefix)
      for (const index of indexes)
        for (const slot of await this.#slotsOfRow(index, key, row.value)) holders.get(slot)?.push(key)
    }
    for (const claim of claims) {
      const found = holders.get(claim.slot)!
      if (found.includes(claim.write.key)) continue
      const other = found.find((key) => !this.#writes.some((write) => write.key === key))
      if (other !== undefined) throw this.#violation(claim, other)
    }
  }

  /** Whether the keyspace has few enough rows to scan them for each write. */
  async #isSmall({ comparison }: Catalog): Promise<boolean> {
    if (this.#set.tooLargeToScanAt === comparison.version) return false
    const range = prefixRange(this.#space.layout.row(''))
    const keys = await this.#call.range(range, { limit: UNIQUE_SCAN_ROWS_MAX + 1, valueBytesMax: 0 })
    if (keys.length > UNIQUE_SCAN_ROWS_MAX) this.#set.tooLargeToScanAt = comparison.version
    return keys.length <= UNIQUE_SCAN_ROWS_MAX
  }

  async #holds(key: Binary, { index, slot }: UniqueClaim): Promise<boolean> {
    const { context, layout } = this.#space
    const row = await context.store.get(layout.row(key), this.#call.options())
    return row.exists && (await this.#slotsOfRow(index, key, row.value)).includes(slot)
  }

  /** Whether the row is unchanged since it was indexed with this value, possibly by a release with another `by` or schema. */
  async #isEntryCurrent(key: Binary, { index, slot }: UniqueClaim): Promise<boolean> {
    const { layout } = this.#space
    const [row, stored] = await this.#call.get([layout.row(key), layout.record(key)])
    if (!row!.exists) return false
    const { slots, isCurrent } = storedSlots(decodeRecord(stored!), index, row!.value)
    return isCurrent && slots[0] === slot
  }

  async #slotsOfRow(index: DeclaredIndex, key: Binary, bytes: Uint8Array): Promise<readonly Slot[]> {
    const space = this.#space
    try {
      const value = indexValueOf(space, index, key, await space.read(textOfBinary(key), bytes))
      return value === undefined ? [] : [slotOf(index.name, value)]
    } catch {
      // Another release may be able to read the row, so it holds every value that it may have.
      const [record] = await this.#call.get([space.layout.record(key)])
      const stored = storedSlots(decodeRecord(record!), index, bytes)
      // An outdated entry does not entitle the row itself to a value that another row has.
      const slots = stored.isCurrent || !this.#writes.some((write) => write.key === key) ? stored.slots : []
      const estimate = estimatedValueOf(space, index, key, bytes)
      return estimate === undefined ? slots : [...slots, slotOf(index.name, estimate)]
    }
  }

  #violation({ index, write }: UniqueClaim, other: Binary): DureError {
    return new DureError(
      'not-unique',
      `${this.#space.where}: cannot write the key ${quotedKey(write.key)}: the key ${quotedKey(other)} already has the same value in the unique index ${index.name}; use another value, or change that row first`,
    )
  }
}

/** A row's entries in one index, and whether they were computed from its present value. */
function storedSlots(
  record: RowRecord,
  index: DeclaredIndex,
  bytes: Uint8Array,
): { readonly slots: Slot[]; readonly isCurrent: boolean } {
  const slots = record.slots.filter((slot) => indexOfSlot(slot) === index.name)
  // A second slot is a marker that the entry may be out of date.
  return { slots, isCurrent: slots.length === 1 && record.checksum === checksum(bytes) }
}

const indexesOf = (claims: readonly UniqueClaim[]): DeclaredIndex[] => [
  ...new Set(claims.map(({ index }) => index)),
]

const emptyRange = (range: KeyRange): RangeComparison => ({ ...range, rows: [] })

/**
 * Throws if a commit has too many operations once the index operations are added. The message explains the limit in
 * terms of rows, because the caller does not see the index operations.
 */
export function checkIndexedCommitSize(operationCount: number): void {
  if (operationCount <= limits.commitOperationsMax) return
  refuseCommitSize(
    `the commit needs ${operationCount} operations, including those on index entries`,
    `at most ${limits.commitOperationsMax} are allowed, and a row takes 2, plus up to 2 per index; write fewer rows at a time`,
  )
}
