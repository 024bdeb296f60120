import type { RowChange } from '../../table.ts'
import type { PackedRows } from './packed-rows.ts'
import { type RowAddress, RowArena } from './row-arena.ts'
import type { ChunkPool } from './row-chunks.ts'
import { NOT_HERE, RowIndex } from './row-index.ts'
import { inOrder, inReverse, probeRange, type RangeContents, SortedRuns } from './sorted-runs.ts'

/** Rows in memory that are newer than LMDB's. */
export interface OverlayView {
  /** The changes in [key, end) in order, each with its `rowName`. An undefined value means that the row was removed. */
  from(key: Uint8Array, end?: Uint8Array): IterableIterator<readonly [string, RowChange]>
  /** The changes before `key`, or all if it is undefined, in descending order. */
  before(key: Uint8Array | undefined): IterableIterator<readonly [string, RowChange]>
}

/** The contents of an overlay at the time it was frozen. */
export interface FrozenOverlay extends OverlayView {
  /** Releases the view, which must not be used afterwards. */
  close(): void
}

/**
 * An in-memory layer of committed changes that are not in LMDB yet, like an LSM tree's memtable. Point reads use a hash
 * table. Scans and frozen (point-in-time) views use sorted runs.
 */
export class Overlay implements OverlayView {
  readonly #rows: RowArena
  readonly #index: RowIndex
  readonly #order: SortedRuns
  /** The number of open frozen views. While there are any, rows are not overwritten in place. */
  #frozenViews = 0

  constructor(pool: ChunkPool, before?: Overlay) {
    this.#rows = new RowArena(pool)
    this.#index = new RowIndex(this.#rows, before === undefined ? 0 : before.#index.count)
    this.#order = new SortedRuns(this.#rows)
  }

  /** The size in memory, which is about what a flush writes. */
  get sizeBytes(): number {
    return this.#rows.sizeBytes
  }

  get isEmpty(): boolean {
    return this.#index.count === 0
  }

  set({ key, value }: RowChange, hash: number): void {
    const before = this.#index.find(key, hash)
    if (before !== NOT_HERE) {
      if (this.#frozenViews === 0 && this.#rows.overwrite(before, key, value)) return
      this.#rows.supersede(before)
    }
    const address = this.#rows.append(key, value)
    this.#index.set(key, hash, address)
    this.#order.add(address, key.length)
  }

  /** The address of the key's row in this overlay's memory, or `NOT_HERE`. It is valid until the row next changes. */
  find(key: Uint8Array, hash: number): RowAddress | typeof NOT_HERE {
    return this.#index.find(key, hash)
  }

  /** The first `bytesMax` bytes of a row's value; undefined if the row was removed. */
  valueAt(address: RowAddress, bytesMax: number): Uint8Array | undefined {
    return this.#rows.valueAt(address, bytesMax)
  }

  /** The rows for the writer thread, in insertion order. The overlay must not be changed afterwards. */
  packed(): PackedRows[] {
    return this.#rows.packed()
  }

  from(key: Uint8Array, end?: Uint8Array): IterableIterator<readonly [string, RowChange]> {
    return this.#changes(inOrder(this.#rows, this.#order.runs(), key, end))
  }

  /** A quick check for whether this overlay may have a live row in [key, end). */
  probe(key: Uint8Array, end: Uint8Array): RangeContents {
    return probeRange(this.#rows, this.#order.runs(), key, end)
  }

  before(key: Uint8Array | undefined): IterableIterator<readonly [string, RowChange]> {
    return this.#changes(inReverse(this.#rows, this.#order.runs(), key))
  }

  freeze(): FrozenOverlay {
    const runs = this.#order.runs()
    this.#frozenViews++
    let isClosed = false
    return {
      from: (key, end) => this.#changes(inOrder(this.#rows, runs, key, end)),
      before: (key) => this.#changes(inReverse(this.#rows, runs, key)),
      close: () => {
        if (isClosed) return
        isClosed = true
        this.#frozenViews--
      },
    }
  }

  /** Returns the overlay's memory to the pool, unless a frozen view still reads it. */
  release(): void {
    if (this.#frozenViews === 0) this.#rows.release()
  }

  *#changes(addresses: Iterable<RowAddress>): Generator<readonly [string, RowChange]> {
    const rows = this.#rows
    for (const address of addresses) {
      const change = { key: rows.keyAt(address), value: rows.valueAt(address, Number.POSITIVE_INFINITY) }
      yield [rows.nameAt(address), change]
    }
  }
}
