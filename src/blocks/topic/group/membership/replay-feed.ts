import { text } from '../../../../foundation/bytes.ts'
import type { Cursor } from '../../../../ports/key-value/cursor.ts'
import type { KeyValueStore, StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import type { GroupRows } from '../storage/group-rows.ts'

/** Up to this many pending replays, a member reads them all again after each change. */
export const POLLED_REPLAYS_MAX = 16

/**
 * Follows a group's pending replays with a watch, until none is left. Each replay changes a row twice, so reading all rows
 * after each change would cost the square of their number.
 */
export class ReplayFeed {
  readonly #store: KeyValueStore
  readonly #group: GroupRows
  readonly #added: (row: StoredRow) => void
  readonly #ended: () => void
  #following: Map<string, StoredRow> | undefined
  #failure: { readonly error: unknown } | undefined

  /** `ended` is called when the caller has to read the rows itself again. */
  constructor(
    store: KeyValueStore,
    group: GroupRows,
    { added, ended }: { readonly added: (row: StoredRow) => void; readonly ended: () => void },
  ) {
    this.#store = store
    this.#group = group
    this.#added = added
    this.#ended = ended
  }

  get isFollowing(): boolean {
    return this.#following !== undefined
  }

  /** The pending replays, in the order of their keys, while it follows them. */
  get rows(): readonly StoredRow[] | undefined {
    if (this.#following === undefined) return undefined
    const byKey = [...this.#following].sort(([left], [right]) => (left < right ? -1 : 1))
    return byKey.map(([, row]) => row)
  }

  /** Throws the error that has ended the watch, once. */
  throwIfFailed(): void {
    const failure = this.#failure
    this.#failure = undefined
    if (failure !== undefined) throw failure.error
  }

  /** Starts from rows that were read after the cursor `from`. Never rejects. */
  async follow(found: readonly StoredRow[], from: Cursor, signal: AbortSignal): Promise<void> {
    const rows = new Map(found.map((row) => [text(row.key), row]))
    this.#following = rows
    try {
      for await (const change of this.#store.watch(this.#group.replays, { from, signal })) {
        if (change.kind === 'put') {
          rows.set(text(change.key), change)
          this.#added(change)
        } else if (rows.delete(text(change.key)) && rows.size === 0) break
      }
    } catch (error) {
      if (!signal.aborted) this.#failure = { error }
    }
    this.#following = undefined
    this.#ended()
  }
}
