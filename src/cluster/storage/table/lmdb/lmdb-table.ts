import { assert } from '../../../../foundation/assert.ts'
import { DureError } from '../../../../foundation/errors.ts'
import type { GroupId } from '../../../../foundation/ids.ts'
import { decodeChunk } from '../chunk-codec.ts'
import type {
  DiskSpace,
  FrozenTable,
  Row,
  RowChange,
  SnapshotReceiver,
  Table,
  TableObserver,
  TablePosition,
  TableSnapshot,
} from '../table.ts'
import { EmptyRanges } from './empty-ranges.ts'
import { type Database, diskSpaceOf } from './environment.ts'
import { HotRowCache } from './hot-row-cache.ts'
import { afterGeneration, KEY_BYTES_MAX, metaKey, rowPrefix } from './key.ts'
import { LmdbSnapshot } from './lmdb-snapshot.ts'
import { mergedRows, rowsSkippingTombstones } from './merged-rows.ts'
import { keyHash } from './overlay/key-hash.ts'
import { Overlay } from './overlay/overlay.ts'
import type { PackedRows } from './overlay/packed-rows.ts'
import { RowArena } from './overlay/row-arena.ts'
import { ChunkPool } from './overlay/row-chunks.ts'
import { NOT_HERE } from './overlay/row-index.ts'
import { StoredRows } from './stored-rows.ts'
import { decodeMeta, encodeMeta, type TableMeta } from './table-meta.ts'
import type { WarmTables } from './warm-tables.ts'
import type { Writer } from './writer.ts'

export interface LmdbTableDependencies {
  readonly database: Database
  readonly directory: string
  readonly writer: Writer
  readonly warm: WarmTables
  readonly abort: (reason: Error) => void
  readonly chunkBytes: number
  /** Maximum number of open read transactions. A long-lived transaction keeps LMDB from reusing pages. */
  readonly viewsMax: number
  /** The random seed of the hash function for keys in the in-memory index (`keyHash`). */
  readonly hashSeed: number
}

/** Maximum number of obsolete rows, such as those replaced by a snapshot, that one LMDB transaction removes. */
const REMOVED_ROWS_MAX = 2_000

/**
 * One group's rows: recent commits in memory, older ones in LMDB.
 *
 * ```
 *   commit ─▶ active ──flush begins──▶ flushing ──durable──▶ LMDB, and warm until the next flush ends
 *   get: active, flushing, warm, small rows that are read often, LMDB
 * ```
 */
export class LmdbTable implements Table {
  readonly #group: GroupId
  readonly #dependencies: LmdbTableDependencies
  #meta: TableMeta
  #stored: StoredRows
  readonly #hotRows = new HotRowCache((key) => this.#stored.get(key))
  readonly #emptyRanges = new EmptyRanges()
  #position: TablePosition
  readonly #pool = new ChunkPool()
  #active = new Overlay(this.#pool)
  #flushing: Overlay | undefined
  /** An in-memory cache of the rows of the last flush, which avoids reading them back from LMDB. */
  #warm: Overlay | undefined
  /** Memory for the rows of incoming snapshots. */
  readonly #receivingPool = new ChunkPool()
  #waiting: { readonly done: (durable: TablePosition) => void; readonly prepare: () => void }[] = []
  #views = 0
  #observers: readonly TableObserver[] = []
  #receiver: LmdbReceiver | undefined
  /** Queued writes, which run one at a time, in order. */
  readonly #jobs: ((finished: () => void) => void)[] = []
  #isBusy = false
  #isClosed = false
  #onIdle: (() => void) | undefined

  constructor(group: GroupId, meta: TableMeta, dependencies: LmdbTableDependencies) {
    this.#group = group
    this.#meta = meta
    this.#dependencies = dependencies
    this.#position = meta.position
    this.#stored = new StoredRows(dependencies.database, group, meta.generation)
    this.#removeGarbage()
  }

  get position(): TablePosition {
    return this.#position
  }

  get durablePosition(): TablePosition {
    return this.#meta.position
  }

  get unflushedBytes(): number {
    return this.#active.sizeBytes + (this.#flushing?.sizeBytes ?? 0)
  }

  diskSpace(): DiskSpace | undefined {
    const { database, directory } = this.#dependencies
    return diskSpaceOf(database, directory)
  }

  get(key: Uint8Array, bytesMax: number = Number.POSITIVE_INFINITY): Uint8Array | undefined {
    const hash = keyHash(key, this.#dependencies.hashSeed)
    let overlay: Overlay | undefined = this.#active
    let address = overlay.find(key, hash)
    if (address === NOT_HERE) {
      overlay = this.#flushing
      address = overlay?.find(key, hash) ?? NOT_HERE
    }
    if (address === NOT_HERE) {
      overlay = this.#warm
      address = overlay?.find(key, hash) ?? NOT_HERE
    }
    return address === NOT_HERE ? this.#hotRows.get(key, hash) : overlay!.valueAt(address, bytesMax)
  }

  scan(from: Uint8Array, to: Uint8Array | undefined, reverse = false): Iterable<Row> {
    const overlays = this.#flushing === undefined ? [this.#active] : [this.#active, this.#flushing]
    if (to !== undefined && this.#isCertainlyEmpty(overlays, from, to)) return []
    if (reverse) return mergedRows(overlays, this.#stored, { from, to, reverse })
    return rowsSkippingTombstones(overlays, this.#stored, { from, to }, this.#emptyRanges)
  }

  /**
   * Returns true if in-memory state alone proves that [from, to) has no rows. This fast path matters because lock
   * acquisitions and unique-index writes scan ranges that are usually empty.
   */
  #isCertainlyEmpty(overlays: readonly Overlay[], from: Uint8Array, to: Uint8Array): boolean {
    if (this.#emptyRanges.covers(from, to)) return true
    if (this.#stored.knownRows(from, to)?.length !== 0) return false
    let hasTombstones = false
    for (const overlay of overlays) {
      const contents = overlay.probe(from, to)
      if (contents === 'maybe-live-rows') return false
      hasTombstones ||= contents === 'only-tombstones'
    }
    // Do not cache the range as empty if it has tombstones. Such a range was written recently, and its next put would
    // have to split the cached range again.
    if (!hasTombstones) this.#emptyRanges.add(from, to)
    return true
  }

  commit(changes: readonly RowChange[], position: TablePosition): void {
    assert(position.index >= this.#position.index, 'the position of a table never goes back')
    for (const change of changes) {
      assert(change.key.length <= KEY_BYTES_MAX, 'a key fits into LMDB')
      this.#active.set(change, keyHash(change.key, this.#dependencies.hashSeed))
      if (change.value !== undefined) this.#emptyRanges.exclude(change.key)
    }
    this.#position = position
    for (const observer of this.#observers) observer.committed(changes)
  }

  flush(done: (durable: TablePosition) => void, prepare: () => void = () => {}): void {
    this.#waiting.push({ done, prepare })
    if (this.#waiting.length === 1) this.#enqueue((finished) => this.#flushNow(finished))
  }

  cool(): void {
    this.#warm = undefined
    this.#pool.clear()
  }

  observe(observer: TableObserver): () => void {
    this.#observers = [...this.#observers, observer]
    return () => {
      this.#observers = this.#observers.filter((other) => other !== observer)
    }
  }

  freeze(): FrozenTable {
    this.#takeView()
    const position = this.#position
    const { database } = this.#dependencies
    const transaction = database.useReadTransaction()
    const stored = new StoredRows(database, this.#group, this.#meta.generation, transaction)
    const overlays = [this.#active.freeze()]
    if (this.#flushing !== undefined) overlays.push(this.#flushing.freeze())
    let isClosed = false
    return {
      position,
      scan: (from, to, reverse = false) => {
        assert(!isClosed, 'a view is read before it is closed')
        return mergedRows(overlays, stored, { from, to, reverse })
      },
      close: () => {
        if (isClosed) return
        isClosed = true
        for (const overlay of overlays) overlay.close()
        transaction.done()
        this.#views--
      },
    }
  }

  openSnapshot(): TableSnapshot {
    this.#takeView()
    const { database, chunkBytes, abort } = this.#dependencies
    const transaction = database.useReadTransaction()
    // Read the metadata inside the transaction, so that it matches the rows. `#meta` is stale if the writer thread has
    // committed a flush but has not reported it yet.
    const found = database.get(metaKey(this.#group), { transaction })
    const { position, generation } = found === undefined ? this.#meta : decodeMeta(found)
    const rows = new StoredRows(database, this.#group, generation, transaction)
    return new LmdbSnapshot({ position, rows, transaction, chunkBytes, abort, onClose: () => this.#views-- })
  }

  receiveSnapshot(position: TablePosition): SnapshotReceiver {
    this.#receiver?.discard()
    const generation = this.#meta.nextGeneration
    // Mark the incoming rows as garbage until the snapshot is installed. The mark is stored with the first chunk, so
    // that the rows are cleaned up if the transfer never finishes.
    this.#meta = {
      ...this.#meta,
      nextGeneration: generation + 1,
      garbage: [...this.#meta.garbage, generation],
    }
    const receiver = new LmdbReceiver(generation, {
      store: (rows, done) => this.#storeChunk(generation, rows, done),
      install: (done, at = position) =>
        this.#enqueue((finished) => this.#install(at, generation, finished, done)),
      discarded: () => this.#removeGarbage(),
    })
    this.#receiver = receiver
    return receiver
  }

  /** Calls back once no write is in progress. The table must not be used afterwards. */
  close(done: () => void): void {
    this.#isClosed = true
    if (!this.#isBusy) done()
    else this.#onIdle = done
  }

  #flushNow(finished: () => void): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const { prepare } of waiting) prepare()
    const position = this.#position
    const end = (): void => {
      for (const { done } of waiting) done(this.#meta.position)
      finished()
    }
    if (position === this.#meta.position && this.#active.isEmpty) return end()
    const flushing = this.#active
    this.#flushing = flushing
    this.#active = new Overlay(this.#pool, flushing)
    this.#commit(
      this.#meta.generation,
      flushing.packed(),
      (meta) => ({ ...meta, position }),
      () => {
        this.#warm?.release()
        this.#warm = flushing
        this.#dependencies.warm.flushed(this, flushing.sizeBytes)
        this.#flushing = undefined
        // Forget the key ranges known to hold only tombstones. The flush has removed most of those tombstones, and each
        // remembered range slows down puts.
        this.#emptyRanges.clear()
        // The table is idle, so release the pooled memory.
        if (this.#active.isEmpty) this.#pool.clear()
        end()
      },
    )
  }

  /**
   * Writes rows and table metadata to LMDB in one transaction. `change` computes the new metadata, and is called twice:
   * once for the write, and again afterwards on the in-memory metadata, which an incoming snapshot may have changed
   * meanwhile.
   */
  #commit(
    generation: number,
    rows: readonly PackedRows[],
    change: (meta: TableMeta) => TableMeta,
    done: () => void,
  ): void {
    const { writer, database } = this.#dependencies
    const prefix = rowPrefix(this.#group, generation)
    writer.commit(prefix, rows, metaKey(this.#group), encodeMeta(change(this.#meta)), () => {
      this.#meta = change(this.#meta)
      // Our own reads must see the commit from now on.
      database.resetReadTxn()
      this.#stored.changed()
      this.#hotRows.clear()
      done()
    })
  }

  #storeChunk(generation: number, rows: readonly RowChange[], done: () => void): void {
    this.#enqueue((finished) => {
      const arena = new RowArena(this.#receivingPool)
      for (const { key, value } of rows) arena.append(key, value)
      this.#commit(
        generation,
        arena.packed(),
        (meta) => meta,
        () => {
          arena.release()
          finished()
          done()
        },
      )
    })
  }

  #install(
    position: TablePosition,
    generation: number,
    finished: () => void,
    done: (error: Error | undefined) => void,
  ): void {
    const old = this.#meta.generation
    const swap = (meta: TableMeta): TableMeta => ({
      ...meta,
      position,
      generation,
      garbage: [...meta.garbage.filter((candidate) => candidate !== generation), old],
    })
    this.#commit(generation, [], swap, () => {
      this.#stored = new StoredRows(this.#dependencies.database, this.#group, generation)
      this.#position = position
      this.#active = new Overlay(this.#pool)
      this.#emptyRanges.clear()
      this.#warm = undefined
      for (const observer of this.#observers) observer.replaced()
      finished()
      done(undefined)
      this.#removeGarbage()
    })
  }

  /**
   * Removes the rows that a snapshot has replaced, and those of unfinished snapshots. Works in batches, and only while
   * no other write is queued.
   */
  #removeGarbage(): void {
    if (this.#isBusy || this.#isClosed || this.#jobs.length > 0) return
    const arriving = this.#receiver?.isOpen === true ? this.#receiver.generation : undefined
    const generation = this.#meta.garbage.find((candidate) => candidate !== arriving)
    if (generation === undefined) return
    this.#enqueue((finished) => {
      const from = rowPrefix(this.#group, generation)
      this.#dependencies.writer.removeRange(
        from,
        afterGeneration(this.#group, generation),
        REMOVED_ROWS_MAX,
        (removed) => {
          if (removed === REMOVED_ROWS_MAX) return finished()
          const forget = (meta: TableMeta): TableMeta => ({
            ...meta,
            garbage: meta.garbage.filter((candidate) => candidate !== generation),
          })
          this.#commit(generation, [], forget, finished)
        },
      )
    })
  }

  #enqueue(job: (finished: () => void) => void): void {
    assert(!this.#isClosed, 'nothing is asked of a table that was closed')
    this.#jobs.push(job)
    if (!this.#isBusy) this.#next()
  }

  #next(): void {
    const job = this.#jobs.shift()
    this.#isBusy = job !== undefined
    if (job !== undefined) {
      // Defer the job, so that it never runs synchronously within the call that queued it.
      setImmediate(() => job(() => this.#next()))
      return
    }
    this.#onIdle?.()
    this.#removeGarbage()
  }

  #takeView(): void {
    if (this.#views >= this.#dependencies.viewsMax) {
      throw new DureError(
        'overloaded',
        `${this.#views} views of the table of group ${this.#group} are open, which is the limit: finish or close some range reads`,
        { retryable: true },
      )
    }
    this.#views++
  }
}

interface ReceiverDependencies {
  readonly store: (rows: readonly RowChange[], done: () => void) => void
  readonly install: (done: (error: Error | undefined) => void, position?: TablePosition) => void
  readonly discarded: () => void
}

class LmdbReceiver implements SnapshotReceiver {
  readonly generation: number
  readonly #dependencies: ReceiverDependencies
  #nextChunk = 0
  #isOpen = true

  constructor(generation: number, dependencies: ReceiverDependencies) {
    this.generation = generation
    this.#dependencies = dependencies
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  write(chunk: number, bytes: Uint8Array, done: (error: Error | undefined) => void): void {
    const refuse = (error: Error): void => void setImmediate(() => done(error))
    if (!this.#isOpen) return refuse(discarded())
    if (chunk !== this.#nextChunk) {
      return refuse(
        new DureError(
          'invalid',
          `expected chunk ${this.#nextChunk} of the snapshot, got ${chunk}: send the expected chunk`,
        ),
      )
    }
    let rows: Row[]
    try {
      rows = decodeChunk(bytes)
    } catch (error) {
      return refuse(error as Error)
    }
    this.#nextChunk++
    this.change(rows, done)
  }

  change(changes: readonly RowChange[], done: (error: Error | undefined) => void): void {
    if (!this.#isOpen) return void setImmediate(() => done(discarded()))
    this.#dependencies.store(changes, () => done(this.#isOpen ? undefined : discarded()))
  }

  install(done: (error: Error | undefined) => void, position?: TablePosition): void {
    if (!this.#isOpen) return void setImmediate(() => done(discarded()))
    this.#isOpen = false
    this.#dependencies.install(done, position)
  }

  discard(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#dependencies.discarded()
  }
}

const discarded = (): DureError =>
  new DureError('invalid', 'this snapshot was discarded or installed already, and accepts no more data')
