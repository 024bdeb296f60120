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

export interface ParticipantOptions extends CommitOptions {
  readonly self: NodeId
  readonly coordinator: NodeId
  /** All participants, in the order in which they take over from a failed coordinator. */
  readonly participants: readonly NodeId[]
  /** Whether this participant votes yes. */
  readonly canCommit: boolean
}

/** A participant in the transaction. After voting yes, it holds its locks until it learns the decision. */
export class Participant implements Core<CommitMessage, CommitSaved> {
  readonly #options: ParticipantOptions
  readonly #others: readonly NodeId[]
  readonly #wasRestarted: boolean
  #stage: Stage
  /**
   * The highest leader number seen, like a Raft term. It increases whenever a participant takes over as coordinator,
   * and messages with a lower number are ignored.
   */
  #turn = 0
  /**
   * The leader number with which this participant last took over as coordinator. `#stages` holds the states that the
   * other participants reported during that takeover.
   */
  #ownTurn = 0
  #stages = new Map<NodeId, Stage>()

  constructor(options: ParticipantOptions, saved: CommitSaved | undefined) {
    this.#options = options
    this.#others = options.participants.filter((id) => id !== options.self)
    this.#wasRestarted = saved !== undefined
    this.#stage = saved?.stage ?? 'working'
  }

  step(event: CoreEvent<CommitMessage>): readonly CommitEffect[] {
    switch (event.type) {
      case 'started':
        return this.#wasRestarted ? this.#requestDecision() : [this.#save('working'), this.#timeoutTimer()]
      case 'received':
        return this.#receive(event.from, event.message)
      case 'timeout':
        return this.#timeout(event.timer)
    }
  }

  #receive(from: NodeId, message: CommitMessage): CommitEffect[] {
    const answer = (reply: CommitMessage): CommitEffect => ({ type: 'send', to: from, message: reply })
    switch (message.type) {
      case 'prepare': {
        if (this.#stage !== 'working' || this.#wasRestarted) return []
        const { canCommit } = this.#options
        const saved = this.#save(canCommit ? 'ready' : 'aborted')
        return [saved, answer({ type: 'vote', isYes: canCommit }), this.#timeoutTimer()]
      }
      case 'pre-commit':
        if (isDecision(this.#stage) || this.#wasRestarted || message.turn < this.#turn) return []
        this.#turn = message.turn
        return [
          this.#save('pre-committed'),
          answer({ type: 'pre-committed', turn: message.turn }),
          this.#timeoutTimer(),
        ]
      case 'decision':
        return isDecision(this.#stage) ? [] : [this.#save(message.decision)]
      case 'ask-stage': {
        // Ignore requests from a superseded leader. After a restart, also stay silent unless the decision is known: a
        // takeover during the downtime could have made this participant's state stale.
        if (message.turn < this.#turn || (this.#wasRestarted && !isDecision(this.#stage))) return []
        this.#turn = message.turn
        // A participant that has not voted yet aborts, so that it can never vote yes later.
        const saved = this.#stage === 'working' ? [this.#save('aborted')] : []
        return [
          ...saved,
          answer({ type: 'stage', turn: message.turn, stage: this.#stage }),
          this.#timeoutTimer(),
        ]
      }
      case 'stage':
        if (message.turn === this.#ownTurn) this.#stages.set(from, message.stage)
        return []
      case 'ask-decision':
        return isDecision(this.#stage) ? [answer({ type: 'decision', decision: this.#stage })] : []
      case 'vote':
      case 'pre-committed':
        return []
      default:
        return unreachable(message)
    }
  }

  #timeout(timer: string): CommitEffect[] {
    if (isDecision(this.#stage)) return []
    if (this.#wasRestarted) return this.#requestDecision()
    if (this.#stage === 'working') return [this.#save('aborted')]
    if (timer === 'patience') return this.#takeOver()
    // Ignore the timer if another participant has taken over as leader since it was set.
    if (this.#turn !== this.#ownTurn) return []
    return timer === 'stages' ? this.#decideFromStages() : this.#decide('committed')
  }

  /** Starts the termination protocol after a coordinator timeout, by requesting the state of the others. */
  #takeOver(): CommitEffect[] {
    const { participants, self, roundTripMs } = this.#options
    // Advance to the next leader number (turn) that belongs to this participant. Turns are assigned round-robin, so
    // that no two participants lead the same one.
    do this.#turn++
    while (participants[(this.#turn - 1) % participants.length] !== self)
    this.#ownTurn = this.#turn
    this.#stages.clear()
    return [
      ...this.#toOthers({ type: 'ask-stage', turn: this.#turn }),
      { type: 'timer', timer: 'stages', delayMs: roundTripMs },
    ]
  }

  #decideFromStages(): CommitEffect[] {
    const stages = [this.#stage, ...this.#stages.values()]
    const decision = stages.find(isDecision)
    if (decision !== undefined) return this.#decide(decision)
    // All respondents voted yes, and the coordinator may have decided either way, so two-phase commit must block.
    if (this.#options.phases === 2) {
      return [...this.#toAll({ type: 'ask-decision' }), this.#timeoutTimer()]
    }
    if (!stages.includes('pre-committed')) return this.#decide('aborted')
    return [
      this.#save('pre-committed'),
      ...this.#toOthers({ type: 'pre-commit', turn: this.#turn }),
      { type: 'timer', timer: 'pre-committed', delayMs: this.#options.roundTripMs },
    ]
  }

  #decide(decision: Decision): CommitEffect[] {
    return [this.#save(decision), ...this.#toAll({ type: 'decision', decision })]
  }

  #requestDecision(): CommitEffect[] {
    // This participant crashed before voting, so no node can have committed.
    if (this.#stage === 'working') return [this.#save('aborted')]
    if (isDecision(this.#stage)) return []
    return [...this.#toAll({ type: 'ask-decision' }), this.#timeoutTimer()]
  }

  #save(stage: Stage): CommitEffect {
    this.#stage = stage
    return { type: 'save', saved: { stage } }
  }

  /**
   * Sets the timer for taking over from the coordinator. The delays are staggered, so that one participant finishes its
   * takeover before the next one starts.
   */
  #timeoutTimer(): CommitEffect {
    const { participants, self, roundTripMs } = this.#options
    const delayMs = roundTripMs * (2 + 3 * participants.indexOf(self))
    return { type: 'timer', timer: 'patience', delayMs }
  }

  #toOthers(message: CommitMessage): CommitEffect[] {
    return this.#others.map((to) => ({ type: 'send', to, message }))
  }

  #toAll(message: CommitMessage): CommitEffect[] {
    return [{ type: 'send', to: this.#options.coordinator, message }, ...this.#toOthers(message)]
  }
}
