import { InferredEdges, OVERWRITTEN } from '../graph/inferred-edges.ts'
import type { IsolationHistory } from '../history/isolation-history.ts'

/** A read of the initial state by a transaction that must have seen a later write to the same key. */
export interface StaleInitialRead {
  readonly reader: number
  readonly key: number
  /** The transaction whose write the reader should have read instead of the initial value. */
  readonly overwriter: number
}

/**
 * The constraints that an isolation level puts on the commit order. They exclude the two that always apply: session
 * order, and that a write precedes its reads.
 */
export class CommitConstraints {
  readonly edges = new InferredEdges()
  /**
   * The first stale read of the initial state. It rules out every order, because nothing commits before the initial
   * state.
   */
  staleInitialRead: StaleInitialRead | undefined = undefined
  /** The number of operations and pairs that were examined. */
  steps = 0
  /** The peak memory of the inference, excluding the history and the edges. */
  memoryBytes = 0
  readonly #initial: number

  constructor(history: IsolationHistory) {
    this.#initial = history.initial
  }

  /** Records that `reader` read `key` from `writer` although it saw `overwriter`, which also writes `key`. */
  overwritten(overwriter: number, writer: number, reader: number, key: number): void {
    if (writer === this.#initial) this.staleInitialRead ??= { reader, key, overwriter }
    else this.edges.add(overwriter, writer, OVERWRITTEN, reader, key)
  }
}
