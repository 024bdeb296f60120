import type { LogIndex, NodeId } from '../../../../foundation/ids.ts'

/** A member's checksum of its rows at one log index. */
export interface ChecksumReport {
  readonly node: NodeId
  /** The log index at which the checksum was computed. */
  readonly index: LogIndex
  readonly sum: number
}

/**
 * The result of comparing one member's checksum of its rows with those of the other members:
 *
 * - `same`: a majority of voters has this checksum.
 * - `different`: a majority of voters has another checksum.
 * - `undecided`: the checksums differ, and none has a majority.
 */
export type ChecksumVerdict = 'same' | 'different' | 'undecided'

/**
 * Collects the members' checksums for one log index on the leader, and judges each by majority. The leader's
 * own checksum counts like any other.
 */
export class ChecksumVerdicts {
  readonly #voters: () => readonly NodeId[]
  #index = 0
  #sums = new Map<NodeId, number>()
  #waiting: { readonly sum: number; readonly judged: (verdict: ChecksumVerdict) => void }[] = []

  constructor(voters: () => readonly NodeId[]) {
    this.#voters = voters
  }

  /**
   * Records a member's checksum, and calls `judged` with the verdict once enough members have reported. If the next
   * comparison starts before that, the verdict is `undecided` when the checksums received so far differ, and `judged`
   * is never called when they agree.
   */
  report({ node, index, sum }: ChecksumReport, judged: (verdict: ChecksumVerdict) => void): void {
    if (index < this.#index) return
    if (index > this.#index) {
      if (new Set(this.#sumsOfVoters).size > 1) this.#report(undefined)
      this.#index = index
      this.#sums = new Map()
      this.#waiting = []
    }
    this.#sums.set(node, sum)
    this.#waiting.push({ sum, judged })
    this.#judge()
  }

  get #sumsOfVoters(): readonly number[] {
    return this.#voters().flatMap((voter) => this.#sums.get(voter) ?? [])
  }

  #judge(): void {
    const count = this.#voters().length
    const sums = this.#sumsOfVoters
    const agreed = sums.find((sum) => 2 * sums.filter((other) => other === sum).length > count)
    if (agreed !== undefined || sums.length === count) this.#report(agreed)
  }

  /**
   * Sends each waiting member its verdict. `agreed` is the majority's checksum, or undefined if there is no majority.
   */
  #report(agreed: number | undefined): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const { sum, judged } of waiting) {
      judged(agreed === undefined ? 'undecided' : sum === agreed ? 'same' : 'different')
    }
  }
}
