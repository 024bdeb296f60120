import { DureError } from '../../../foundation/errors.ts'
import type {
  Comparison,
  Expiry,
  Operation,
  RangeComparison,
} from '../../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../../ports/key-value/limits.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { absent } from '../../../ports/key-value/version.ts'
import type { Catalog } from './catalog.ts'
import type { IndexCall } from './index-call.ts'
import type { DeclaredIndex } from './index-definition.ts'
import { decodeRecord, NO_RECORD, PENDING, restOf, type Slot, slotOf } from './index-layout.ts'
import type { IndexSet } from './index-set.ts'
import { type Binary, textOfBinary } from './index-value.ts'
import { type IndexedKeyspace, indexValueOf, quotedKey } from './indexed-keyspace.ts'
import { Repair } from './repair.ts'
import { rowOperations } from './row-change.ts'

/** What a commit must add to its own writes, so that the indexes stay correct. */
export interface IndexChanges {
  readonly comparisons: Comparison[]
  readonly ranges: RangeComparison[]
  readonly operations: Operation[]
}

interface RowWrite {
  readonly key: Binary
  readonly bytes: Uint8Array | undefined
  /** Decoded from `bytes`, so that `by` sees the same value as in a build or a repair. */
  readonly value: unknown
  readonly expiry: Expiry
}

/** A value that a write needs in a unique index. */
interface UniqueClaim {
  readonly index: DeclaredIndex
  readonly slot: Slot
  readonly write: RowWrite
}

/** The first write waits this long for the build of a unique index, which usually makes a scan unnecessary. */
const UNIQUE_BUILD_WAIT_MS = 1_000
/** While a unique index is being built, a write checks its values against the rows, if there are at most this many. */
const UNIQUE_SCAN_ROWS_MAX = 1_000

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
        // A row with a longer key has no entries.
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

  /** Plans without reading, on the assumption that the rows are new and their unique values are free. */
  async assumingInsert(): Promise<IndexChanges> {
    const catalog = await this.#catalog()
    const { layout } = this.#space
    const { slots, claims } = this.#slots(catalog)
    if (this.#claimsToScan(catalog, claims).length > 0) return this.afterReading(false)
    if (claims.length > 0)
      await this.#space.context.store.syncChangeMarks?.(this.#space.name, this.#call.options())
    const records = this.#writes.map(({ key }) => ({ key: layout.record(key), version: absent }))
    return {
      comparisons: [catalog.comparison, ...records],
      ranges: [...this.#noForeignWrites(claims), ...claims.map(({ slot }) => emptyRange(layout.entry(slot)))],
      operations: this.#writes.flatMap((write, i) =>
        rowOperations(layout, catalog, {
          ...write,
          slots: slots[i]!,
          before: NO_RECORD,
          isWritten: true,
          isMarked: false,
        }),
      ),
    }
  }

  /**
   * Reads the current entries, and plans. Throws `not-unique`. Unless `repairsFirst`, it assumes that no foreign write
   * awaits its repair; the commit fails if one does.
   */
  async afterReading(repairsFirst: boolean): Promise<IndexChanges> {
    const { context, layout, name } = this.#space
    for (let catalog = await this.#catalog(), repairs = repairsFirst; ; ) {
      const { slots, claims } = this.#slots(catalog)
      const repair = new Repair(this.#space, catalog, this.#call)
      if (claims.length > 0 && repairs)
        await repair.foreignWrites([...new Set(claims.map(({ index }) => index))])
      else if (claims.length > 0) await context.store.syncChangeMarks?.(name, this.#call.options())
      const keys = this.#writes.flatMap(({ key }) => [layout.record(key), layout.mark(key)])
      const [[definitions, ...found], ranges] = await Promise.all([
        this.#call.get([layout.definitions, ...keys]),
        Promise.all(claims.map(({ slot }) => this.#holders(slot))),
      ])
      if (definitions!.version !== catalog.comparison.version) {
        catalog = await this.#set.load(this.#call)
        continue
      }
      if (!(await this.#areFree(claims, ranges, repair))) {
        repairs = true
        continue
      }
      await this.#checkUnindexedRows(catalog, claims)
      this.#set.expectsInsert = found.every(({ exists }) => !exists)
      const records = this.#writes.map(({ key }, i) => ({
        key: layout.record(key),
        version: found[2 * i]!.version,
      }))
      return {
        comparisons: [catalog.comparison, ...records],
        ranges: [...this.#noForeignWrites(claims), ...ranges],
        operations: this.#writes.flatMap((write, i) => {
          const [before, isMarked] = [decodeRecord(found[2 * i]!), found[2 * i + 1]!.exists]
          return rowOperations(layout, catalog, {
            ...write,
            slots: slots[i]!,
            before,
            isWritten: true,
            isMarked,
          })
        }),
      }
    }
  }

  #catalog(): Catalog | Promise<Catalog> {
    if (this.#set.cached !== undefined) return this.#set.cached
    const unique = [...this.#space.declared.values()].filter((index) => index.unique)
    return this.#set.loadBuilt(unique, Math.min(UNIQUE_BUILD_WAIT_MS, this.#call.leftMs / 2), this.#call)
  }

  #slots(catalog: Catalog): { readonly slots: Slot[][]; readonly claims: UniqueClaim[] } {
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

  /** A foreign write that is not repaired yet may hold any value. */
  #noForeignWrites(claims: readonly UniqueClaim[]): RangeComparison[] {
    if (claims.length === 0) return []
    const { layout } = this.#space
    const names = [...new Set(claims.map(({ index }) => index.name))]
    return [layout.mark(''), ...names.map((name) => layout.entry(slotOf(name, PENDING)))].map(emptyRange)
  }

  async #holders(slot: Slot): Promise<RangeComparison> {
    const range = prefixRange(this.#space.layout.entry(slot))
    const rows = await this.#call.range(range)
    return { ...range, rows: rows.map(({ key, version }) => ({ key, version })) }
  }

  /** Throws `not-unique` if another row has a claimed value. Returns false after it has removed stale entries. */
  async #areFree(
    claims: readonly UniqueClaim[],
    ranges: readonly RangeComparison[],
    repair: Repair,
  ): Promise<boolean> {
    const stale: { slot: Slot; key: Binary }[] = []
    for (const [i, claim] of claims.entries()) {
      const holders = ranges[i]!.rows.map(({ key }) => restOf(key, ranges[i]!.from))
      // A row that has the value already adds no duplicate, so it stays writable after a foreign write has added one.
      if (
        holders.includes(claim.write.key) &&
        (holders.length === 1 || (await this.#holds(claim.write.key, claim)))
      )
        continue
      for (const key of holders.filter((holder) => !this.#writes.some((write) => write.key === holder))) {
        if (await this.#holds(key, claim)) throw this.#violation(claim, key)
        stale.push({ slot: claim.slot, key })
      }
    }
    if (stale.length > 0) await repair.staleEntries(stale)
    return stale.length === 0
  }

  #claimsToScan(catalog: Catalog, claims: readonly UniqueClaim[]): readonly UniqueClaim[] {
    if (this.#set.tooLargeToScanAt === catalog.comparison.version) return []
    return claims.filter(({ index }) => !catalog.isReady(index))
  }

  /**
   * Throws `not-unique` if a row that the build may not have reached has a claimed value. A row that is written after
   * the scan gets an entry, a pending entry or a mark, and the commit compares all three.
   */
  async #checkUnindexedRows(catalog: Catalog, all: readonly UniqueClaim[]): Promise<void> {
    const claims = this.#claimsToScan(catalog, all)
    if (claims.length === 0) return
    const range = prefixRange(this.#space.layout.row(''))
    const keys = await this.#call.range(range, { limit: UNIQUE_SCAN_ROWS_MAX + 1, valueBytesMax: 0 })
    if (keys.length > UNIQUE_SCAN_ROWS_MAX) {
      this.#set.tooLargeToScanAt = catalog.comparison.version
      return
    }
    const indexes = new Set(claims.map(({ index }) => index))
    const holders = new Map<Slot | undefined, Binary[]>(claims.map(({ slot }) => [slot, []]))
    for await (const row of this.#space.context.store.range(range, this.#call.options())) {
      const key = restOf(row.key, range.from)
      for (const index of indexes) holders.get(await this.#slotOfRow(index, key, row.value))?.push(key)
    }
    for (const claim of claims) {
      const found = holders.get(claim.slot)!
      if (found.includes(claim.write.key)) continue
      const other = found.find((key) => !this.#writes.some((write) => write.key === key))
      if (other !== undefined) throw this.#violation(claim, other)
    }
  }

  async #holds(key: Binary, { index, slot }: UniqueClaim): Promise<boolean> {
    const { context, layout } = this.#space
    const row = await context.store.get(layout.row(key), this.#call.options())
    return row.exists && (await this.#slotOfRow(index, key, row.value)) === slot
  }

  async #slotOfRow(index: DeclaredIndex, key: Binary, bytes: Uint8Array): Promise<Slot | undefined> {
    const space = this.#space
    try {
      const value = indexValueOf(space, index, key, await space.read(textOfBinary(key), bytes))
      return value === undefined ? undefined : slotOf(index.name, value)
    } catch {
      // The row cannot be indexed. The repair or the build reports it.
      return undefined
    }
  }

  #violation({ index, write }: UniqueClaim, other: Binary): DureError {
    const value = JSON.stringify(index.by(write.value, textOfBinary(write.key)))
    return new DureError(
      'not-unique',
      `${this.#space.where}: cannot write the key ${quotedKey(write.key)}: the key ${quotedKey(other)} already has the value ${value} in the unique index ${index.name}; use another value, or change that row first`,
    )
  }
}

const emptyRange = (prefix: Uint8Array): RangeComparison => ({ ...prefixRange(prefix), rows: [] })

/** Explains the limit of a commit in terms of rows, because the caller does not see the index operations. */
export function checkIndexedCommitSize(operationCount: number): void {
  if (operationCount <= limits.commitOperationsMax) return
  refuseArgument(
    `the commit needs ${operationCount} operations, including those on index entries`,
    `at most ${limits.commitOperationsMax} are allowed, and a row takes 2, plus up to 2 per index; write fewer rows at a time`,
  )
}
