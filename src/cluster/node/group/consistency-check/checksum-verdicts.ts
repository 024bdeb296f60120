import type { LogIndex, NodeId } from '../../../../foundation/ids.ts'

/** What a member found of its own rows at one place of the log. */
export interface ChecksumReport {
  readonly node: NodeId
  /** The place of the comparison. */
  readonly index: LogIndex
  readonly sum: number
}

/**
 * - `same`: as most voters have it.
 * - `different`: most voters have another one.
 * - `undecided`: the voters have different ones, and none of them has a majority.
 */
export type ChecksumVerdict = 'same' | 'different' | 'undecided'

/**
 * On a leader: what the members report of their rows at one place of the log, and who of them is right. A majority decides, as
 * it does about everything else; the leader's own copy counts like any other.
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
   * `judged` is called once, when enough have reported. When too few did before a later place is compared, it is called then if those
   * few differ, and never if they do not.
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

  /** `agreed`: what a majority has. */
  #report(agreed: number | undefined): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const { sum, judged } of waiting) {
      judged(agreed === undefined ? 'undecided' : sum === agreed ? 'same' : 'different')
    }
  }
}
