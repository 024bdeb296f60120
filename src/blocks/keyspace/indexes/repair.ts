import { checksum } from '../../../foundation/checksum.ts'
import type { Comparison, Operation, Stored } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { hasCode } from '../../core/classify-error.ts'
import type { Catalog } from './catalog.ts'
import { Duplicates } from './duplicates.ts'
import { chunksOf, type IndexCall } from './index-call.ts'
import type { DeclaredIndex } from './index-definition.ts'
import { decodeRecord, PENDING, restOf, SKIPPED, type Slot, slotOf } from './index-layout.ts'
import { type Binary, bytesOf, toBinary } from './index-value.ts'
import type { IndexedKeyspace } from './indexed-keyspace.ts'
import { rowOperations } from './row-change.ts'
import { reportSkipped, rowValues } from './row-values.ts'

/**
 * Rows repaired per batch. The batch is small because three keys are read for each row, and all must come from one
 * snapshot.
 */
const BATCH_ROWS = 40
const PARALLEL_BATCHES = 8
const PAGE_ROWS = BATCH_ROWS * PARALLEL_BATCHES

/**
 * Why rows are being reindexed. `repair`: they are marked as out of date. `build`: the index is being built, and
 * duplicates are checked at the end instead of for each row. `verify`: all rows are checked, because nothing records
 * which ones were written.
 */
type Purpose = 'repair' | 'build' | 'verify'

interface RowRepair {
  readonly key: Binary
  readonly comparisons: readonly Comparison[]
  readonly operations: readonly Operation[]
  /** The new values of the row in unique indexes. */
  readonly claimed: readonly { readonly index: DeclaredIndex; readonly value: Binary }[]
}

/** Brings the index entries of rows up to date with their stored values, under one version of the index definitions. */
export class Repair {
  readonly #space: IndexedKeyspace
  readonly #catalog: Catalog
  readonly #call: IndexCall
  #isForbidden = false

  constructor(space: IndexedKeyspace, catalog: Catalog, call: IndexCall) {
    this.#space = space
    this.#catalog = catalog
    this.#call = call
  }

  /**
   * Reindexes the rows that were written without maintaining `indexes`. Returns the keys of those that remain out of
   * date, because of a conflict or because this process may not write.
   */
  async foreignWrites(indexes: readonly DeclaredIndex[]): Promise<Set<Binary>> {
    const { context, layout, name } = this.#space
    const left = new Set<Binary>()
    await context.store.syncChangeMarks?.(name, this.#call.options())
    // Unindexed rows are flagged by a change mark or by a pending index entry. Scan the marks first: another process
    // may turn a mark into a pending entry, and the reverse order could miss that row.
    await this.#rowsUnder(layout.mark(''), left)
    for (const index of indexes) {
      if ((await this.#call.range(layout.unindexed(index.name), { limit: 1 })).length === 0) continue
      await this.#rowsUnder(layout.entry(slotOf(index.name, PENDING)), left)
      await this.#firstSkippedRows(index, left)
    }
    return left
  }

  /** Retries every row that a process could not index. */
  allSkippedRows({ name }: DeclaredIndex): Promise<void> {
    return this.#rowsUnder(this.#space.layout.entry(slotOf(name, SKIPPED)), new Set())
  }

  /** Retries skipped rows until a whole batch stays skipped, which bounds the cost of rows that no process can index. */
  async #firstSkippedRows({ name }: DeclaredIndex, left: Set<Binary>): Promise<void> {
    const prefix = this.#space.layout.entry(slotOf(name, SKIPPED))
    for (let tried: Binary[] = []; ;) {
      const entries = await this.#call.range(prefixRange(prefix), { limit: BATCH_ROWS })
      const keys = entries.map(({ key }) => restOf(key, prefix))
      const untried = keys.filter((key) => !tried.includes(key))
      for (const key of await this.#rowsIfAllowed(untried)) left.add(key)
      if (untried.length === 0 || keys.length < BATCH_ROWS) return
      tried = keys
    }
  }

  async #rowsUnder(prefix: Uint8Array, left: Set<Binary>): Promise<void> {
    for await (const keys of this.keysUnder(prefix)) {
      this.#call.obstacle =
        'many rows were written without their index entries, and are being repaired; wait for that with index(name).ready()'
      if (keys[0] === '') await this.#verifyAll(left)
      for (const key of await this.#rowsIfAllowed(keys.filter((key) => key !== ''))) left.add(key)
    }
  }

  /** Updates the index entries of these rows, and returns the keys of those that had a conflict. */
  async rows(keys: readonly Binary[], purpose: Purpose = 'repair'): Promise<Binary[]> {
    const batches = chunksOf(keys, BATCH_ROWS).map((batch) => this.#batch(batch, purpose))
    return (await Promise.all(batches)).flat()
  }

  /**
   * Removes stale index entries, if this process has write access. It reindexes their rows, and then deletes leftover
   * entries directly. Reindexing removes only the entries listed in a row's index metadata, and that metadata can
   * expire before the entries do.
   */
  async staleEntries(entries: readonly { readonly slot: Slot; readonly key: Binary }[]): Promise<void> {
    const { context, layout } = this.#space
    await this.#rowsIfAllowed([...new Set(entries.map(({ key }) => key))])
    for (const batch of chunksOf(entries, BATCH_ROWS)) {
      if (this.#isForbidden) return
      const found = await this.#call.get(
        batch.flatMap(({ slot, key }) => [layout.record(key), layout.entry(slot, key)]),
      )
      const comparisons: Comparison[] = []
      const operations: Operation[] = []
      for (const [i, { slot, key }] of batch.entries()) {
        const [record, entry] = [found[2 * i]!, found[2 * i + 1]!]
        if (!entry.exists || decodeRecord(record).slots.includes(slot)) continue
        comparisons.push({ key: layout.entry(slot, key), version: entry.version })
        operations.push({ kind: 'delete', key: layout.entry(slot, key) })
      }
      if (operations.length === 0) continue
      await this.#ifAllowed(() => context.store.commit({ comparisons, operations }, this.#call.options()))
    }
  }

  /**
   * Yields the keys under a prefix, with the prefix removed, a page at a time. Each page is read from its own snapshot.
   */
  async *keysUnder(prefix: Uint8Array, after?: Binary): AsyncIterable<Binary[]> {
    const { to } = prefixRange(prefix)
    for (let last = after; ;) {
      const from = last === undefined ? prefix : bytesOf(`${toBinary(prefix)}${last}\0`)
      const rows = await this.#call.range({ from, to }, { limit: PAGE_ROWS, valueBytesMax: 0 })
      const keys = rows.map(({ key }) => restOf(key, prefix))
      if (keys.length > 0) yield keys
      if (keys.length < PAGE_ROWS) return
      last = keys.at(-1)
    }
  }

  /**
   * Checks and repairs the index entries of every row. It runs when the whole keyspace is marked as needing reindexing
   * (a mark with an empty row key), which means that it is unknown which rows have changed.
   */
  async #verifyAll(left: Set<Binary>): Promise<void> {
    const { context, layout } = this.#space
    const key = layout.mark('')
    const { version } = await context.store.get(key, this.#call.options())
    const sizeBefore = left.size
    for await (const keys of this.keysUnder(layout.row('')))
      for (const unrepaired of await this.#rowsIfAllowed(keys, 'verify')) left.add(unrepaired)
    if (left.size > sizeBefore) return
    const transaction = { comparisons: [{ key, version }], operations: [{ kind: 'delete' as const, key }] }
    await this.#ifAllowed(() => context.store.commit(transaction, this.#call.options()))
  }

  async #rowsIfAllowed(keys: readonly Binary[], purpose?: Purpose): Promise<readonly Binary[]> {
    return (await this.#ifAllowed(() => this.rows(keys, purpose))) ?? keys
  }

  async #ifAllowed<Result>(write: () => Promise<Result>): Promise<Result | undefined> {
    try {
      return this.#isForbidden ? undefined : await write()
    } catch (error) {
      // Without write access, stop trying to repair index entries. The read checks the unrepaired rows in memory
      // instead.
      if (!hasCode(error, 'forbidden')) throw error
      this.#isForbidden = true
      return undefined
    }
  }

  async #batch(all: readonly Binary[], purpose: Purpose): Promise<Binary[]> {
    const { layout } = this.#space
    const keys = all.filter((key) => this.#fits(key))
    const found = await this.#call.get(
      keys.flatMap((key) => [layout.row(key), layout.record(key), layout.mark(key)]),
    )
    const commits: RowRepair[][] = []
    let room = 0
    for (const [i, key] of keys.entries()) {
      const repair = await this.#plan(key, found.slice(3 * i, 3 * i + 3), purpose)
      if (repair.operations.length === 0) continue
      if (repair.operations.length > room) {
        commits.push([])
        room = limits.commitOperationsMax
      }
      commits.at(-1)!.push(repair)
      room -= repair.operations.length
    }
    return (await Promise.all(commits.map((repairs) => this.#commit(repairs)))).flat()
  }

  /**
   * Commits the index repairs of several rows together. After a conflict it commits those whose rows have not changed.
   */
  async #commit(repairs: readonly RowRepair[]): Promise<Binary[]> {
    const comparisons = [this.#catalog.comparison, ...repairs.flatMap((repair) => repair.comparisons)]
    const operations = repairs.flatMap((repair) => repair.operations)
    const result = await this.#space.context.store.commit({ comparisons, operations }, this.#call.options())
    if (result.committed) {
      for (const { claimed } of repairs)
        for (const { index, value } of claimed)
          await new Duplicates(this.#space, index, this.#call).check(value)
      return []
    }
    const failed = new Set(comparisons.filter(({ version }, i) => result.found[i] !== version))
    const rest = repairs.filter((repair) => !repair.comparisons.some((one) => failed.has(one)))
    if (failed.has(this.#catalog.comparison) || rest.length === 0 || rest.length === repairs.length)
      return repairs.map(({ key }) => key)
    return [
      ...repairs.filter((repair) => !rest.includes(repair)).map(({ key }) => key),
      ...(await this.#commit(rest)),
    ]
  }

  async #plan(key: Binary, found: readonly Stored[], purpose: Purpose): Promise<RowRepair> {
    const { layout } = this.#space
    const [row, record, mark] = found as [Stored, Stored, Stored]
    const before = decodeRecord(record)
    const values = row.exists
      ? await rowValues(this.#space, this.#catalog, { key, bytes: row.value, before })
      : []
    const isWritten =
      mark.exists ||
      before.checksum !== (row.exists ? checksum(row.value) : undefined) ||
      (purpose === 'verify' && row.version !== record.version)
    const slots = values.map(({ index, value }) => slotOf(index.name, value))
    const change = { key, bytes: row.value, slots, before, isWritten, isMarked: mark.exists }
    const isClaimed = ({ index, value }: (typeof values)[number], i: number) =>
      purpose !== 'build' && index.unique && value !== SKIPPED && !before.slots.includes(slots[i]!)
    return {
      key,
      comparisons: [
        { key: layout.row(key), version: row.version },
        { key: layout.record(key), version: record.version },
      ],
      operations: rowOperations(layout, this.#catalog, change),
      claimed: values.filter(isClaimed),
    }
  }

  #fits(key: Binary): boolean {
    if (this.#space.layout.mark(key).length <= limits.keyBytesMax) return true
    reportSkipped(this.#space, key, 'its key is too long for an index entry')
    return false
  }
}
