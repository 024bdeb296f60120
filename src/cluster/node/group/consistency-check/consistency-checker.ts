import { DureError } from '../../../../foundation/errors.ts'
import type { LogIndex, NodeId } from '../../../../foundation/ids.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type { FrozenTable, Table } from '../../../storage/table/table.ts'
import type { CompareReplicasCommand } from '../../../wire/command/command.ts'
import type { LeaderDuty } from '../leader-commands.ts'
import type { ChecksumReport, ChecksumVerdict } from './checksum-verdicts.ts'
import { RowsChecksum } from './rows-checksum.ts'

/**
 * A replica's checksum is computed in steps of this many bytes. Each step blocks the event loop for under half a
 * millisecond, and is followed by a much longer pause. The pause must be long, because a request that involves three
 * nodes can be delayed by a step on each. A whole comparison (32 MiB) takes about ten seconds.
 */
const STEP_BYTES = 32 << 10
const STEP_PAUSE_MS = 10

/**
 * Maximum bytes of rows that one comparison of replicas covers. A larger table is compared in parts, one after another.
 */
const COMPARED_BYTES_MAX = 32 << 20

export interface ConsistencyCheckerDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly table: Table
  readonly intervalMs: number
  /** Whether replicas can be compared: the group has other members, and they support checksum comparisons. */
  readonly isPossible: () => boolean
  readonly propose: (command: CompareReplicasCommand) => void
  /** Sends this node's checksum to the leader. `judged` is called at most once, with the leader's verdict. */
  readonly report: (report: ChecksumReport, judged: (verdict: ChecksumVerdict) => void) => void
  /** Called when this node's rows differ from the majority's at that log index. */
  readonly isDifferent: (index: LogIndex) => void
}

/**
 * Detects a replica that has diverged, through corruption that no checksum caught or through a bug.
 *
 * The leader proposes a comparison at every interval. Each node computes a checksum of its rows as of that
 * entry, and reports it to the leader.
 */
export class ConsistencyChecker implements LeaderDuty {
  readonly #dependencies: ConsistencyCheckerDependencies
  #timer: Timer | undefined
  /**
   * The table key at which the next comparison begins. Every node tracks it, because any of them may be the leader by
   * then.
   */
  #next: Uint8Array = new Uint8Array(0)
  #reading: { readonly view: FrozenTable; timer: Timer | undefined } | undefined
  #comparedIndex = 0
  #isUndecided = false
  /**
   * Whether the current pass over the table has found a key range for which no checksum had a majority. The flag stays
   * set even if later ranges match.
   */
  #hasUndecidedPart = false

  constructor(dependencies: ConsistencyCheckerDependencies) {
    this.#dependencies = dependencies
  }

  /** The last log index at which this replica matched the others; 0 before the first match. */
  get comparedIndex(): number {
    return this.#comparedIndex
  }

  /**
   * Whether the replicas' checksums differ and none has a majority, so that the faulty replica cannot be identified.
   */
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

  /** Starts computing this replica's checksum. Called right after the comparison command at `index` was applied. */
  compare({ from, bytesMax }: CompareReplicasCommand, index: LogIndex): void {
    // The previous checksum is still being computed, so this slow node skips the comparison.
    if (this.#reading !== undefined) return
    let view: FrozenTable
    try {
      view = this.#dependencies.table.freeze()
    } catch (error) {
      // The table has too many open snapshots to open another, so skip this comparison.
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
