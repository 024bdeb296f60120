import type { Version } from '../../../ports/key-value/version.ts'

/** Maximum size of the journals that one worker keeps. */
const BYTES_MAX = 16 << 20
/** Estimated memory of a row's map entry and objects. */
const ROW_OVERHEAD_BYTES = 256
/**
 * The minimum number of rows for a journal to be cached. Shorter journals are cheap to read, and many of them would
 * evict the long ones.
 */
const ROWS_MIN = 8

export interface JournalRow {
  readonly value: Uint8Array
  readonly version: Version
}

/** A cached copy of a saga's journal, taken when the saga's state row (its run row) had the version `runVersion`. */
export interface JournalSnapshot {
  readonly runVersion: Version
  readonly input: Uint8Array
  /** The rows of the steps, by name. */
  readonly rows: ReadonlyMap<string, JournalRow>
}

/**
 * Caches the journals of the sagas that this worker suspended most recently, so that a looping saga does not reread its
 * whole history each time it resumes.
 *
 * A cached journal is valid under two conditions. First, the saga's state row must still have `runVersion`; operators'
 * changes and workers' releases both rewrite that row. Second, no other worker may have claimed the saga in between,
 * because a worker that lost its claim may have written steps without touching the state row.
 */
export class JournalCache {
  /** The cached journals, in insertion order. */
  readonly #entries = new Map<string, { readonly snapshot: JournalSnapshot; readonly sizeBytes: number }>()
  #sizeBytes = 0

  /** Keeps the snapshot, and evicts the oldest ones if the cache is full. */
  keep(id: string, snapshot: JournalSnapshot | undefined): void {
    this.#remove(id)
    if (snapshot === undefined || snapshot.rows.size < ROWS_MIN) return
    let sizeBytes = snapshot.input.length
    for (const [name, { value }] of snapshot.rows)
      sizeBytes += name.length + value.length + ROW_OVERHEAD_BYTES
    if (sizeBytes > BYTES_MAX) return
    this.#entries.set(id, { snapshot, sizeBytes })
    this.#sizeBytes += sizeBytes
    for (const oldest of this.#entries.keys()) {
      if (this.#sizeBytes <= BYTES_MAX) return
      this.#remove(oldest)
    }
  }

  /**
   * Removes the saga's cached journal, and returns it only if no other worker has claimed the saga since it was
   * enqueued (`attempt` is 1). `Journal.open` then checks that the saga's state row is unchanged too.
   */
  take(id: string, attempt: number): JournalSnapshot | undefined {
    const snapshot = this.#entries.get(id)?.snapshot
    this.#remove(id)
    return attempt === 1 ? snapshot : undefined
  }

  #remove(id: string): void {
    this.#sizeBytes -= this.#entries.get(id)?.sizeBytes ?? 0
    this.#entries.delete(id)
  }
}
