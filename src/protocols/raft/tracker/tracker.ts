import type { NodeId } from '../../../foundation/ids.ts'
import { membersOf } from '../confchange/changer.ts'
import type { RaftConfig } from '../config.ts'
import type { Membership } from '../membership.ts'
import { jointCommittedIndex, jointVoteResult } from '../quorum/joint.ts'
import type { InflightLimits } from './inflights.ts'
import { Progress } from './progress.ts'

/** The leader's replication progress for every member. */
export class Tracker {
  readonly #limits: InflightLimits
  readonly #self: NodeId
  readonly #sizeOf: ((voters: number) => number) | undefined
  readonly #byId = new Map<NodeId, Progress>()
  readonly #matchOf = (id: NodeId): number => this.#byId.get(id)?.match ?? 0
  #membership: Membership
  #all: readonly Progress[] = []
  #peers: readonly Progress[] = []

  constructor(self: NodeId, limits: InflightLimits & Pick<RaftConfig, 'appointed'>, membership: Membership) {
    this.#self = self
    this.#limits = limits
    this.#sizeOf = limits.appointed?.toCommit
    this.#membership = membership
  }

  get all(): readonly Progress[] {
    return this.#all
  }

  /** All members except this node. */
  get peers(): readonly Progress[] {
    return this.#peers
  }

  get(id: NodeId): Progress | undefined {
    return this.#byId.get(id)
  }

  /** Discards all progress at the start of a new term as leader. */
  reset(membership: Membership, next: number, nowMs: number): void {
    this.#byId.clear()
    this.reconfigure(membership, next, nowMs)
  }

  /** Keeps the progress of remaining members, and probes new members from `next`. Returns the removed members. */
  reconfigure(membership: Membership, next: number, nowMs: number): readonly Progress[] {
    this.#membership = membership
    const members = membersOf(membership)
    const removed = this.#all.filter(
      (progress) => this.#byId.has(progress.id) && !members.includes(progress.id),
    )
    for (const progress of removed) this.#byId.delete(progress.id)
    for (const id of members) {
      const isLearner = membership.learners.includes(id)
      const known = this.#byId.get(id)
      if (known !== undefined) known.isLearner = isLearner
      else
        this.#byId.set(
          id,
          new Progress(id, { next: Math.max(next, 1), isLearner, nowMs, limits: this.#limits }),
        )
    }
    this.#all = members.map((id) => this.#byId.get(id)!)
    this.#peers = this.#all.filter((progress) => progress.id !== this.#self)
    return removed
  }

  /** The highest index that a quorum of each voter set holds. */
  committedIndex(): number {
    return jointCommittedIndex(this.#membership, this.#matchOf, this.#sizeOf)
  }

  /** Whether `holds` is true for a quorum of each voter set. This node, if it is a voter, always counts. */
  hasQuorum(holds: (progress: Progress) => boolean): boolean {
    const voteOf = (id: NodeId): boolean => {
      if (id === this.#self) return true
      const progress = this.#byId.get(id)
      return progress !== undefined && holds(progress)
    }
    const result = jointVoteResult(this.#membership, voteOf, this.#sizeOf)
    return result === 'won'
  }
}
