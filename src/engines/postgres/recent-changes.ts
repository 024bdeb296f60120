import { compareBytes } from '../../foundation/bytes.ts'
import type { KeyRange } from '../../ports/key-value/key-value-store.ts'
import { END_OF_COMMIT, type FeedPosition } from './feed-position.ts'

const COUNT_MAX = 1_000
const BYTES_MAX = 4 << 20

export interface FeedChange extends FeedPosition {
  readonly key: Uint8Array
  /** Undefined for a deletion. */
  readonly value: Uint8Array | undefined
}

/** The last changes of a feed: read once, for all watches that keep up. */
export class RecentChanges {
  #changes: FeedChange[] = []
  #bytes = 0
  /** All changes after this commit are here, up to `upTo`. */
  #after: number
  #upTo: number

  constructor(commits: number) {
    this.#after = commits
    this.#upTo = commits
  }

  get upTo(): number {
    return this.#upTo
  }

  /** All changes between the last commit and this one. The oldest go when it gets too much. */
  add(changes: readonly FeedChange[], upTo: number): void {
    for (const change of changes) {
      this.#changes.push(change)
      this.#bytes += sizeOf(change)
    }
    this.#upTo = upTo
    let gone = 0
    while (this.#changes.length - gone > COUNT_MAX || this.#bytes > BYTES_MAX) {
      const oldest = this.#changes[gone++]!
      this.#bytes -= sizeOf(oldest)
      this.#after = oldest.commit
    }
    // Half a commit is no use to anybody.
    while (gone > 0 && this.#changes[gone]?.commit === this.#after)
      this.#bytes -= sizeOf(this.#changes[gone++]!)
    if (gone > 0) this.#changes.splice(0, gone)
  }

  /** Those of a range after a place; undefined when some of them may be gone from here, or have not come yet. */
  since({ commit, ordinal }: FeedPosition, { from, to }: KeyRange): readonly FeedChange[] | undefined {
    const isBefore = commit < this.#after || (commit === this.#after && ordinal < END_OF_COMMIT)
    if (isBefore || commit > this.#upTo) return undefined
    const found: FeedChange[] = []
    for (let i = this.#changes.length - 1; i >= 0; i--) {
      const change = this.#changes[i]!
      if (change.commit < commit || (change.commit === commit && change.ordinal <= ordinal)) break
      const isIn =
        compareBytes(change.key, from) >= 0 && (to === undefined || compareBytes(change.key, to) < 0)
      if (isIn) found.push(change)
    }
    return found.reverse()
  }
}

const sizeOf = ({ key, value }: FeedChange): number => key.length + (value?.length ?? 0)
