import { unreachable } from '../../foundation/assert.ts'
import type { NodeId } from '../../foundation/ids.ts'
import type { Core, CoreEvent } from '../core.ts'
import {
  type CommitEffect,
  type CommitMessage,
  type CommitOptions,
  type CommitSaved,
  type Decision,
  isDecision,
  type Stage,
} from './message.ts'

/** The coordinator of two-phase or three-phase commit: collects the participants' votes and broadcasts the decision. */
export class Coordinator implements Core<CommitMessage, CommitSaved> {
  readonly #participants: readonly NodeId[]
  readonly #options: CommitOptions
  readonly #wasRestarted: boolean
  readonly #responded = new Set<NodeId>()
  #stage: Stage

  constructor(participants: readonly NodeId[], options: CommitOptions, saved: CommitSaved | undefined) {
    this.#participants = participants
    this.#options = options
    this.#wasRestarted = saved !== undefined
    this.#stage = saved?.stage ?? 'working'
  }

  step(event: CoreEvent<CommitMessage>): readonly CommitEffect[] {
    switch (event.type) {
      case 'started':
        return this.#wasRestarted ? this.#return() : this.#begin()
      case 'received':
        return this.#receive(event.from, event.message)
      case 'timeout':
        return this.#timeout()
    }
  }

  #begin(): CommitEffect[] {
    // Persist the state before requesting votes, so that the coordinator still knows of the transaction after a
    // restart.
    return [this.#save('working'), ...this.#toAll({ type: 'prepare' }), this.#timeoutTimer()]
  }

  #return(): CommitEffect[] {
    if (isDecision(this.#stage)) return this.#toAll({ type: 'decision', decision: this.#stage })
    // In two-phase commit only the coordinator can decide to commit, so an undecided coordinator can safely abort. In
    // three-phase commit the participants may have decided without it.
    if (this.#options.phases === 2) return this.#decide('aborted')
    return [...this.#toAll({ type: 'ask-decision' }), this.#timeoutTimer()]
  }

  #receive(from: NodeId, message: CommitMessage): CommitEffect[] {
    switch (message.type) {
      case 'vote':
        if (this.#stage !== 'working' || this.#wasRestarted) return []
        if (!message.isYes) return this.#decide('aborted')
        this.#responded.add(from)
        return this.#responded.size === this.#participants.length ? this.#allVotedYes() : []
      case 'pre-committed':
        if (this.#stage !== 'pre-committed' || this.#wasRestarted || message.turn !== 0) return []
        this.#responded.add(from)
        return this.#responded.size === this.#participants.length ? this.#decide('committed') : []
      case 'decision':
        return isDecision(this.#stage) ? [] : this.#decide(message.decision)
      case 'ask-decision':
        return isDecision(this.#stage)
          ? [{ type: 'send', to: from, message: { type: 'decision', decision: this.#stage } }]
          : []
      case 'prepare':
      case 'pre-commit':
      case 'ask-stage':
      case 'stage':
        return []
      default:
        return unreachable(message)
    }
  }

  #allVotedYes(): CommitEffect[] {
    if (this.#options.phases === 2) return this.#decide('committed')
    this.#responded.clear()
    return [
      this.#save('pre-committed'),
      ...this.#toAll({ type: 'pre-commit', turn: 0 }),
      this.#timeoutTimer(),
    ]
  }

  #timeout(): CommitEffect[] {
    if (isDecision(this.#stage)) return []
    if (this.#wasRestarted) return this.#return()
    // On a timeout, abort if votes are missing, but commit if only pre-commit acknowledgements are missing. Three-phase
    // commit assumes that the network never partitions, so a silent participant must have crashed. It will learn the
    // decision when it restarts.
    return this.#decide(this.#stage === 'pre-committed' ? 'committed' : 'aborted')
  }

  #decide(decision: Decision): CommitEffect[] {
    return [this.#save(decision), ...this.#toAll({ type: 'decision', decision })]
  }

  #save(stage: Stage): CommitEffect {
    this.#stage = stage
    return { type: 'save', saved: { stage } }
  }

  #timeoutTimer(): CommitEffect {
    return { type: 'timer', timer: 'patience', delayMs: this.#options.roundTripMs }
  }

  #toAll(message: CommitMessage): CommitEffect[] {
    return this.#participants.map((to) => ({ type: 'send', to, message }))
  }
}
