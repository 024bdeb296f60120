import { DureError } from '../../../../foundation/errors.ts'
import type { LogIndex, NodeId } from '../../../../foundation/ids.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type { FrozenTable, Table } from '../../../storage/table/table.ts'
import type { CompareReplicasCommand } from '../../../wire/command/command.ts'
import type { LeaderDuty } from '../leader-commands.ts'
import type { ChecksumReport, ChecksumVerdict } from './checksum-verdicts.ts'
import { RowsChecksum } from './rows-checksum.ts'

/**
 * Read at a time: less than half a millisecond in which nobody else is served. Then others have the processor for much longer, because a
 * read that needs three nodes waits for a step on each of them. All of a part takes about ten seconds.
 */
const STEP_BYTES = 32 << 10
const STEP_PAUSE_MS = 10

/** A table that is larger is compared in parts, one after another. */
const COMPARED_BYTES_MAX = 32 << 20

export interface ConsistencyCheckerDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly table: Table
  readonly intervalMs: number
  /** Whether there is anybody to compare with who knows how. */
  readonly isPossible: () => boolean
  readonly propose: (command: CompareReplicasCommand) => void
  /** Tells the leader; `judged` comes at most once. */
  readonly report: (report: ChecksumReport, judged: (verdict: ChecksumVerdict) => void) => void
  /** Most voters have other rows than this node at that place of the log. */
  readonly isDifferent: (index: LogIndex) => void
}

/**
 * Finds a copy whose rows are not those of the others: damage that no checksum saw, or a fault of ours.
 *
 * While this node leads it proposes a comparison at every interval. Every node takes a checksum of its rows as they are at that
 * entry, and reports it to the leader.
 */
export class ConsistencyChecker implements LeaderDuty {
  readonly #dependencies: ConsistencyCheckerDependencies
  #timer: Timer | undefined
  /** Where the next part begins; every node knows, because any of them may lead by then. */
  #next: Uint8Array = new Uint8Array(0)
  #reading: { readonly view: FrozenTable; timer: Timer | undefined } | undefined
  #comparedIndex = 0
  #isUndecided = false
  /** Found since the first part was compared. A later part that is the same does not settle it. */
  #hasUndecidedPart = false

  constructor(dependencies: ConsistencyCheckerDependencies) {
    this.#dependencies = dependencies
  }

  /** The last place at which these rows were found to be those of the others; 0 before the first time. */
  get comparedIndex(): number {
    return this.#comparedIndex
  }

  /** Members hold different rows, and no majority says which are right. */
  get isUndecided(): boolean {
    return this.#isUndecided
  }

  start(): void {
    this.stop()
    const { runtime, intervalMs } = this.#dependencies
    this.#timer = runtime.timer(intervalMs, () => {
      this.start()
      if (!this.#dependencies.isPossible()) return
      this.#dependencies.propose({
        kind: 'compare-copies',
        logTimeMs: 0,
        from: this.#next,
        bytesMax: COMPARED_BYTES_MAX,
      })
    })
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** The entry at `index` was just applied. */
  compare({ from, bytesMax }: CompareReplicasCommand, index: LogIndex): void {
    // The last one is not over: this node is slow, and says nothing this time.
    if (this.#reading !== undefined) return
    let view: FrozenTable
    try {
      view = this.#dependencies.table.freeze()
    } catch (error) {
      // Too many views are open: there is a next time.
      if (error instanceof DureError) return
      throw error
    }
    this.#reading = { view, timer: undefined }
    this.#read(new RowsChecksum(view, from, bytesMax), index)
  }

  close(): void {
    this.stop()
    this.#reading?.timer?.cancel()
    this.#reading?.view.close()
    this.#reading = undefined
  }

  #read(rows: RowsChecksum, index: LogIndex): void {
    const reading = this.#reading!
    reading.timer = this.#dependencies.runtime.timer(STEP_PAUSE_MS, () => {
      const found = rows.step(STEP_BYTES)
      if (found === undefined) return this.#read(rows, index)
      reading.view.close()
      this.#reading = undefined
      this.#next = found.next
      const report = { node: this.#dependencies.self, index, sum: found.sum }
      const isLastPart = found.next.length === 0
      this.#dependencies.report(report, (verdict) => this.#judged(verdict, index, isLastPart))
    })
  }

  #judged(verdict: ChecksumVerdict, index: LogIndex, isLastPart: boolean): void {
    if (verdict === 'different') return this.#dependencies.isDifferent(index)
    if (verdict === 'undecided') {
      this.#hasUndecidedPart = true
      this.#isUndecided = true
    }
    if (isLastPart) {
      this.#isUndecided = this.#hasUndecidedPart
      this.#hasUndecidedPart = false
    }
    if (verdict === 'same') this.#comparedIndex = index
  }
}
