import type { NodeId } from '../../../../foundation/ids.ts'
import { mark } from '../../../../foundation/marks.ts'
import { endpoint } from '../../../../runtime/network.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type { LeaderDuty } from '../../group/leader-commands.ts'

/** After this the members are asked again: one may have been updated, or have come back. */
const RETRY_INTERVAL_MS = 1_000

export interface ProtocolUpgradeDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  /** Everybody who applies the log: voters, those of a membership that is being left, learners. */
  readonly members: () => readonly NodeId[]
  /** What the cluster uses. */
  readonly inUse: () => number
  /** What all nodes of the cluster are known to know. A partition takes it without asking. */
  readonly agreed?: (() => number) | undefined
  /** What this node knows. */
  readonly known: number
  /** Asks a member what it knows; `reply` comes once, with undefined when it does not answer. */
  readonly ask: (member: NodeId, reply: (known: number | undefined) => void) => void
  readonly propose: (version: number) => void
}

/**
 * While this node leads: raises the protocol version that the cluster uses, once every member has said that it knows the
 * next one. Until then the log holds nothing that a node of the release before would not understand, so nodes are updated
 * one by one, and one that does not answer holds the raise up.
 */
export class ProtocolUpgrade implements LeaderDuty {
  readonly #dependencies: ProtocolUpgradeDependencies
  /** Answers to an earlier round, or from before leadership was lost, count no more. */
  #round = 0
  #timer: Timer | undefined

  constructor(dependencies: ProtocolUpgradeDependencies) {
    this.#dependencies = dependencies
  }

  start(): void {
    this.stop()
    this.#requestAll()
  }

  stop(): void {
    this.#round++
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #requestAll(): void {
    const { runtime, self, members, inUse, known, ask } = this.#dependencies
    if (inUse() >= known) return
    this.#timer = runtime.timer(RETRY_INTERVAL_MS, () => this.#requestAll())
    const agreed = this.#dependencies.agreed?.() ?? 0
    if (agreed > inUse()) return this.#dependencies.propose(agreed)
    const round = ++this.#round
    const asked = members()
    if (asked.some((member) => member !== self && !runtime.network.isReachable(endpoint(member)))) return
    let lowest = known
    let missing = asked.length
    const onResponse = (theirs: number | undefined): void => {
      if (round !== this.#round) return
      lowest = Math.min(lowest, theirs ?? 0)
      if (--missing === 0) this.#decide(asked, lowest)
    }
    for (const member of asked) {
      if (member === self) onResponse(known)
      else ask(member, onResponse)
    }
  }

  #decide(asked: readonly NodeId[], lowest: number): void {
    const { members, inUse, propose } = this.#dependencies
    if (lowest <= inUse()) return mark('node/protocol-raise-held-back')
    // Who came meanwhile was not asked.
    if (members().some((member) => !asked.includes(member))) return
    propose(lowest)
  }
}
